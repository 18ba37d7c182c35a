package cluster

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/workload"
)

func TestTheSortedSearchesFindWhatAComparisonOfAllPairsFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	address := func() netip.Addr {
		return netip.MustParseAddr(fmt.Sprintf([]string{"10.0.0.%d", "fd00::%x"}[random.IntN(2)], random.IntN(64)))
	}

	for range 300 {
		var rows []*workload.Node
		var all []*Path
		for range 10 {
			a := address()
			rows = append(rows, &workload.Node{Addresses: []netip.Addr{address(), address()}})
			all = append(all, &Path{Prefix: netip.PrefixFrom(a, a.BitLen()-random.IntN(6))})
		}

		contested, listed := overlapping(all), addressesOf(rows)
		for _, p := range all {
			require.Equal(t, slices.ContainsFunc(all, func(o *Path) bool { return o != p && o.Prefix.Overlaps(p.Prefix) }), contested[p])
			inside := slices.DeleteFunc(slices.Clone(rows), func(n *workload.Node) bool { return !slices.ContainsFunc(n.Addresses, p.Prefix.Contains) })
			require.True(t, slices.Equal(inside, listed.nodesIn(p.Prefix, rows)))
		}
	}
}

// countingBook counts the changes of the ipcache.
type countingBook struct{ changes int }

func (b *countingBook) UpsertMetadata(netip.Prefix, ipcache.Source, string, ipcache.Metadata) {
	b.changes++
}
func (b *countingBook) RemoveMetadata(netip.Prefix, string) { b.changes++ }

func TestANodeThatJoinsOrLeavesChangesOnlyItsOwnEntriesOfTheIPCache(t *testing.T) {
	var rows []*workload.Node
	for i := range 200 {
		rows = append(rows, row(fmt.Sprint("n", i), fmt.Sprint("192.0.2.", i), fmt.Sprintf("10.1.%d.0/24", i)))
	}
	book := &countingBook{}
	c := Cluster{cfg: Settings{MultiNode: true, Pools: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}, book: book}
	changesFor := func(rows []*workload.Node) int {
		book.changes = 0
		c.nodes = c.cfg.plan(rows, surroundings{})
		c.tellUnknown()
		return book.changes
	}

	const ofOne = 2 // the prefix and its gateway
	require.Equal(t, 199*ofOne, changesFor(rows[1:]))
	require.Equal(t, ofOne, changesFor(rows))
	require.Equal(t, ofOne, changesFor(rows[:199]))
}
