package bpf_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
)

// reopening is a pod a that connects to b again and again from one port.
type reopening struct {
	*node
	f    family
	a, b *endpoint
}

// onBothPaths runs a test for each family, with the fast path and without it.
func onBothPaths(t *testing.T, run func(*testing.T, reopening)) {
	both(t, func(t *testing.T, f family) {
		for _, path := range []string{"fast", "full"} {
			t.Run(path, func(t *testing.T) {
				n, a, b := openPair(t)
				if path == "full" {
					n.dropFastPath()
				}
				run(t, reopening{n, f, a, b})
			})
		}
	})
}

func (r reopening) send(flags string) result {
	return r.from(r.a, between(r.a, r.a.addr(r.f), r.b.addr(r.f)).tcp(40000, 80, flags).frame(r.t))
}

// connect opens a connection and resets it. It returns the result of the SYN.
func (r reopening) connect() result {
	defer r.send("R")
	return r.send("S")
}

func TestAReopenedFlowKeepsItsEntryAndBeginsAnew(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	onBothPaths(t, func(t *testing.T, r reopening) {
		r.connect()
		var key []byte
		var e flow
		table := r.coll.Maps[pick(outside(r.f), "weir_ct4", "weir_ct6")]
		require.True(t, table.Iterate().Next(&key, &e))
		e.Named, e.Opened = 77, 1 // a new entry would not have this mark
		check(t, table.Put(key, e))

		expect(t, r.send("S"), actRedirect, told{eventVerdict, egress, 0, r.a.id, 102}, told{eventVerdict, ingress, 0, r.b.id, 101})
		if e = r.flows(r.f)[0]; e.Named != 77 || e.Packets != 1 || e.Flags != 0 || e.Expires != e.Opened+60 {
			t.Errorf("the reopened entry: %+v", e)
		}
	})
}

func TestAReopenedFlowIsStillReportedAsAudit(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	onBothPaths(t, func(t *testing.T, r reopening) {
		r.setFlag(r.b, configAudit, true)
		r.apply(r.b, slotDeny, 2)
		for range 3 {
			expect(t, r.connect(), actRedirect, told{eventVerdict, egress, 0, r.a.id, 102}, told{eventAudit, ingress, drop.Policy, r.b.id, 201})
		}
	})
}

// No revision changes here, so only the identities can tell.
func TestAReopenedFlowInheritsNoVerdictFromAnotherPod(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	onBothPaths(t, func(t *testing.T, r reopening) {
		r.fill(3, append(defaults(true, 301),
			line{identity: r.b.identity, direction: egress, order: orderAllow, rule: 7},
			line{identity: r.a.identity, direction: ingress, order: orderAllow, rule: 8})...)
		r.apply(r.a, 3, 2)
		r.apply(r.b, 3, 2)
		for _, e := range []*endpoint{r.a, r.b} {
			require.EqualValues(t, actRedirect, r.connect().act)
			other := *e
			other.identity = 3003
			r.expose(&other)
			require.Equal(t, drop.Policy, r.send("S").dropped(), "another pod at the address of %d", e.id)
			r.expose(e)
		}
	})
}

func TestAReopenedFlowCountsAsJudged(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	onBothPaths(t, func(t *testing.T, r reopening) {
		for range 5 {
			r.connect()
		}
		require.Equal(t, map[uint32]uint64{101: 5, 102: 5}, r.judged(slotAllow))
	})
}
