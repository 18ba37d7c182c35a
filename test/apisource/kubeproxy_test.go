package apisource

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Node ports of n1. kube-proxy masquerades the clients of the first two.
const toNear, toFar, toNearLocal = 30001, 30002, 30003

// kubeProxy runs the real program on n1.
func (c *cluster) kubeProxy() {
	near, far := c.run(c.n1, "behind-1", "behind", ""), c.run(c.n2, "behind-2", "behind", "")
	udp80 := lab.Port{Proto: types.ProtoUDP, Port: 80}
	c.n1.Serve(near.Netns, udp80)
	c.n2.Serve(far.Netns, udp80)
	c.nodePort(toNear, "Cluster", "n1", near)
	c.nodePort(toFar, "Cluster", "n2", far)
	c.nodePort(toNearLocal, "Local", "n1", near)
	proxy := apiserver.Run(c.t, c.api.KubeProxy(string(c.n1.Node()), "n1", apiserver.IPTables), filepath.Join(c.t.TempDir(), "kube-proxy.log"))
	defer proxy.Kill()

	// try probes by TCP and UDP in both families. Each source port is used once, so no probe meets the state of another.
	source := uint16(10000)
	try := func(want bool, wait time.Duration, clients []lab.Netns, ports ...uint16) error {
		var probes []lab.Result
		for _, from := range clients {
			for _, port := range ports {
				for _, node := range lab.NodeSpecs(1)[0].Uplink {
					for _, p := range []lab.Port{tcp80[0], udp80} {
						source++
						probes = append(probes, lab.Result{From: lab.Source{Netns: from},
							Flow: lab.Flow{Proto: p.Proto, Src: netip.AddrPortFrom(netip.Addr{}, source), Dst: netip.AddrPortFrom(node, port)}})
					}
				}
			}
		}
		require.NoError(c.t, lab.SendProbes(c.t.Context(), probes, lab.ProbeOptions{Timeout: wait}))
		var wrong []string
		for _, p := range probes {
			if p.Passed != want {
				wrong = append(wrong, fmt.Sprintf("%s to %s %s: %v", p.From.Netns, p.Flow.Dst, p.Flow.Proto, p.Err))
			}
		}
		if len(wrong) > 0 {
			return fmt.Errorf("passed is not %v for:\n%s", want, strings.Join(wrong, "\n"))
		}
		return nil
	}
	node, others := []lab.Netns{c.n1.Node()}, []lab.Netns{c.near.Netns, c.friend.Netns, c.n2.Node(), c.host}
	proxy.Await(c.t, func() error { return try(true, 5*time.Second, node, toNear, toFar, toNearLocal) })
	require.NoError(c.t, try(true, time.Minute, others, toNear, toFar, toNearLocal))

	c.allow("behind", "nobody", "behind")
	c.awaitPolicy("behind", true)
	require.NoError(c.t, try(false, 300*time.Millisecond, others, toNear, toNearLocal))
	require.NoError(c.t, try(true, time.Minute, node, toNear, toNearLocal), "the kubelet's probes")
}

// nodePort creates a dual-stack Service for port 80 of a pod.
func (c *cluster) nodePort(port int, trafficPolicy, node string, backend *lab.AttachedPod) {
	c.create(services, `{metadata: {name: port-%d}, spec: {type: NodePort, ipFamilyPolicy: RequireDualStack, externalTrafficPolicy: %s,
  ports: [{name: a, port: 80, nodePort: %[1]d}, {name: b, port: 80, nodePort: %[1]d, protocol: UDP}]}}`, port, trafficPolicy)
	for i, a := range backend.Addresses {
		c.create(slices, `{metadata: {name: port-%d-%d, labels: {kubernetes.io/service-name: port-%[1]d}}, addressType: IPv%[2]d,
  ports: [{name: a, port: 80}, {name: b, port: 80, protocol: UDP}], endpoints: [{addresses: [%q], nodeName: %s}]}`, port, 4+2*i, a, node)
	}
}
