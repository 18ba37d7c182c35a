package sharing

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

func slowPublish(n *node) { n.lag = time.Second }

func requirePrefixes(n *node) { n.cfg.RequirePrefixes = true }

// add replaces the pod of this node, and waits as a CNI ADD does.
func (n *node) add(t *testing.T, app string) error {
	n.label(app)
	return n.AwaitPublished(t.Context(), func() *endpoint.Row { return n.rows[0] })
}

func (n *node) putNode(name string, prefixes ...netip.Prefix) {
	w := n.cfg.Tables.Write()
	w.PutNode(&workload.Node{Name: name, PodCIDRs: prefixes})
	w.Commit()
	pass(time.Second)
}

func TestANewPodWaitsUntilItIsPublished(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		for _, app := range []string{"a", "b"} {
			require.NoError(t, n.add(t, app))
			require.NoError(t, n.do(func() {
				require.Len(t, n.published, 1)
				require.Equal(t, store.SetName(set(app)), n.published[0].Set)
			}))
		}
	}, slowPublish)
}

func TestWithoutTheStoreAPodStartsUnlessItsAddressHasOtherLabelsThere(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("api"), 301: set("job")}, nil)
		require.NoError(t, n.add(t, "api"))
		n.setAway(errors.New("away"))
		require.ErrorContains(t, n.add(t, "job"), "still has other labels")
		n.label("")
		n.setAway(nil)
		pass(time.Second)
		n.setAway(errors.New("away"))
		require.NoError(t, n.add(t, "job"), "the former entry was withdrawn")
	})
}

func TestAnEntryFromBeforeARebootGivesNoPodItsLabels(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		former := pod("n0", 1, "api", 300)
		former.Addresses = []netip.Addr{netip.MustParseAddr("10.9.0.1")}
		n.Replace(ids{300: set("api"), 301: set("job")}, []store.Endpoint{former})
		require.ErrorContains(t, n.add(t, "job"), "still has other labels")
		require.NoError(t, n.do(func() { n.full = nil }))
		require.NoError(t, n.add(t, "job"))
	}, func(n *node) { n.full = errors.New("full") })
}

func TestAReleaseDoesNotOvertakeAPublish(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, nil)
		pass(time.Minute)
		n.label("a")
		pass(n.lag / 2)
		n.label("")
		pass(n.lag)
		require.NoError(t, n.do(func() {
			require.Len(t, n.published, 1)
			require.True(t, n.used[300])
		}))
		pass(time.Minute)
		require.Empty(t, n.used)
	}, slowPublish)
}

func TestANodeWithdrawsTheAddressesOfItsFormerPrefix(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.label("a")
		n.putNode("n0", netip.MustParsePrefix("10.9.0.0/24"))
		require.NoError(t, n.do(func() { require.Len(t, n.published, 1) }))
		n.putNode("n0", n.cfg.Pools...)
		require.Empty(t, n.published)
	}, requirePrefixes)
}

func TestANodeWithoutPrefixesLabelsNoAddress(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.putNode("n1", netip.MustParsePrefix("10.0.0.0/25"))
		n.Replace(ids{300: set("a")}, []store.Endpoint{pod("n2", 2, "a", 300), pod("n2", 130, "a", 300)})
		pass(time.Second)
		require.Empty(t, n.warnings(), "the entries of a deleted Node are no fault")
		n.putNode("n2")
		require.Empty(t, slices.Concat(n.at(2), n.at(130)))
		require.Equal(t, []string{codeIgnored}, n.warnings())
	}, requirePrefixes)
}
