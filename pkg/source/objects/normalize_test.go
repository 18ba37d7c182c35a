package objects

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/workload"
)

// fromServer returns the row of an object, and the text of its warning.
func fromServer[T any](t *testing.T, kind, fields string) (row *T, warning string) {
	text, err := yaml.YAMLToJSON([]byte("{metadata: {name: a}, " + fields + "}"))
	require.NoError(t, err)

	o := FromServerJSON(kind, "a", string(text), Options{})
	require.IsType(t, row, o.Value, "%v", o.Problem)
	if o.Problem != nil {
		require.True(t, o.Problem.Warning)
		warning = o.Problem.Text
	}
	row, _ = o.Value.(*T)
	return row, warning
}

func TestAnOddValueOfTheAPIServerCostsOnlyItself(t *testing.T) {
	for _, odd := range []string{"", "node.example.com", "fe80::1%eth0"} {
		node, warning := fromServer[workload.Node](t, "Node", fmt.Sprintf(`spec: {podCIDRs: [10.244.1.0/24]}, status: {addresses: [
{type: ExternalIP, address: %q}, {type: InternalIP, address: 192.0.2.1}, {type: InternalIP, address: "fd00::1"}]}`, odd))
		require.Equal(t, "[192.0.2.1 fd00::1] [10.244.1.0/24]", fmt.Sprint(node.Addresses, node.PodCIDRs))
		require.Contains(t, warning, fmt.Sprintf("the ExternalIP %q is not an IP address and is ignored", odd))
	}

	node, warning := fromServer[workload.Node](t, "Node", `spec: {podCIDRs: [10.244.1.0/24, "fe80::/64"]}`)
	require.Equal(t, "[10.244.1.0/24]", fmt.Sprint(node.PodCIDRs))
	require.Contains(t, warning, "fe80::/64")

	slice, warning := fromServer[workload.EndpointSlice](t, "EndpointSlice", "addressType: IPv4, ports: [{name: a, port: 0}, {name: b, port: 80}]")
	require.Equal(t, []workload.NamedPort{{Name: "b", Proto: 6, Port: 80}}, slice.Ports)
	require.Contains(t, warning, "0 is not a port")
}

func TestOldFormsOfAddressesCountAsInKubernetes(t *testing.T) {
	node, _ := fromServer[workload.Node](t, "Node", "spec: {podCIDR: 010.244.1.0/24}, status: {addresses: [{type: InternalIP, address: 192.0.2.010}]}")
	require.Equal(t, "[192.0.2.10] [10.244.1.0/24]", fmt.Sprint(node.Addresses, node.PodCIDRs))

	pod, _ := fromServer[workload.Pod](t, "Pod", `status: {podIPs: [{ip: 010.244.1.5}, {ip: "fd00:0::00005"}]}`)
	require.Equal(t, "[10.244.1.5 fd00::5]", fmt.Sprint(pod.IPs))

	slice, _ := fromServer[workload.EndpointSlice](t, "EndpointSlice", `addressType: IPv4, endpoints: [{addresses: [010.0.0.1, "::ffff:10.0.0.2"]}]`)
	require.Equal(t, "[10.0.0.1 10.0.0.2]", fmt.Sprint(slice.Addresses))

	service, warning := fromServer[workload.Service](t, "Service",
		"spec: {clusterIP: 10.96.0.010, externalIPs: [203.0.113.007], loadBalancerSourceRanges: [010.0.0.0/8]}")
	require.Empty(t, warning)
	require.Equal(t, "[10.96.0.10] [203.0.113.7] [10.0.0.0/8]",
		fmt.Sprint(service.ClusterIPs, service.Exposure.ExternalIPs, service.Exposure.SourceRanges))
}
