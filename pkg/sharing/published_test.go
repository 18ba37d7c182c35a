package sharing

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/sharing/store"
)

func TestAnAgentWithoutItsStoreKnowsWhatTheLastOnePublished(t *testing.T) {
	file := t.TempDir() + "/published"
	useFile := func(n *node) { n.cfg.PublishedFile = file }
	var number identity.NumericIdentity
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.label("db")
		pass(time.Second)
		number = n.numbers.NumberOf(set("db"))
		require.NotZero(t, number)
	}, useFile)

	restart := func(n *node) {
		var err error
		n.away = errors.New("away")
		n.cfg.Identities, err = cache.New(cache.Config{Busy: []identity.NumericIdentity{number}})
		require.NoError(t, err)
		n.cfg.Identities.Share(&n.numbers)
	}
	for range 2 { // an agent that has published nothing leaves the file alone
		run(t, func(t *testing.T, n *node) {
			defer n.cfg.Identities.Close()
			n.AwaitList(t.Context())
			limited, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			n.RunNumbers(limited, Renumberer{InKernel: func() []identity.NumericIdentity { return nil }})

			got, err := n.Identities().Acquire(t.Context(), set("db"))
			require.NoError(t, err)
			require.Equal(t, number, got.ID)

			heir := store.Endpoint{Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.1")}, Set: store.SetName(set("web"))}
			n.mu.Lock()
			defer n.mu.Unlock()
			require.True(t, n.hasOtherLabels(heir), "a pod with other labels must not start at that address")
		}, useFile, restart)
	}
}
