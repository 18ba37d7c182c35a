package sharing

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

func podAt(node string, a netip.Addr) store.Endpoint {
	e := pod(node, 1, "a", 300)
	e.Addresses = []netip.Addr{a}
	return e
}

func (n *node) deleteNode(name string) {
	w := n.cfg.Tables.Write()
	w.DeleteNode(name)
	w.Commit()
	pass(time.Second)
}

// countChecked returns how many endpoints a change makes the node check. It marks all as refused,
// which none is, and counts the marks that the change corrects.
func (n *node) countChecked(change func()) int {
	n.mu.Lock()
	for resource := range n.remotes {
		n.refused[resource] = true
	}
	n.mu.Unlock()

	change()
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.remotes) - len(n.refused)
}

func TestANodeThatJoinsOrLeavesCostsOnlyItsOwnPods(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		prefixOf := func(node int) netip.Prefix { return netip.MustParsePrefix(fmt.Sprintf("10.1.%d.0/24", node)) }
		var pods []store.Endpoint
		for node := 1; node <= 50; node++ {
			for i := range 20 {
				pods = append(pods, podAt(fmt.Sprint("n", node), netip.AddrFrom4([4]byte{10, 1, byte(node), byte(2 + i)})))
			}
			if node != 50 {
				n.putNode(fmt.Sprint("n", node), prefixOf(node))
			}
		}
		n.Replace(ids{300: set("a")}, pods)

		require.Equal(t, 0, n.countChecked(func() { n.putNode("empty", netip.MustParsePrefix("10.2.0.0/16")) }))
		require.Equal(t, 20, n.countChecked(func() { n.putNode("n50", prefixOf(50)) }))
		require.Equal(t, 20, n.countChecked(func() { n.deleteNode("n7") }))
	})
}

func TestAfterAnyChangeOfANodeEachEndpointIsJudgedAsIfAllWereChecked(t *testing.T) {
	for _, strict := range []bool{false, true} {
		run(t, func(t *testing.T, n *node) {
			random := rand.New(rand.NewPCG(1, 2))
			name := func() string { return fmt.Sprint("n", 1+random.IntN(5)) }
			address := func() netip.Addr {
				return netip.MustParseAddr(fmt.Sprintf([]string{"10.1.%d.%d", "fd00::%d:%d"}[random.IntN(2)], random.IntN(4), 1+random.IntN(4)*32))
			}
			pass(time.Second) // Run reads the nodes before it starts the store
			n.Replace(ids{300: set("a")}, nil)

			for step := range 300 {
				e := podAt(name(), address())
				e.Addresses = append(e.Addresses, address())[:1+random.IntN(2)]
				n.Apply(store.Change{Endpoints: []store.Endpoint{e}, GoneEndpoints: []store.Key{{Node: name(), Address: address()}}})

				w := n.cfg.Tables.Write()
				a := address()
				prefixes := []netip.Prefix{netip.PrefixFrom(a, a.BitLen()-[]int{5, 8, 9, 17}[random.IntN(4)]).Masked()}
				w.PutNode(&workload.Node{Name: name(), Addresses: []netip.Addr{address(), address()}, PodCIDRs: prefixes[:random.IntN(2)]})
				w.DeleteNode(name())
				w.Commit()
				pass(time.Millisecond)

				n.mu.Lock()
				var wrong []string
				for resource, r := range n.remotes {
					if n.refuses(r) != n.refused[resource] {
						wrong = append(wrong, resource)
					}
				}
				n.mu.Unlock()
				require.Empty(t, wrong, "step %d", step)
			}
		}, func(n *node) { n.cfg.RequirePrefixes = strict })
	}
}
