package ipcache

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
)

// kernelMap is ipcachemap.Map. A call that fails may have done a part of its work.
type kernelMap interface {
	Room() int
	Write(prefixes []netip.Prefix, entries []ipcachemap.Entry) error // in this order
	Delete(prefixes ...netip.Prefix) error                           // in this order
	Dump() (map[netip.Prefix]ipcachemap.Entry, error)
	Each(func(netip.Prefix, ipcachemap.Entry)) error
}

// identities is identity/cache.
type identities interface {
	// AcquireAll takes references, and returns when all policy maps know the numbers.
	// After an error no reference is held.
	AcquireAll(ctx context.Context, sets []labels.LabelArray) (rs []cache.Result, err error)
	// Release releases references. Unused numbers are removed in the background; wait
	// returns when that is done.
	Release(ids ...identity.NumericIdentity) (wait func(context.Context) error)
	// Held returns the labels of a number, also of one that is only reserved; nil: not known.
	Held(id identity.NumericIdentity) labels.LabelArray
	LookupByID(id identity.NumericIdentity) (*identity.Identity, bool)
	// Retain takes a reference on a number in use; false: it is not.
	Retain(id identity.NumericIdentity) bool
}

// Observer is called when the entry of an address with metadata has changed. The worker
// calls it after it has written the kernel's entry, and before the former identity of the
// address is removed from the policy maps.
type Observer func(addr netip.Addr, id, prefixIdentity identity.NumericIdentity)

// Config of an IPCache. Logger, Identities and Kernel are required.
type Config struct {
	Logger     *slog.Logger
	Identities identities
	Kernel     kernelMap
	// PodPrefixes are the node's address pools. Prefix identities of policy
	// blocks that overlap them exist before a pod needs them, so that
	// PrefixIdentity answers for the first packet of a new pod.
	PodPrefixes []netip.Prefix
	Timeout     time.Duration // of one call to Identities; 0: 1 minute
	RetryMin    time.Duration // wait after the first failure, doubled up to RetryMax; 0: 100 ms
	RetryMax    time.Duration // 0: 10 s
}

// IPCache resolves addresses. Its methods may be called from any goroutine.
type IPCache struct {
	cfg Config

	onAddress Observer
	onChange  func()
	onDrift   func(entries int)

	wake   chan struct{} // holds one token while there may be work
	stop   context.CancelFunc
	worker sync.WaitGroup

	mu       sync.Mutex                // guards all fields below; never held during a call to another package
	owners   trie[*owner]              // the winner of each prefix with metadata
	losers   map[netip.Prefix][]*owner // the other owners; most prefixes have none
	prefixes trie[bool]                // P; true: used by a block that matches pods
	pods     trie[struct{}]            // the prefixes of P whose value is true
	removed  tombs                     // owners that were removed
	sequence uint64                    // of upserts
	dirty    map[netip.Prefix]struct{}
	late     map[netip.Prefix]error    // closed prefixes that could get no number; tried again later
	waiting  trie[error]               // prefixes that the kernel refused, or (nil) that must wait for a refused one
	changes  uint64                    // requests so far
	done     uint64                    // requests that are in the kernel or have a recorded failure
	advanced chan struct{}             // closed when done moves
	leftover map[netip.Prefix]struct{} // kernel entries from before the start that no source has requested
	sealed   map[netip.Prefix]struct{} // those of them that were closed

	leaders  map[netip.Prefix]netip.Prefix // of the prefixes of P that share an identity
	frozen   map[netip.Prefix]struct{}     // restored entries that keep their former identity until Thaw
	lastMove uint64                        // the last request that changed a leader

	realized trie[*realized] // results of the worker
	room     int             // places in the kernel's map
	wanted   int             // prefixes that need a place, without everythings
	placed   int             // prefixes in the kernel, without everythings
	left     int             // prefixes that need a place but have none
	unsure   bool            // the content of the kernel's map is not known, after a failure
	doubted  bool            // somebody else may have changed the map, see Check
	problem  error           // of the last round
}

