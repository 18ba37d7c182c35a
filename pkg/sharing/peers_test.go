package sharing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

func TestACopyCountsOnlyInItsNodesPrefixAndWithItsPeersName(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		cluster := func(source, name string) labels.Label { return labels.New(source, labels.KeyCluster, name) }
		west := set("a").With(cluster(labels.SourceK8s, "west"))
		sets := ids{300: west, 301: set("a").With(cluster(labels.SourceK8s, "default")), 302: west.With(cluster(labels.SourceContainer, "default"))}
		copied := func(node string, address byte, id identity.NumericIdentity) store.Endpoint {
			e := pod(node, address, "a", id)
			e.Set, e.Pod = store.SetName(sets[id]), "shop/web"
			return e
		}
		refused := map[string]store.Endpoint{
			"the label of this cluster":       copied("n1@west", 3, 301),
			"that label in another source":    copied("n1@west", 4, 302),
			"the gateway address":             copied("n1@west", 1, 300),
			"an address outside the prefix":   copied("n1@west", 130, 300),
			"an unknown node":                 copied("n2@west", 5, 300),
			"a local node in a peer's prefix": copied("n1", 6, 301),
		}
		all := []store.Endpoint{copied("n1@west", 2, 300)}
		for _, e := range refused {
			all = append(all, e)
		}
		n.Replace(sets, all)
		assert.Empty(t, n.at(2), "before the peer is known")

		n.cfg.Tables.SetPeers([]*workload.Peer{{Name: "west", Nodes: []*workload.Node{
			{Name: "n1@west", Cluster: "west", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/25"), netip.MustParsePrefix("fd00::/121")}},
		}}})
		w := n.cfg.Tables.Write()
		w.PutPod(&workload.Pod{Namespace: "shop", Name: "web", Workload: "Deployment/local"})
		w.Commit()
		pass(time.Second)
		assert.Equal(t, []string{"a"}, n.at(2))
		assert.Empty(t, n.pod(resourceOf(all[0].Key())).Workload, "of its namesake")
		for what, e := range refused {
			assert.Empty(t, n.at(e.Addresses[0].As4()[3]), what)
		}

		n.cfg.Tables.SetPeers(nil)
		pass(time.Second)
		assert.Empty(t, n.at(2), "after a leave")
	})
}
