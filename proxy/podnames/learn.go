package podnames

import (
	"context"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// Learn opens the addresses of an answer for the pod that asked, and for the pods that share
// its server. If an address waits for a number from the agent, Learn returns a function that
// waits up to Config.Hold or until its context ends.
func (t *Table) Learn(a wire.Answer) (hold func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := t.config.Now()
	c := t.client(a.Endpoint, t.config.IfIndex(a.Endpoint))
	server := t.resolverFor(c, a.Server, a.ServerIdentity)
	if server == nil {
		t.config.Count(wire.NamesFull)
		return nil
	}

	t.keepSoon(c)
	t.answers++
	r := record{
		Names:    a.Names,
		Resolver: server.ID,
		Server:   a.Server,
		TTL:      a.TTL,
		Seen:     now,
		Expires:  now + t.lifetime(a.TTL),
		epoch:    t.epoch,
		serial:   t.answers,
	}
	r.selectors = t.sets.matching(&r)

	for _, addr := range a.Addrs {
		if t.add(c, addr, r) {
			t.share(c, addr, r, server.shared)
		}
	}
	t.flush()

	e := c.firstClosed(a.Addrs, r.selectors)
	if e == nil {
		return nil
	}
	if !e.requested || time.Duration(now-e.waiting)*time.Second > t.config.Hold {
		t.config.Count(wire.NamesLate)
		return nil
	}

	addrs := a.Addrs
	selectors := r.selectors
	deadline := time.Now().Add(t.config.Hold)
	return func(ctx context.Context) { t.wait(ctx, deadline, c, addrs, selectors) }
}

// firstClosed returns an entry that waits for a number with the selectors, or nil.
func (c *client) firstClosed(addrs []netip.Addr, selectors []types.NameMatch) *entry {
	for _, addr := range addrs {
		if e := c.entries[addr]; e != nil && e.waiting != 0 && !containsAll(e.written, selectors) {
			return e
		}
	}
	return nil
}

// wait holds an answer back until its addresses are open, or until the deadline.
// It needs no limit of its own: each held answer has a place in the proxy's quota of queries.
func (t *Table) wait(ctx context.Context, deadline time.Time, c *client, addrs []netip.Addr, selectors []types.NameMatch) {
	timeout := time.After(time.Until(deadline))
	for {
		t.mu.Lock()
		open := c.firstClosed(addrs, selectors) == nil
		numbered := t.numbered
		t.mu.Unlock()
		if open {
			return
		}

		select {
		case <-numbered:
		case <-ctx.Done():
			return
		case <-timeout:
			t.config.Count(wire.NamesLate)
			return
		}
	}
}

// share copies a record to those of the pods that select one of its names.
func (t *Table) share(from *client, addr netip.Addr, r record, to map[*client]bool) {
	if len(r.selectors) == 0 || len(to) == 0 {
		return
	}

	r.Copy = true
	r.keptUntil = 0
	r.Asker = from.String()
	for c := range to {
		if c != from && c.selectsAny(r.selectors) {
			t.add(c, addr, r)
		}
	}
}

// shareLive copies the records that have not expired to pods, which are listed by resolver.
func (t *Table) shareLive(to map[uint64]map[*client]bool) {
	now := t.config.Now()
	for e := range t.entries() {
		for _, r := range e.records {
			if !r.Copy && !r.Recovered && r.Expires > now {
				t.share(e.client, e.addr, *r, to[r.Resolver])
			}
		}
	}
}

func (t *Table) shareAll() {
	to := map[uint64]map[*client]bool{}
	for id, r := range t.resolvers {
		to[id] = r.shared
	}
	t.shareLive(to)
}

// NodeRecord says that a name had an address, as releases up to 0.7.0 stored it for a whole node.
type NodeRecord struct {
	Name    string     `json:"name"`
	Addr    netip.Addr `json:"addr"`
	TTL     uint32     `json:"ttl"`
	Seen    uint32     `json:"seen"`
	Expires uint32     `json:"expires"`
}

// Import gives each pod the records of a node-wide table that it selects, so that it can keep
// them by using them. Their servers are not known.
func (t *Table) Import(records []NodeRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.unsaved = t.unsaved || len(records) > 0 // the caller stores them beside the State, and has to drop them
	for _, n := range records {
		if n.Expires <= t.config.Now() {
			continue
		}

		r := record{Names: []string{n.Name}, Copy: true, TTL: n.TTL, Seen: n.Seen, Expires: n.Expires}
		r.selectors = t.sets.matching(&r)
		for _, c := range t.clients {
			if c.selectsAny(r.selectors) {
				t.add(c, n.Addr, r)
			}
		}
	}
	t.flush()
}
