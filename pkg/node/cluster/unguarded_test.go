package cluster

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestANodeIsUnguardedUntilItsAgentPublishesItsBoot(t *testing.T) {
	const noWeirNode = "-"
	type step struct {
		boot, published string
		isUnguarded     bool
	}

	for name, steps := range map[string][]step{
		"a node joins":            {{"a", noWeirNode, true}, {"a", "", true}, {"a", "a", false}},
		"a node reboots":          {{"a", "a", false}, {"b", "a", true}, {"b", "b", false}},
		"its agent is older":      {{"a", "", false}, {"b", "", false}},
		"its WeirNode is deleted": {{"a", "a", false}, {"a", noWeirNode, false}, {"a", "", false}},
		"no kubelet reports":      {{"", noWeirNode, true}, {"", bootOf(&workload.Node{}), false}},
	} {
		var g guards
		for i, s := range steps {
			row := &workload.Node{Name: "n", Boot: s.boot, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
			boots := map[string]string{"n": s.published}
			if s.published == noWeirNode {
				boots = nil
			}

			g.judgeNodes([]Node{{Node: row}}, boots)
			require.Equal(t, s.isUnguarded, len(g.unguarded) > 0, "%s, step %d", name, i)
		}
	}
}
