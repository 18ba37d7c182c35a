package counters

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

	mu    sync.Mutex
	ended map[key]volume
}

// flows are the tables of connections; pinned.Maps is one.
type flows interface {
	// SweepFlows removes expired flows and calls gone with each.
	SweepFlows(gone func(ctmap.Flow)) error
	EachFlow(fn func(ctmap.Flow) bool) error
}

// New returns counters over the given tables. At finds the endpoint that has an address.
func New(f flows, at func(netip.Addr) (endpoint uint16, ok bool)) *Counters {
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
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flows.SweepFlows(func(f ctmap.Flow) { c.add(c.ended, f) })
}

func (c *Counters) add(to map[key]volume, f ctmap.Flow) {
	for _, side := range []struct {
		direction policytypes.Direction
		addr      netip.Addr
		rule      uint32
	}{{policytypes.Egress, f.Initiator.Addr(), f.EgressRule}, {policytypes.Ingress, f.Responder.Addr(), f.IngressRule}} {
		if side.rule == 0 || f.Leg == ctmap.Server { // the client leg has counted the same data
			continue
		}
		if id, ok := c.at(side.addr); ok {
			k := key{id, side.direction, policytypes.RuleID(side.rule)}
			v := to[k]
			to[k] = volume{v.packets + f.Packets, v.bytes + f.Bytes}
		}
	}
}

// Of returns the counters of an endpoint, ingress first, then by rule number.
func (c *Counters) Of(endpoint uint16) ([]Counter, error) {
	c.mu.Lock() // so that no flow is counted twice, as open and as ended
	defer c.mu.Unlock()
	sums := map[key]volume{}
	each := func(f ctmap.Flow) bool { c.add(sums, f); return true }
	if err := c.flows.EachFlow(each); err != nil {
		return nil, fmt.Errorf("reading the open flows of endpoint %d: %w", endpoint, err)
	}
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
