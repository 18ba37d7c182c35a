package folder

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const controlPlanes = `{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}, {type: InternalIP, address: 192.0.2.11}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}, {type: InternalIP, address: 192.0.2.12}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: k, labels: {kubernetes.io/service-name: kubernetes}},
  addressType: IPv4, endpoints: [{addresses: [192.0.2.1, 192.0.2.2, 192.0.2.99]}]}
---
{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {nodeName: n1, containers: []}, status: {podIP: 10.0.0.2}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p}, spec: {endpointSelector: {}, egress: [{toEntities: [%s]}]}}
`

func TestAPodSeesAPIServersFromItsOwnNodeWhicheverNodeIsLocal(t *testing.T) {
	for entity, want := range map[string][]byte{"kube-apiserver": {1, 11, 2, 99}, "host": {1, 11}, "remote-node": {2, 12}, "world": {99}} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "all.yaml"), fmt.Appendf(nil, controlPlanes, entity), 0o600))
		for _, local := range []string{"", "n1", "n2"} {
			snap, problems, err := Load([]string{dir}, Options{Offline: true, NodeName: local})
			require.NoError(t, err)
			require.Empty(t, problems)
			c, err := (&Folder{Sketch: Sketch(snap, "")}).Cluster()
			require.NoError(t, err)
			var got []byte
			for _, last := range []byte{1, 11, 2, 12, 99} {
				if c.Explain(c.End(netip.MustParseAddr("10.0.0.2")), c.End(netip.AddrFrom4([4]byte{192, 0, 2, last})), wtypes.ProtoTCP, 6443).Verdict == types.Allow {
					got = append(got, last)
				}
			}
			require.Equal(t, want, got, "%s with the local node %q", entity, local)
		}
	}
}

func TestTunnelAddressesCountForTheirNodesUnlessAPodHasThem(t *testing.T) {
	const annotated = "name: n2, annotations: {projectcalico.org/IPv4IPIPTunnelAddr: 10.0.9.2, projectcalico.org/IPv6VXLANTunnelAddr: wrong}"
	const worker = `---
{apiVersion: v1, kind: Node, metadata: {name: a, annotations: {projectcalico.org/IPv4IPIPTunnelAddr: 10.0.9.3,
  projectcalico.org/IPv4VXLANTunnelAddr: 10.0.9.2, projectcalico.org/IPv4WireguardInterfaceAddr: 10.0.9.4}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: q}, spec: {nodeName: n2, containers: []}, status: {podIP: 10.0.9.4}}`
	for entity, want := range map[string][]byte{"kube-apiserver": {2}, "remote-node": {2, 3}, "world": {5}} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "all.yaml"), fmt.Appendf(nil, strings.Replace(controlPlanes, "name: n2", annotated, 1)+worker, entity), 0o600))
		snap, problems, err := Load([]string{dir}, Options{Offline: true})
		require.NoError(t, err)
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text, "10.0.9.4 is an address of Pod default/q")
		c, err := (&Folder{Sketch: Sketch(snap, "")}).Cluster()
		require.NoError(t, err)
		var got []byte
		for _, last := range []byte{2, 3, 4, 5} {
			if c.Explain(c.End(netip.MustParseAddr("10.0.0.2")), c.End(netip.AddrFrom4([4]byte{10, 0, 9, last})), wtypes.ProtoTCP, 443).Verdict == types.Allow {
				got = append(got, last)
			}
		}
		require.Equal(t, want, got, entity)
	}
}

// An address is one host's: the API server takes it from another node, not from
// this one.
func TestHostsAreNodesAndTheAPIServer(t *testing.T) {
	dir := write(t, map[string]string{"all.yaml": `{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}, {type: InternalIP, address: 'fd00:1::2'}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a, namespace: default, labels: {kubernetes.io/service-name: kubernetes}},
 addressType: IPv4, ports: [{port: 443}], endpoints: [{addresses: [192.0.2.1]}, {addresses: [192.0.2.2], conditions: {ready: false}}]}`})
	snap, problems, err := Load([]string{dir}, Options{NodeName: "n1"})
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	var got []string
	for _, h := range snap.Hosts() {
		got = append(got, fmt.Sprint(h.Name, h.Local, h.Addrs, h.Labels))
	}
	want := []string{
		"n1true [192.0.2.1] reserved:host, reserved:kube-apiserver",
		"n2false [fd00:1::2] reserved:remote-node",
		"kube-apiserverfalse [192.0.2.2] reserved:kube-apiserver, reserved:remote-node",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Fatalf("hosts\n%s", strings.Join(got, "\n"))
	}
}
