package peers

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestAReleasedPathIsProvedWithoutAnAnswer(t *testing.T) {
	const name = "mesh/run/state/" + fileName
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		backend := netip.MustParseAddr("10.78.1.3")
		isProved := false
		p := OpenProber(t.Context(), ProberConfig{
			StateDir: f.Path("mesh/run/state"),
			Tables:   tablesWithPeerOf(t, backend),
			Knock:    func(context.Context, netip.Addr, netip.Addr, time.Duration) bool { return false },
			Changed:  func(proves func(netip.Addr) bool) { isProved = proves(backend) },
			Warnings: health.New(),
			Logger:   slog.New(slog.DiscardHandler),
		})
		assert.True(t, isProved)

		f.RequireRewritten(name, func() error {
			p.published = nil // or publish would find nothing to do
			p.publish()
			return nil
		})
	})
}

// tablesWithPeerOf returns the tables of a cluster whose peer has one node with a backend.
func tablesWithPeerOf(t *testing.T, backend netip.Addr) *tables.Tables {
	pods := []netip.Prefix{netip.PrefixFrom(backend, 24).Masked()}
	node := &workload.Node{Name: "n2@west", Addresses: []netip.Addr{netip.MustParseAddr("198.19.0.2")}, PodCIDRs: pods}
	slice := &workload.EndpointSlice{Peer: "west", Endpoints: []workload.ServiceEndpoint{{Addr: backend}}}

	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	rows.SetPeers([]*workload.Peer{{Name: "west", PodCIDRs: pods, Nodes: []*workload.Node{node}}})

	w := rows.Write()
	w.PutService(&workload.Service{Namespace: "default", Name: "near", Slices: []*workload.EndpointSlice{slice}})
	w.Commit()
	return rows
}
