package endpointmanager

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Counters counts, per endpoint and rule, the packets and bytes of the flows that the
// rule allowed. It reads open flows from the kernel, and remembers ended flows when the
// sweep removes them. It lacks flows that the kernel removed from a full table, and flows
// that ended under an earlier agent.
type Counters struct {
	flows flows
	at    func(netip.Addr) (endpoint uint16, ok bool) // the endpoint that has an address

	reading sync.Mutex // so that no flow is counted twice, as open and as ended
	mu      sync.Mutex // guards ended; Forget is a part of a CNI DEL, and must not wait for a sweep
	ended   map[key]volume
}

// flows are the tables of connections; pinned.Maps is one.
type flows interface {
	// SweepFlows removes expired flows and calls gone with each.
	SweepFlows(gone func(ctmap.Flow)) error
	EachFlow(fn func(ctmap.Flow) bool) error
}

// NewCounters returns counters over the given tables. At finds the endpoint that has an address.
func NewCounters(f flows, at func(netip.Addr) (endpoint uint16, ok bool)) *Counters {
	return &Counters{flows: f, at: at, ended: map[key]volume{}}
}

// Counter holds the packets and bytes that a rule of an endpoint allowed in one
// direction.
type Counter struct {
	Direction      policytypes.Direction
	Rule           policytypes.RuleID
	Packets, Bytes uint64
}

// key is what has a counter of its own.
type key struct {
	endpoint  uint16
	direction policytypes.Direction
	rule      policytypes.RuleID
}

type volume struct{ packets, bytes uint64 }

// Sweep removes expired flows and adds their packets and bytes to the counters.
func (c *Counters) Sweep() error {
	c.reading.Lock()
	defer c.reading.Unlock()
	t := &tally{at: c.at, to: c.ended, mu: &c.mu}
	defer t.finish()
	return c.flows.SweepFlows(func(f ctmap.Flow) { t.add(&f) })
}

// tally adds flows to counters. Most flows share their address and rule with many others, so
// it sums them up in a small cache first, and looks for their endpoint once.
type tally struct {
	at     func(netip.Addr) (uint16, bool)
	mu     *sync.Mutex // guards to
	to     map[key]volume
	recent [512]sum
}

type sum struct {
	side
	volume
}

// side is one end of flows; rule 0 means none.
type side struct {
	addr      netip.Addr
	rule      uint32
	direction policytypes.Direction
}

func (t *tally) add(f *ctmap.Flow) {
	if f.Leg != ctmap.Server { // the client leg has counted the same data
		t.addSide(f, f.InitiatorID, side{f.Initiator.Addr(), f.EgressRule, policytypes.Egress})
		t.addSide(f, f.ResponderID, side{f.Responder.Addr(), f.IngressRule, policytypes.Ingress})
	}
}

func (t *tally) addSide(f *ctmap.Flow, endpoint uint16, of side) {
	if of.rule == 0 {
		return
	}
	s := &t.recent[(2*(uint(endpoint)+101*uint(of.rule))+uint(of.direction))%uint(len(t.recent))]
	if s.side != of {
		t.store(s)
		*s = sum{side: of}
	}
	s.packets, s.bytes = s.packets+f.Packets, s.bytes+f.Bytes
}

func (t *tally) store(s *sum) {
	if s.rule == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if id, ok := t.at(s.addr); ok {
		k := key{id, s.direction, policytypes.RuleID(s.rule)}
		v := t.to[k]
		t.to[k] = volume{v.packets + s.packets, v.bytes + s.bytes}
	}
}

func (t *tally) finish() {
	for i := range t.recent {
		t.store(&t.recent[i])
	}
}

// Of returns the counters of an endpoint, ingress first, then by rule number.
func (c *Counters) Of(endpoint uint16) ([]Counter, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	sums := map[key]volume{}
	t := &tally{at: c.at, to: sums, mu: &c.mu}
	each := func(f ctmap.Flow) bool { t.add(&f); return true }
	if err := c.flows.EachFlow(each); err != nil {
		return nil, fmt.Errorf("reading the open flows of endpoint %d: %w", endpoint, err)
	}
	t.finish()
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, v := range c.ended {
		sums[k] = volume{sums[k].packets + v.packets, sums[k].bytes + v.bytes}
	}
	out := []Counter{}
	for k, v := range sums {
		if k.endpoint == endpoint {
			out = append(out, Counter{k.direction, k.rule, v.packets, v.bytes})
		}
	}
	slices.SortFunc(out, func(a, b Counter) int {
		return cmp.Or(cmp.Compare(a.Direction, b.Direction), cmp.Compare(a.Rule, b.Rule))
	})
	return out, nil
}

// Forget drops the counters of a deleted endpoint, because its number may be used again.
func (c *Counters) Forget(endpoint uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.ended {
		if k.endpoint == endpoint {
			delete(c.ended, k)
		}
	}
}
