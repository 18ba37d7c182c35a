package sharing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

// The store knows a pod before its object has the address.
func TestOnlyItsOwnPodsHaveTheFurtherAddressesOfANode(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		atFirst, own, foreign := pod("n1", 1, "a", 300), pod("n1", 2, "a", 300), pod("n2", 3, "a", 300)
		w := n.cfg.Tables.Write()
		w.PutNode(&workload.Node{Name: "n1", Addresses: []netip.Addr{atFirst.Addresses[0], own.Addresses[0], foreign.Addresses[0]}})
		w.Commit()
		n.Replace(ids{300: set("a")}, []store.Endpoint{atFirst, own, foreign})
		pass(time.Second)

		require.Empty(t, n.at(1))
		require.NotEmpty(t, n.at(2))
		require.Empty(t, n.at(3))
	})
}
