package simulate

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// httpPolicy isolates some pods and has HTTP rules on the ports that dice.probe asks about.
func (d dice) httpPolicy() *types.Policy {
	p := d.policy()
	p.IsolatesIngress, p.IsolatesEgress = true, d.oneIn(3)
	for range 4 {
		r := d.rule()
		r.Tier, r.Priority, r.Verdict, r.L7 = types.TierNormal, 0, types.Allow, d.http()
		r.Ports = []types.Port{{Proto: wtypes.ProtoTCP, Port: pick[uint16](d, 77, 80), End: pick[uint16](d, 80, 90)}}
		p.Rules = append(p.Rules, r)
	}
	return numbered(p)
}

func (d dice) http() *types.L7 {
	return &types.L7{Parser: types.ParserHTTP, HTTP: []types.HTTPMatch{{Path: pick(d, "/a", "/b")}}}
}

// Where the oracle lets a request pass in only one of two worlds, Diff has a change on that
// port; if the request is newly allowed, one that opens.
func TestDiffMissesNoChangedRequest(t *testing.T) {
	passes := func(v oracle.Verdict, path string) bool {
		return v.Allowed() && !slices.ContainsFunc([]*oracle.Proxy{v.Egress.Proxy, v.Ingress.Proxy}, func(p *oracle.Proxy) bool { return p != nil && !p.AllowsHTTP("GET", path) })
	}
	onlyRequests := 0
	for seed := range 300 {
		d := newDice(seed)
		old := d.world()
		old.Policies = []*types.Policy{d.httpPolicy(), old.Policies[0]}
		now, p := old, new(*old.Policies[0])
		now.Policies, p.Rules = []*types.Policy{p, old.Policies[1]}, slices.Clone(p.Rules)
		r := &p.Rules[len(p.Rules)-1]
		pick(d, func() { r.L7 = d.http() }, func() { r.L7 = nil }, func() { r.Peers = d.rule().Peers }, func() { p.IsolatesIngress = false })()
		if d.oneIn(2) {
			old, now = now, old
		}
		a, err := New(old, nil)
		require.NoError(t, err)
		b, err := New(now, nil)
		require.NoError(t, err)
		diff, err := Diff(a, b, Query{})
		require.NoError(t, err)
		before, after := oracleOf(old), oracleOf(now)
		for range 100 {
			q, path := d.probe(old), pick(d, "/a", "/b")
			was, is := before(q), after(q)
			opened, k := passes(is, path), keyOf(q.Proto, q.Port)
			if q.Proto != wtypes.ProtoTCP || passes(was, path) == opened {
				continue
			}
			onlyRequests += bit(was.Allowed() && is.Allowed())
			require.True(t, slices.ContainsFunc(diff.Changes, func(c Change) bool {
				return c.Ports.overlaps(portRange{k, k + 1}) && (!opened || c.Risk != Closed)
			}), "seed %d: %v %s", seed, q, path)
		}
	}
	require.Greater(t, onlyRequests, 50)
}