// info is one owner's metadata.
type info struct {
	source   Source
	metadata Metadata
	sequence uint64
}

// owner is immutable.
type owner struct {
	resource string
	info
}

// New returns a cache that does nothing until Start.
func New(cfg Config) *IPCache {
	if cfg.Timeout == 0 {
		cfg.Timeout = time.Minute
	}
	if cfg.RetryMin == 0 {
		cfg.RetryMin = 100 * time.Millisecond
	}
	if cfg.RetryMax == 0 {
		cfg.RetryMax = 10 * time.Second
	}
	return &IPCache{
		onAddress: func(netip.Addr, identity.NumericIdentity, identity.NumericIdentity) {}, onChange: func() {}, onDrift: func(int) {},
		cfg: cfg, wake: make(chan struct{}, 1), advanced: make(chan struct{}),
		losers: map[netip.Prefix][]*owner{}, dirty: map[netip.Prefix]struct{}{},
		late: map[netip.Prefix]error{}, leftover: map[netip.Prefix]struct{}{}, sealed: map[netip.Prefix]struct{}{},
	}
}

// Observe sets two functions: the observer of addresses, and changed, which makes open
// flows be judged again at their next packet. Call it before Start.
func (c *IPCache) Observe(address Observer, changed func()) {
	c.onAddress, c.onChange = address, changed
}

// UpsertMetadata sets the metadata of one owner (resource) for a prefix. It does not wait
// for the kernel; WaitSynced does. An invalid prefix is ignored.
func (c *IPCache) UpsertMetadata(prefix netip.Prefix, src Source, resource string, m Metadata) {
	prefix = labels.CanonicalPrefix(prefix)
	if !prefix.IsValid() {
		c.cfg.Logger.Warn("Metadata of an invalid prefix ignored", "resource", resource, "source", src.String())
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.ownersOf(prefix)
	i := ownerAt(all, resource)
	if i >= 0 && all[i].source == src && all[i].metadata.equal(m) {
		return
	}
	c.sequence++
	now := &owner{resource, info{src, m, c.sequence}}
	if i >= 0 {
		all[i] = now
	} else {
		all = append(all, now)
	}
	c.electOwner(prefix, all)
}

// RemoveMetadata removes the metadata of this owner for a prefix. It is no error if there
// is none.
func (c *IPCache) RemoveMetadata(prefix netip.Prefix, resource string) {
	prefix = labels.CanonicalPrefix(prefix)
	if !prefix.IsValid() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removed.add(tomb{prefix, resource})
	all := c.ownersOf(prefix)
	if i := ownerAt(all, resource); i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	c.electOwner(prefix, all)
}

// ownersOf returns a new list of all owners of a prefix. c.mu is held.
func (c *IPCache) ownersOf(p netip.Prefix) []*owner {
	all := slices.Clone(c.losers[p])
	if winner, ok := c.owners.get(p); ok {
		all = append(all, winner)
	}
	return all
}

// ownerAt returns the index of a resource in a list of owners, or -1.
func ownerAt(all []*owner, resource string) int {
	return slices.IndexFunc(all, func(o *owner) bool { return o.resource == resource })
}

// Publish sets an existing identity for an address, for a local endpoint.
func (c *IPCache) Publish(addr netip.Addr, resource string, id identity.NumericIdentity) {
	c.UpsertMetadata(hostPrefix(addr), SourceLocal, resource, Metadata{Identity: id})
}

// Withdraw undoes Publish for this owner.
func (c *IPCache) Withdraw(addr netip.Addr, resource string) {
	c.RemoveMetadata(hostPrefix(addr), resource)
}

func hostPrefix(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	return netip.PrefixFrom(a, a.BitLen())
}

// Renew looks up the numbers of prefixes again, after their label sets have got new ones.
func (c *IPCache) Renew(prefixes []netip.Prefix) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range prefixes {
		c.mark(p)
	}
}

