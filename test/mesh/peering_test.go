package mesh

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	authenticationv1 "k8s.io/api/authentication/v1"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/test/box"
)

// join makes two clusters peers of each other, and returns when all nodes have their paths.
func (m *mesh) join(a, b *cluster) {
	m.t.Helper()
	a.addPeer(b)
	b.addPeer(a)
	a.awaitNodesOf(b, len(b.nodes))
	b.awaitNodesOf(a, len(a.nodes))
}

// leave ends a peering on both sides, and returns when no agent knows the other's nodes.
func (m *mesh) leave(a, b *cluster) {
	m.t.Helper()
	a.delete(meshapi.PeersPath + "/" + b.name)
	b.delete(meshapi.PeersPath + "/" + a.name)
	a.awaitNodesOf(b, 0)
	b.awaitNodesOf(a, 0)
}

// addPeer makes the objects by which c imports another cluster.
func (c *cluster) addPeer(peer *cluster) {
	c.t.Helper()
	for _, crd := range meshapi.CRDs() {
		c.apply(crd)
	}
	c.awaitServed(meshapi.NodesPath)
	c.awaitServed(meshapi.PeersPath)
	c.grant("agent-mesh", agentUser, meshapi.AgentRules())

	authority, err := os.ReadFile(peer.api.CAFile)
	require.NoError(c.t, err)
	secret := map[string]string{meshapi.TokenKey: peer.tokenFor(c), meshapi.CAKey: string(authority)}
	c.apply(fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: weir-peer-%s, namespace: kube-system}, stringData: %s}", peer.name, asJSON(secret)))

	c.setPeer(peer, asJSON(meshapi.PeerSpec{
		Servers:   []string{peer.api.URL},
		Secret:    "weir-peer-" + peer.name,
		PodCIDRs:  peer.podCIDRs,
		NodeCIDRs: peer.nodeCIDRs,
	}))
}

// setPeer creates a WeirPeer, or merges fields into its spec.
func (c *cluster) setPeer(peer *cluster, spec string) {
	c.t.Helper()
	c.apply(fmt.Sprintf("{apiVersion: %s, kind: WeirPeer, metadata: {name: %s, annotations: {weir.net/known-as: %s}}, spec: %s}",
		meshapi.APIVersion, peer.name, c.name, spec))
}

// peer returns the WeirPeer that c has for another cluster.
func (c *cluster) peer(of *cluster) (p meshapi.WeirPeer) {
	c.t.Helper()
	require.NoError(c.t, json.Unmarshal([]byte(c.do(http.MethodGet, meshapi.PeersPath+"/"+of.name, "")), &p))
	return p
}

// tokenFor makes the account by which another cluster reads c.
func (c *cluster) tokenFor(reader *cluster) string {
	c.t.Helper()
	name := "reader-" + reader.name
	account := c.apply(fmt.Sprintf("{apiVersion: v1, kind: ServiceAccount, metadata: {name: %s, namespace: kube-system}}", name))[0]
	c.grant(name, fmt.Sprintf("{kind: ServiceAccount, namespace: kube-system, name: %s}", name), meshapi.ReaderRules())

	var request authenticationv1.TokenRequest
	require.NoError(c.t, json.Unmarshal([]byte(c.do(http.MethodPost, account+"/token", "spec: {expirationSeconds: 86400}")), &request))
	return request.Status.Token
}

// awaitNodesOf waits until each agent has working paths to that many nodes of a peer, and knows no other.
func (c *cluster) awaitNodesOf(peer *cluster, count int) {
	c.t.Helper()
	broken := func(p gen.NodePath) bool { return p.Problem != "" }
	for _, n := range c.nodes {
		eventually(c.t, func() error {
			all, err := n.Agent.Nodes(c.t.Context())
			all = slices.DeleteFunc(all, func(n gen.Node) bool { return !strings.HasSuffix(n.Name, "@"+peer.name) })
			if err != nil || len(all) != count || slices.ContainsFunc(all, func(n gen.Node) bool { return slices.ContainsFunc(n.Paths, broken) }) {
				return fmt.Errorf("%s has of %s: %+v, %v\n%s", n.Record.NodeName, peer.name, all, err, c.warnings())
			}
			return nil
		})
	}
}

// cut drops all packets between the nodes of two clusters, until heal.
func (m *mesh) cut(a, b *cluster) {
	m.t.Helper()
	for _, from := range a.specs {
		for _, to := range b.specs {
			require.NoError(m.t, m.Cut(m.t.Context(), from.Name, to.Name))
		}
	}
}

// cutAPI drops all packets between the nodes of a and the API server of b, until heal.
func (m *mesh) cutAPI(a, b *cluster) {
	m.t.Helper()
	for _, n := range a.specs {
		box.Sh(m.t, m.Node(), `nft 'add table ip api; add chain ip api cuts { type filter hook forward priority 0; }
			add rule ip api cuts ip saddr . ip daddr { %[1]s . %[2]s, %[2]s . %[1]s } drop'`, n.Uplink[0], b.server)
	}
}

func (m *mesh) heal() {
	m.t.Helper()
	require.NoError(m.t, m.Heal(m.t.Context()))
	box.Sh(m.t, m.Node(), "nft 'add table ip api; delete table ip api'")
}
