package peers

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// scene has a peer with a backend on each node.
type scene struct {
	*Prober
	t        *testing.T
	backends []netip.Addr
	isProved func(netip.Addr) bool

	cut    netip.Prefix // nothing in it answers
	knocks atomic.Int64
}

func newScene(t *testing.T, nodes int, moreBackends ...string) *scene {
	s := &scene{t: t}
	peer := &workload.Peer{Name: "west", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	for i := range nodes {
		backend := netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 5})
		s.backends = append(s.backends, backend)
		peer.Nodes = append(peer.Nodes, &workload.Node{
			Name:      fmt.Sprint("n", i, "@west"),
			Addresses: []netip.Addr{netip.AddrFrom4([4]byte{198, 19, byte(i >> 8), byte(i)})},
			PodCIDRs:  []netip.Prefix{netip.PrefixFrom(backend, 24).Masked()},
		})
	}
	for _, a := range moreBackends {
		s.backends = append(s.backends, netip.MustParseAddr(a))
	}

	slice := &workload.EndpointSlice{Peer: "west"}
	for _, a := range s.backends {
		slice.Endpoints = append(slice.Endpoints, workload.ServiceEndpoint{Addr: a})
	}
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	rows.SetPeers([]*workload.Peer{peer})
	w := rows.Write()
	w.PutService(&workload.Service{Namespace: "shop", Name: "api", Slices: []*workload.EndpointSlice{slice}})
	w.Commit()

	s.Prober = OpenProber(t.Context(), ProberConfig{
		StateDir: t.TempDir(),
		Tables:   rows,
		Changed:  func(isProved func(netip.Addr) bool) { s.isProved = isProved },
		Warnings: health.New(),
		Logger:   slog.New(slog.DiscardHandler),
		Knock: func(_ context.Context, _, to netip.Addr, _ time.Duration) bool {
			s.knocks.Add(1)
			return !s.cut.Contains(to)
		},
	})
	return s
}

// unprovedAfter returns the backends that are the last resort after some rounds.
func (s *scene) unprovedAfter(rounds int) (out []string) {
	for range rounds {
		s.knocks.Store(0)
		s.round(s.t.Context())
		require.LessOrEqual(s.t, s.knocks.Load(), int64(64))
	}
	for _, a := range s.backends {
		if !s.isProved(a) {
			out = append(out, a.String())
		}
	}
	return out
}

func TestAPathChangesAfterThreeResultsInARow(t *testing.T) {
	s := newScene(t, 2)
	require.Empty(t, s.unprovedAfter(0), "the first agent asks before it chooses")

	s.cut = netip.MustParsePrefix("10.0.1.0/24")
	require.Empty(t, s.unprovedAfter(2))
	require.Equal(t, []string{"10.0.1.5"}, s.unprovedAfter(1))

	s.cut = netip.Prefix{}
	require.Equal(t, []string{"10.0.1.5"}, s.unprovedAfter(2))
	require.Empty(t, s.unprovedAfter(1))
}

func TestBackendsThatAreNoPodsOfAKnownNode(t *testing.T) {
	const onNode, beside, onUnknownNode = "198.19.0.1", "198.19.200.1", "10.9.0.5"
	s := newScene(t, 2, onNode, beside, onUnknownNode)
	require.Equal(t, []string{onUnknownNode}, s.unprovedAfter(0))

	s.cut = netip.MustParsePrefix("10.0.1.0/24")
	require.Equal(t, []string{"10.0.1.5", onNode, onUnknownNode}, s.unprovedAfter(3))
}

func TestALargePeerIsSweptInTurnAndLostAtOnce(t *testing.T) {
	s := newScene(t, 1000)
	require.Empty(t, s.unprovedAfter(31))

	s.cut = netip.MustParsePrefix("10.1.7.0/24")
	require.Equal(t, []string{"10.1.7.5"}, s.unprovedAfter(35))

	s.Prober = OpenProber(t.Context(), s.cfg)
	require.Equal(t, []string{"10.1.7.5"}, s.unprovedAfter(0), "after a restart")

	s.cut = netip.MustParsePrefix("10.0.0.0/8")
	require.Len(t, s.unprovedAfter(3), 1000)
}

func TestNothingIsSentOrStoredWithoutPeers(t *testing.T) {
	s := newScene(t, 2)
	require.FileExists(t, s.file())

	s.cfg.Tables.SetPeers(nil)
	require.Len(t, s.unprovedAfter(1), 2)
	require.Zero(t, s.knocks.Load())
	require.NoFileExists(t, s.file())
}
