package ctmap

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Seconds for which an idle flow is kept (TIMEOUT_* of bpf/lib/flows.h).
const (
	timeoutSYN         = 60
	timeoutEstablished = 86400
	timeoutClosing     = 10
	timeoutAnswered    = 130
	timeoutOther       = 60
)

// DefaultUDPIdle is the time for which an answered flow other than TCP is kept, unless a setting gives another.
const DefaultUDPIdle = timeoutAnswered * time.Second

// Removed holds the flows that one GC or Purge has deleted.
type Removed struct {
	Flows []Flow
	More  uint64 // flows beyond the observer's limit
}

// Observer hears of deleted flows. All functions are required.
type Observer struct {
	Wanted  func(Flow) bool
	Limit   int                         // of the flows in one call of Removed
	Removed func(Removed)               // called after each GC or Purge that has deleted wanted flows
	Found   func(f *Flow, deleted bool) // gets every flow that a GC reads, and must not keep it
	Swept   func(Sweep)                 // called after each GC that has read the whole map
}

// Sweep describes a GC.
type Sweep struct {
	Began time.Time
	// Crowded says that the kernel may have pushed flows out since the last GC: this one or a
	// Purge found the map at least half full. Each CPU keeps some of the room for itself.
	Crowded bool
}

// Observe sets the observer. Call it before the first GC or Purge.
func (c *Map) Observe(o Observer) { c.observer = &o }

// collect is remove for a GC, which also tells the observer of the flows that stay.
func (c *Map) collect(expired func(*Flow) bool, gone func(Flow)) (deleted, left int, err error) {
	purged, err := c.purged()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	var last Flow // so that no flow needs an allocation
	deleted, left, err = c.remove(netip.Addr{}, func(f *Flow) bool {
		if purged(f) {
			return true
		}
		drop := expired(f)
		if c.observer != nil {
			c.observer.Found(f, drop)
		}
		return drop
	}, func(f Flow) {
		if last = f; !purged(&last) {
			gone(f)
		}
	})
	if err == nil && c.observer != nil {
		c.observer.Swept(Sweep{Began: began, Crowded: c.crowded.Swap(false)})
	}
	return deleted, left, err
}

// remove deletes flows of the present map, and tells the observer. of is valid if drop wants only
// the flows of that address.
func (c *Map) remove(of netip.Addr, drop func(*Flow) bool, gone func(Flow)) (deleted, left int, err error) {
	var r Removed
	deleted, left, err = c.sweep(c.m, c.backups, of, drop, func(f Flow) {
		gone(f)
		switch {
		case c.observer == nil || !c.observer.Wanted(f):
		case len(r.Flows) < c.observer.Limit:
			r.Flows = append(r.Flows, f)
		default:
			r.More++
		}
	})
	if deleted+left >= int(c.m.MaxEntries()/2) {
		c.crowded.Store(true)
	}
	if len(r.Flows) > 0 {
		c.observer.Removed(r)
	}
	return deleted, left, err
}

// Ending says how a flow that was deleted at now has ended: "closed", "reset", "expired" or
// "purged", and when its last packet passed. Times are seconds of bpf.FlowTime.
// udpIdle is the idle time of UDP on the node.
//
// An entry has one flag for FIN and RST, so a reset is inferred. A half-closed connection that
// expires looks like one that was reset after a day, and counts as reset.
func (f Flow) Ending(now uint32, udpIdle time.Duration) (how string, last uint32) {
	const leastToClose = 4 // packets: a SYN and a FIN of each end
	how, timeout := "expired", uint32(timeoutSYN)
	if f.Expires > now {
		how = "purged"
	}
	switch {
	case f.Protocol != unix.IPPROTO_TCP && f.SeenReply:
		timeout = uint32(udpIdle / time.Second)
	case f.Protocol != unix.IPPROTO_TCP:
		timeout = timeoutOther
	case f.InitiatorClosing && f.ResponderClosing && f.Packets >= leastToClose:
		how, timeout = "closed", timeoutClosing
	case (f.InitiatorClosing || f.ResponderClosing) && f.Expires <= now+timeoutClosing+1:
		how, timeout = "reset", timeoutClosing
	case f.Established:
		timeout = timeoutEstablished
	}
	return how, max(f.Opened, f.Expires-min(timeout, f.Expires))
}
