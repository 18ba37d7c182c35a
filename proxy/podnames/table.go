package podnames

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// Times are seconds of Config.Now.
const (
	defaultMinTTL = 300
	maxTTL        = 24 * 60 * 60
	keepExpired   = 24 * 60 * 60
	grace         = 10 // for which an entry keeps its identity while the next is being made
)

// Kernel is weir_podnames.
type Kernel interface {
	Get(podnamesmap.Key) (podnamesmap.Entry, bool)
	Put([]podnamesmap.Key, []podnamesmap.Entry) error
	Delete([]podnamesmap.Key) error
	Dump() (map[podnamesmap.Key]podnamesmap.Entry, error)
}

// Config holds the needs of a Table. Only Flows may block.
type Config struct {
	Kernel  Kernel
	Now     func() uint32                // seconds, on the clock of the map
	IfIndex func(endpoint uint16) uint32 // of the pod that has the id now
	// Flows visits the open flows from pods to named addresses.
	Flows func(visit func(endpoint uint16, to netip.Addr))
	// Want asks the agent to number a set of selectors. It returns false if the agent is away.
	Want      func([]types.NameMatch) bool
	WantTrust func() // asks the agent to judge the resolvers
	Count     func(wire.Problem)
	Hold      time.Duration // the longest wait of an answer for a number
}

// Table is safe for concurrent use, but calls of Sweep must not overlap.
type Table struct {
	config Config

	mu           sync.Mutex
	sets         sets
	minTTL       uint32
	keepsLatest  bool
	clients      map[clientID]*client
	resolvers    map[uint64]*resolver
	byServer     map[serverKey]*resolver // those that are not gone
	lastResolver uint64
	epoch        uint32 // counts the calls of Resolvers
	answers      uint32 // counts the calls of Learn and NoAddresses
	quota        quota
	tombstones   int
	dirty        []*entry          // for the next flush
	undeleted    []podnamesmap.Key // the kernel may still have them
	nextScan     uint32            // of Config.Flows
	unsaved      bool
	numbered     chan struct{} // closed and replaced by SetPolicy
}

type clientID struct {
	endpoint uint16
	ifindex  uint32
}

// client is a pod. One that was deleted stays while other pods can get copies of its records.
type client struct {
	wire.Client
	entries    map[netip.Addr]*entry
	tombstones []tombstone // oldest first; none has an entry
	used       [classes]int
	epoch      uint32 // in which it appeared
	fullAt     uint32 // when makeRoom last ran out of records
	deleted    bool

	nextKeep     uint32              // when keepLatest is due
	emptyAnswers map[question]uint64 // the order of each, since keepLatest has run
}

func (c *client) key(addr netip.Addr) podnamesmap.Key {
	return podnamesmap.NewKey(c.Endpoint, c.IfIndex, addr)
}

func (c *client) selectsAny(selectors []types.NameMatch) bool {
	return slices.ContainsFunc(selectors, func(s types.NameMatch) bool { return contains(c.Selectors, s) })
}

func contains[T cmp.Ordered](sorted []T, v T) bool {
	_, found := slices.BinarySearch(sorted, v)
	return found
}

// client finds or adds a pod.
func (t *Table) client(endpoint uint16, ifindex uint32) *client {
	id := clientID{endpoint, ifindex}
	if t.clients[id] == nil {
		t.clients[id] = &client{
			Client:  wire.Client{Endpoint: endpoint, IfIndex: ifindex},
			entries: map[netip.Addr]*entry{},
			epoch:   t.epoch,

			emptyAnswers: map[question]uint64{},
		}
	}
	return t.clients[id]
}

func (t *Table) entries() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, c := range t.clients {
			for _, e := range c.entries {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// SetPolicy replaces the selectors and their numbers. When it returns, the kernel has the
// remembered addresses of new selectors.
func (t *Table) SetPolicy(p wire.Policy) {
	t.mu.Lock()
	defer t.mu.Unlock()

	reselect, renumber := t.sets.replace(p.NameSets)
	minTTL := cmp.Or(uint32(max(0, p.DNS.MinTTL/time.Second)), defaultMinTTL)
	if minTTL != t.minTTL {
		t.minTTL = minTTL
		t.nextScan = 0
		renumber = true
	}
	if reselect || t.keepsLatest != p.DNS.KeepLatest {
		t.keepsLatest = p.DNS.KeepLatest
		for _, c := range t.clients {
			t.keepSoon(c)
		}
	}

	for e := range t.entries() {
		if reselect {
			t.reselect(e)
		}
		if renumber || e.waiting != 0 {
			t.touch(e)
		}
	}
	if reselect {
		t.shareAll()
	}

	t.flush()
	close(t.numbered)
	t.numbered = make(chan struct{})
}

// Selects reports whether a selector matches a canonical name.
func (t *Table) Selects(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sets.matching(&record{Names: []string{name}})) > 0
}

// Clean removes the records that have a matching name, with their addresses. It returns these
// addresses, once for each pod.
func (t *Table) Clean(match types.NameMatch) (addrs []netip.Addr, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	matches := func(r *record) bool { return r.matches(match) }
	for _, c := range t.clients {
		t.dropTombstones(c, func(s tombstone) bool { return match == types.AnyName || match.Matches(s.Name) })
		for _, e := range c.entries {
			if t.revoke(e, matches) {
				addrs = append(addrs, e.addr)
			}
		}
	}
	return addrs, t.write()
}
