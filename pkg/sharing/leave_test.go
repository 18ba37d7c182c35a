package sharing

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/sharing/store"
)

func TestAnAgentLeavesItsFormerStore(t *testing.T) {
	for name, c := range map[string]struct {
		then                func(n *node, stop func())
		published, recorded bool
	}{
		"when the store is back":            {then: func(n *node, _ func()) { n.setAway(nil); pass(time.Second) }},
		"or leaves that to the next agent":  {then: func(_ *node, stop func()) { stop(); pass(0) }, published: true, recorded: true},
		"or gives up, and ends its warning": {then: func(*node, func()) { pass(leaveWithin) }, published: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, n *node) {
				former := &node{away: errors.New("away"), published: []store.Endpoint{pod("n", 1, "a", 300)}}
				used := Used{DataDir: t.TempDir()}
				require.False(t, used.Has("etcd"))
				require.NoError(t, used.Add("etcd"))
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				open := func() (store.Store, error) { return fakeStore{former}, nil }
				go used.Leave(ctx, "etcd", open, n.cfg.Warnings, slog.New(slog.DiscardHandler))
				pass(time.Minute)
				require.Contains(t, n.warnings(), codeLeft)
				c.then(former, stop)
				require.NotContains(t, n.warnings(), codeLeft)
				require.Equal(t, c.published, len(former.published) > 0)
				require.Equal(t, c.recorded, used.Has("etcd"))
			})
		})
	}
}
