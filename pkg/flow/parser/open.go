package parser

import (
	"hash/maphash"
	"maps"
	"math/bits"
	"net/netip"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// untilStored is ample time between a verdict and the insertion of its conntrack entry.
const untilStored = time.Second

// Connections keeps the verdicts of the open connections of one conntrack table. The kernel
// pushes entries out of a full table without notice, so a connection has ended in that way if
// a sweep does not find it. Found and Swept are for one goroutine, Judged for any.
type Connections struct {
	parser *Parser
	limit  int
	seed   maphash.Seed
	found  []uint64 // a mark for each entry that the present sweep has read

	mu        sync.Mutex
	open      map[tuple]connection
	unwatched uint64 // connections beyond the limit since the last sweep
	most      int    // the greatest size of open at a sweep
}

// tuple holds the initiator first. It has no pointer and no padding, so it is hashed in one piece.
type tuple struct {
	addrs    [2][16]byte
	ports    [2]uint16
	protocol uint16
}

type connection struct {
	from, to        *flow.End
	judged          time.Duration // first verdict, after Parser.started
	egress, ingress policytypes.RuleID
}

// Connections returns an empty set with room for limit connections.
func (p *Parser) Connections(limit int) *Connections {
	return &Connections{parser: p, limit: limit, seed: maphash.MakeSeed(), open: map[tuple]connection{}}
}

// Judged keeps a flow if it is a verdict that lets a TCP, UDP or SCTP connection pass.
func (c *Connections) Judged(f *flow.Flow) {
	from, to := &f.Source, &f.Destination
	if f.Type != flow.Audit && f.Verdict != policytypes.Allow || !f.Protocol.HasPorts() || from.Addr == to.Addr || f.Flags.Has(flow.Presumed) {
		return
	}
	key := tuple{[2][16]byte{from.Addr.As16(), to.Addr.As16()}, [2]uint16{from.Port, to.Port}, uint16(f.Protocol)}
	c.mu.Lock()
	defer c.mu.Unlock()
	k, known := c.open[key]
	if !known && len(c.open) >= c.limit {
		if f.Direction == policytypes.Ingress || to.Endpoint == 0 { // the last verdict of a connection
			c.unwatched++
		}
		return
	}
	if !known || k.from.Endpoint != from.Endpoint || k.to.Endpoint != to.Endpoint {
		k = connection{from: from.End, to: to.End, judged: f.Time.Sub(c.parser.started)}
	}
	if f.Direction == policytypes.Egress {
		k.egress = f.Rule
	} else {
		k.ingress = f.Rule
	}
	c.open[key] = k
}

// Found takes an entry that a sweep has read. deleted says that the entry ends in the usual way.
// It only notes the entry, because a lookup in open would double the time of a sweep.
func (c *Connections) Found(f *ctmap.Flow, deleted bool) {
	if f.Leg == ctmap.Server {
		return
	}
	from, to := f.Initiator, f.Responder
	mark := c.mark(tuple{[2][16]byte{from.Addr().As16(), to.Addr().As16()}, [2]uint16{from.Port(), to.Port()}, uint16(f.Protocol)})
	if !deleted {
		mark |= markLive
	}
	c.found = append(c.found, mark)
}

// A mark is the hash of a tuple, with these flags in its lowest bits.
const (
	markFound = 1 << iota
	markLive
	markBits = iota
)

func (c *Connections) mark(t tuple) uint64 {
	return maphash.Comparable(c.seed, t)<<markBits | markFound
}

// marks is a hash set with linear probing; its length is a power of two.
type marks []uint64

func newMarks(all []uint64) marks {
	m := make(marks, 1<<bits.Len(uint(len(all)*3/2)))
	for _, mark := range all {
		*m.slot(mark) |= mark
	}
	return m
}

// slot returns the place of a tuple's mark, which holds 0 if there is none.
func (m marks) slot(mark uint64) *uint64 {
	for i := mark >> markBits; ; i++ {
		if s := &m[i&uint64(len(m)-1)]; *s == 0 || *s>>markBits == mark>>markBits {
			return s
		}
	}
}

// PushedOut is the result of a sweep.
type PushedOut struct {
	Count uint64      // connections that the kernel has pushed out
	Ends  []flow.Flow // of some of them
}

// Swept forgets the connections that a sweep did not find, and returns at most limit ends. If
// the table was not crowded, they had no entry for another reason, and the result is empty.
func (c *Connections) Swept(s ctmap.Sweep, limit int) (out PushedOut) {
	p, now := c.parser, time.Now()
	missing, unwatched := c.takeMissing(s.Began.Sub(p.started) - untilStored)
	if !s.Crowded {
		return out
	}
	p.unwatched.Add(unwatched)
	for key, k := range missing {
		from := flow.Peer{End: k.from, Addr: netip.AddrFrom16(key.addrs[0]).Unmap(), Port: key.ports[0]}
		to := flow.Peer{End: k.to, Addr: netip.AddrFrom16(key.addrs[1]).Unmap(), Port: key.ports[1]}
		if !p.keepsEntry(from, k.egress) || !p.keepsEntry(to, k.ingress) {
			continue
		}
		if out.Count++; len(out.Ends) == limit {
			continue
		}
		f := flow.Flow{
			Time: now, Type: flow.Ended, Verdict: policytypes.Allow, Protocol: types.Proto(key.protocol), Source: from, Destination: to, Endpoint: to.Endpoint,
			Closed: &flow.Closed{
				How: flow.PushedOut, Opened: now.Add(k.judged - now.Sub(p.started)), Ended: now,
				Egress: p.rules.get(k.egress).Rule, Ingress: p.rules.get(k.ingress).Rule,
			},
		}
		if from.Endpoint != 0 {
			f.Direction, f.Endpoint = policytypes.Egress, from.Endpoint
		}
		p.notePath(&f)
		out.Ends = append(out.Ends, f)
	}
	p.pushedOut.Add(out.Count)
	return out
}

// UnknownEnds counts the connections that were pushed out, and those that found no room in a
// set while its table was crowded, so that they may be pushed out unnoticed.
func (p *Parser) UnknownEnds() (pushedOut, unwatched uint64) {
	return p.pushedOut.Load(), p.unwatched.Load()
}

// takeMissing removes the connections that the sweep has deleted. It also removes and returns
// those that were judged before a time and not found.
func (c *Connections) takeMissing(before time.Duration) (missing map[tuple]connection, unwatched uint64) {
	found, missing := newMarks(c.found), map[tuple]connection{}
	c.found = make([]uint64, 0, len(c.found))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.most = max(c.most, len(c.open))
	for key, k := range c.open {
		switch mark := *found.slot(c.mark(key)); {
		case mark&markLive != 0, mark == 0 && k.judged >= before:
			continue
		case mark == 0:
			missing[key] = k
		}
		delete(c.open, key)
	}
	if len(c.open) < c.most/4 { // a map never shrinks
		c.open, c.most = maps.Collect(maps.All(c.open)), 0
	}
	unwatched, c.unwatched = c.unwatched, 0
	return missing, unwatched
}

// keepsEntry reports whether an end gives no other reason for a missing entry. A local end
// without a verdict may have denied the connection, and a deleted pod's entries were purged.
func (p *Parser) keepsEntry(end flow.Peer, allowedBy policytypes.RuleID) bool {
	return end.Endpoint == 0 || allowedBy != 0 && p.ends.has(end.Addr, end.Endpoint)
}
