package bpf_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// Flags of an event.
const (
	eventReply = 1 << iota
	eventProxied
	eventUpstream
	eventMidstream
)

func TestEventsHaveAVersionAndFlags(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	n.fill(3, defaults(false, 301)...)
	n.fill(4, defaults(true, 401)...)
	both(t, func(t *testing.T, f family) {
		has := func(flags uint8, from *endpoint, p packet) {
			t.Helper()
			events := n.from(from, p.frame(t)).events
			require.NotEmpty(t, events)
			for _, e := range events {
				require.Equal(t, []uint8{1, flags}, []uint8{e.Version, e.Flags})
			}
		}
		ab, ba := between(a, a.addr(f), b.addr(f)), between(b, b.addr(f), a.addr(f))
		n.apply(a, 3, 2)
		has(0, a, ab.tcp(40000, 80, "S"))
		has(0, a, ab.udp(40000, 53, "q"))
		has(eventMidstream, a, ab.tcp(40001, 80, "A"))
		n.apply(a, 4, 3)
		has(eventReply, b, ba.udp(53, 40000, "a"))
		has(eventReply|eventMidstream, b, ba.tcp(80, 40001, "A"))
		has(0, a, ab.udp(40000, 53, "q"))
	})
}
