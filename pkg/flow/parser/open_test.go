package parser

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

func TestOnlyAMissingEntryOfACrowdedTableIsPushedOut(t *testing.T) {
	p := New(fakeIdentities{1000: app("web")}, &fakeRules{}, &fakeCluster{})
	pod, at, c := attached("web", 1000), time.Now(), p.Connections(4)
	p.Observe(created(pod))
	allow := func(d policytypes.Direction, ports ...uint16) {
		for _, port := range ports {
			e := from(at, 1000)
			e.Type, e.Verdict, e.Direction, e.Protocol, e.Destination.Port = flow.Verdict, policytypes.Allow, d, types.ProtoTCP, port
			c.Judged(new(p.Flow(e)))
		}
	}
	entry := func(port uint16) *ctmap.Flow {
		return &ctmap.Flow{Initiator: netip.AddrPortFrom(podAddr, 4000), Responder: netip.AddrPortFrom(worldAddr, port), Protocol: 6}
	}
	crowded := ctmap.Sweep{Began: at.Add(time.Minute), Crowded: true}

	allow(policytypes.Egress, 1, 2, 3)
	require.Zero(t, c.Swept(ctmap.Sweep{Began: at, Crowded: true}, 9), "they are newer than the sweep")
	c.Found(entry(1), false)
	c.Found(entry(2), true)
	out := c.Swept(crowded, 9)
	require.Len(t, out.Ends, 1)
	f := out.Ends[0]
	require.Equal(t, []any{"shop/web", worldAddr, uint16(3), "pushed-out", policytypes.RuleID(17)},
		[]any{f.Source.Pod, f.Destination.Addr, f.Destination.Port, f.Closed.How, f.Closed.Egress.ID})
	require.True(t, at.Equal(f.Closed.Opened))

	allow(policytypes.Egress, 4, 5, 6, 7, 8)
	out = c.Swept(crowded, 3)
	total, unwatched := p.UnknownEnds()
	require.Equal(t, []uint64{4, 3, 5, 2}, []uint64{out.Count, uint64(len(out.Ends)), total, unwatched})
	require.Zero(t, c.Swept(crowded, 9), "each ends once")

	allow(policytypes.Egress, 1)
	require.Zero(t, c.Swept(ctmap.Sweep{Began: crowded.Began}, 9), "the table had room")
	allow(policytypes.Ingress, 1)
	require.Zero(t, c.Swept(crowded, 9), "the local source has not allowed it")
	allow(policytypes.Egress, 1)
	p.Observe(deleted(pod))
	require.Zero(t, c.Swept(crowded, 9), "it was purged with its pod")
	require.Empty(t, c.open)
}
