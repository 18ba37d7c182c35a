package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/testutils"
)

// The cloud controller of AWS lists the addresses of a node's pods in its Node.
func TestAPodDoesNotCountAsTheNodeThatListsItsAddress(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	nodes := lab.NodeSpecs(2)
	unused := netip.MustParseAddr("198.19.0.77")

	var objects string
	for i, pod := range []*lab.AttachedPod{p.a, p.b} {
		n := nodes[i]
		objects += fmt.Sprintf(`---
{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDRs: [%q, %q]}, status: {addresses: [
  {type: InternalIP, address: %q}, {type: InternalIP, address: %q}, {type: InternalIP, address: %q}, {type: InternalIP, address: %q}%s]}}
`, n.Name, n.Pools[0], n.Pools[1], n.Uplink[0], n.Uplink[1], pod.Addresses[0], pod.Addresses[1],
			[]string{fmt.Sprintf(", {type: InternalIP, address: %s}", unused), ""}[i])
	}
	p.n1.Write(lab.NodesFile, objects)
	p.n1.Eventually("n1 has its unused address", func() bool { return identityOf(t, p.n1, unused) == identity.ReservedHost })
	p.n2.Eventually("n2 knows that address", func() bool { return identityOf(t, p.n2, unused) == identity.ReservedRemoteNode })

	for peers, admitsPod := range map[string]bool{"fromEndpoints: [{matchLabels: {pod: a}}]": true, "fromEntities: [remote-node]": false} {
		p.n1.Write("policy.yaml", policyOf("b", "ingress: [{"+peers+"}]"))
		p.InForce(1)
		for i, to := range p.b.Addresses {
			require.Equal(t, admitsPod, p.n1.Try(p.a.Netns, p.a.Addresses[i], to, tcp80) == nil, "the pod, under %s", peers)
			require.Equal(t, !admitsPod, p.n1.Try(p.n1.Node(), nodes[0].Uplink[i], to, tcp80) == nil, "its node, under %s", peers)
			require.NotEqual(t, identity.ReservedHost, identityOf(t, p.n1, p.a.Addresses[i]), "the pod on its own node")
		}
	}
	require.Empty(t, p.n2.Warnings(t))
}
