package names

import (
	"cmp"
	"container/list"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/maps/namesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// Times are seconds of Config.Now.
const (
	defaultMinTTL = 300
	maxTTL        = 24 * 60 * 60
	grace         = 10 // for which an address keeps its identity while the next is being made
)

const (
	maxAddresses   = namesmap.MaxEntries
	maxPerSelector = maxAddresses / 4
	maxHeld        = 4096
)

// Kernel is weir_names.
type Kernel interface {
	Put(map[netip.Addr]namesmap.Entry) error
	Delete(...netip.Addr) error
	Dump() (map[netip.Addr]namesmap.Entry, error)
}

// Config holds the needs of a Table. The functions must not block.
type Config struct {
	Kernel Kernel
	Now    func() uint32 // seconds, on the clock of the map
	// Want asks the agent to number a set of selectors. It returns false if the agent is away.
	Want  func([]types.NameMatch) bool
	Count func(wire.Problem)
	// Hold limits the time for which an answer waits for a number.
	Hold time.Duration
}

// Table is safe for concurrent use.
type Table struct {
	config Config

	mu        sync.Mutex
	sets      sets
	minTTL    uint32
	addresses map[netip.Addr]*address
	counts    map[types.NameMatch]int // addresses by selector
	history   history
	inherited map[netip.Addr]namesmap.Entry // of the former proxy, until the first SetPolicy
	asked     map[string]bool               // results of Want since the last Sweep, by key
	held      list.List                     // of context.CancelFunc, which ends the hold of an answer; oldest first
	changed   chan struct{}                 // closed and replaced by SetPolicy
}

// New returns a table that takes over the entries of the kernel at the first SetPolicy.
// saved is the result of the former proxy's Records, or nil.
func New(config Config, saved []Record) (*Table, error) {
	inherited, err := config.Kernel.Dump()
	if err != nil {
		return nil, err
	}
	t := &Table{
		config: config, minTTL: defaultMinTTL, inherited: inherited, changed: make(chan struct{}),
		addresses: map[netip.Addr]*address{}, counts: map[types.NameMatch]int{}, asked: map[string]bool{},
	}
	for _, r := range saved {
		t.history.add(r)
	}
	return t, nil
}

// SetPolicy replaces the selectors and their numbers. When it returns, the kernel has the
// remembered addresses of new selectors. A minTTL of 0 means 5 minutes.
func (t *Table) SetPolicy(all []types.NameSet, minTTL time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, old := t.config.Now(), t.sets
	t.sets = newSets(all)
	maps.DeleteFunc(t.asked, func(key string, _ bool) bool { return t.sets.byKey[key].Selectors != nil })
	t.minTTL = cmp.Or(uint32(max(0, minTTL/time.Second)), defaultMinTTL)
	if added := t.sets.without(old.selectors); len(added.all) > 0 {
		for r := range t.history.live(now) {
			t.extend(r.Addr, added.matching(r.Name), r.Expires)
		}
	}
	t.inherit()
	lost := !t.sets.includes(old)
	t.sync(t.find(func(a *address) bool { return lost || a.due <= now }), now)
	close(t.changed)
	t.changed = make(chan struct{})
}

// inherit adds the entries that the former proxy wrote after it last saved its names.
func (t *Table) inherit() {
	for addr, entry := range t.inherited {
		a := cmp.Or(t.addresses[addr], newAddress())
		t.addresses[addr] = a
		a.entry, a.written = entry, t.sets.byIdentity[entry.Identity].Selectors
		saved := a.latest(a.written) >= entry.Expires
		for _, s := range a.written {
			if !saved || a.expires[s] == 0 {
				t.extend(addr, []types.NameMatch{s}, entry.Expires)
			}
		}
	}
	t.inherited = nil
}

// Selects reports whether a selector matches a canonical name.
func (t *Table) Selects(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sets.matching(name)) > 0
}

// Learn writes the addresses of an answer to the kernel. If one of them waits for a number
// from the agent, Learn returns a function that must be called and waits up to Config.Hold.
// If more than 4,096 answers wait, the oldest is released.
func (t *Table) Learn(answer wire.Answer) (hold func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.config.Now()
	expires := now + max(min(answer.TTL, maxTTL), t.minTTL) + 1 // now is rounded down
	t.history.addAnswer(answer, now, expires)
	var selectors []types.NameMatch
	for _, name := range answer.Names {
		selectors = append(selectors, t.sets.matching(name)...)
	}
	if len(selectors) == 0 || t.covers(answer.Addrs, selectors, expires) {
		return nil
	}
	for _, addr := range answer.Addrs {
		t.extend(addr, selectors, expires)
	}
	asked := t.sync(answer.Addrs, now)
	if t.usable(answer.Addrs, selectors) {
		return nil
	}
	if !asked {
		t.config.Count(wire.NamesLate)
		return nil
	}
	if t.held.Len() >= maxHeld {
		t.held.Remove(t.held.Front()).(context.CancelFunc)()
	}
	ctx, release := context.WithTimeout(context.Background(), t.config.Hold)
	place := t.held.PushBack(release)
	return func() {
		defer release()
		t.wait(ctx, place, answer.Addrs, selectors)
	}
}

// covers reports whether an earlier answer has done all the work of this one.
func (t *Table) covers(addrs []netip.Addr, selectors []types.NameMatch, expires uint32) bool {
	for _, addr := range addrs {
		for _, s := range selectors {
			if a := t.addresses[addr]; a == nil || a.expires[s] < expires || a.entry.Expires < expires || !slices.Contains(a.written, s) {
				return false
			}
		}
	}
	return true
}

// usable reports whether the kernel has the selectors for the addresses, except for those
// that a limit kept out.
func (t *Table) usable(addrs []netip.Addr, selectors []types.NameMatch) bool {
	for _, addr := range addrs {
		for _, s := range selectors {
			if a := t.addresses[addr]; a != nil && a.expires[s] != 0 && !slices.Contains(a.written, s) {
				return false
			}
		}
	}
	return true
}

func (t *Table) wait(ctx context.Context, place *list.Element, addrs []netip.Addr, selectors []types.NameMatch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for late := false; !late && !t.usable(addrs, selectors); {
		changed := t.changed
		t.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			late = true
			t.config.Count(wire.NamesLate)
		}
		t.mu.Lock()
	}
	t.held.Remove(place)
}

// Sweep removes expired selectors and addresses, and repeats failed writes and unanswered
// requests. Call it every second. It returns the number of addresses.
func (t *Table) Sweep() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.config.Now()
	clear(t.asked)
	t.sync(t.find(func(a *address) bool { return a.due <= now }), now)
	return len(t.addresses)
}

func (t *Table) find(wanted func(*address) bool) (addrs []netip.Addr) {
	for addr, a := range t.addresses {
		if wanted(a) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