// changePrefixes needs c.mu.
func (c *IPCache) changePrefixes(put map[netip.Prefix]bool, gone []netip.Prefix) {
	for _, p := range gone {
		p = labels.CanonicalPrefix(p)
		if pods, ok := c.prefixes.get(p); ok {
			c.prefixes.remove(p)
			c.prefixChanged(p, pods, false)
		}
	}
	for p, pods := range put {
		if p = labels.CanonicalPrefix(p); !p.IsValid() {
			continue
		}
		if old, ok := c.prefixes.get(p); !ok || old != pods {
			c.prefixes.put(p, pods)
			c.prefixChanged(p, old, pods)
		}
	}
}

// Lookup resolves an address as the kernel does. The result is world if there is no
// entry, and closed if the kernel has no room or number for the prefix.
func (c *IPCache) Lookup(addr netip.Addr) Entry {
	addr = addr.Unmap().WithZone("")
	if !addr.IsValid() {
		return Entry{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p, r, ok := c.realized.longestIf(hostPrefix(addr), func(_ netip.Prefix, r *realized) bool { return r.in })
	if !ok {
		return Entry{Identity: WorldOf(addr)}
	}
	return r.entry(p)
}

// PrefixIdentity returns the prefix identity of an address as a pod's address, even if no
// pod has it yet. 0: there is none, or it is not known yet (the Observer gets it later).
// Closed: there is no number for it.
func (c *IPCache) PrefixIdentity(addr netip.Addr) identity.NumericIdentity {
	addr = addr.Unmap().WithZone("")
	if !addr.IsValid() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := hostPrefix(addr)
	if r, ok := c.realized.get(p); ok && r.own {
		return identity.NumericIdentity(r.wish.PrefixIdentity)
	}
	if q, _, ok := c.pods.longest(p); ok {
		if r, ok := c.realized.get(q); ok {
			return r.pod
		}
	}
	return 0
}

// Dump returns all entries of the kernel, IPv4 first, in order of address.
func (c *IPCache) Dump() []Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]Entry, 0, c.realized.size)
	c.realized.all(func(p netip.Prefix, r *realized) {
		if r.in {
			out = append(out, r.entry(p))
		}
	})
	return out
}

// Placed is how many prefixes the kernel has, without 0.0.0.0/0 and ::/0.
func (c *IPCache) Placed() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.placed
}

// WaitSynced waits until every earlier request has a result: it is in the kernel, or it
// is closed because there is no room or no number, or the kernel has refused it. Problem
// reports the last two cases. WaitSynced fails when ctx ends; the error includes that of
// the last round.
func (c *IPCache) WaitSynced(ctx context.Context) error {
	c.mu.Lock()
	want := c.changes
	for c.done < want {
		advanced := c.advanced
		c.mu.Unlock()
		select {
		case <-ctx.Done():
			return waitError(ctx, c.Problem())
		case <-advanced:
		}
		c.mu.Lock()
	}
	c.mu.Unlock()
	return nil
}

// Synced reports whether all requests so far are in the kernel without exception.
func (c *IPCache) Synced() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done >= c.changes && c.problem == nil
}

// Problem returns the error of the last round, or an error that counts the prefixes
// without a number, without room, or refused by the kernel. It returns nil if there are
// none.
func (c *IPCache) Problem() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problem
}

// Refused returns an error if the kernel has refused entries, so that their addresses keep
// their former identities.
func (c *IPCache) Refused() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusedError()
}

// LookupByIdentity returns the kernel's entries that have an identity, or have it as their prefix
// identity. It walks all prefixes, because only people ask, and an index would cost memory for each.
func (c *IPCache) LookupByIdentity(id identity.NumericIdentity) (out []Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.realized.all(func(p netip.Prefix, r *realized) {
		if e := r.entry(p); r.in && id != 0 && (e.Identity == id || e.PrefixIdentity == id) {
			out = append(out, e)
		}
	})
	return out
}
