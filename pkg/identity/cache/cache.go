package cache

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// FileName is the checkpoint's name inside Config.Dir.
const FileName = "identities.json"

// DefaultRest is how long a released number stays unused.
const DefaultRest = 10 * time.Second

// ErrExhausted says that a scope has no free number. The error around it names
// the range.
var ErrExhausted = errors.New("no identity number left")

// policy is policy/repository and the endpoints behind it.
type policy interface {
	// UpdateIdentities returns when the policy maps of all endpoints have the added
	// identities and no longer have the removed ones.
	UpdateIdentities(ctx context.Context, added, removed identity.IdentityMap) error
}

// backend gives numbers to label sets. Each call may be repeated.
type backend interface {
	// Claim returns the number of each set. The set keeps the number until Free, even if
	// the agent is killed.
	Claim(ctx context.Context, sets []labels.LabelArray) []claim
	// Free releases numbers that nobody on this node uses.
	Free(ctx context.Context, ids []identity.NumericIdentity) error
}

// claim is the answer of a backend for one set.
type claim struct {
	id  identity.NumericIdentity // 0 after an error
	err error
}

// Config of a Cache. The zero value of every field works.
type Config struct {
	Logger *slog.Logger
	Policy policy // told of a new number before anybody uses it, and of a removed one after its last user; may be nil
	Dir    string // of the checkpoint, on a disk that survives a reboot; empty: numbers do not survive a restart
	Spare  string // path of the checkpoint while Dir cannot be written; it need not survive a reboot
	Former string // path of the checkpoint of older versions, used if there is none in Dir
	// Busy lists the numbers found in kernel maps at the start. Such a number is given
	// only to the label set that the checkpoint or Known has for it.
	Busy []identity.NumericIdentity
	// Known holds numbers with their label sets from other sources: records of endpoints
	// and prefixes in the kernel. A record wins if the checkpoint gives its number to other
	// labels; in all other differences the checkpoint wins.
	Known    identity.IdentityMap
	Min, Max identity.NumericIdentity // range of the global scope; 0: 256 and 65535
	LocalMin identity.NumericIdentity // range of the local scope; 0: the whole scope
	LocalMax identity.NumericIdentity
	Rest     time.Duration    // how long a released number stays unused; 0: DefaultRest, negative: no time
	Retry    time.Duration    // wait after a failed removal of a number; 0: 1 second
	Now      func() time.Time // nil: time.Now
}

// Cache owns the identities of the node. Its methods may be called from any
// goroutine.
type Cache struct {
	log     *slog.Logger
	policy  policy // nil: nobody is told
	backend backend
	numbers *numbers // numbers that this node remembers, with every backend
	retry   time.Duration

	ctx    context.Context // context of the background work
	stop   context.CancelFunc
	leaves sync.WaitGroup

	host atomic.Pointer[labels.LabelArray] // see SetHostLabels

	mu    sync.Mutex // guards all below
	bySet bySet[*entry]
	byID  map[identity.NumericIdentity]*entry
}

// New returns a cache that reserves the numbers of the checkpoint and of Config.Known for
// their label sets. A checkpoint that cannot be used is set aside.
func New(cfg Config) (*Cache, error) {
	if cfg.Rest == 0 {
		cfg.Rest = DefaultRest
	}
	if cfg.Retry == 0 {
		cfg.Retry = time.Second
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	n, err := newNumbers(cfg)
	if err != nil {
		return nil, err
	}
	c := &Cache{
		log: cfg.Logger, policy: cfg.Policy, backend: n, numbers: n, retry: cfg.Retry,
		byID: map[identity.NumericIdentity]*entry{},
	}
	c.ctx, c.stop = context.WithCancel(context.Background())
	n.dropContradicted(cfg.Known)
	for _, id := range slices.Sorted(maps.Keys(cfg.Known)) {
		if err := c.Hold(id, cfg.Known[id]); err != nil {
			c.log.Debug("A known identity contradicts the checkpoint and is ignored", "identity", uint32(id), "error", err)
		}
	}
	return c, nil
}

// Close ends the background work. Numbers whose removal is not finished stay until the
// next start. If the checkpoint has added lines, Close writes it as a whole, because older
// versions cannot read added lines.
func (c *Cache) Close() {
	c.stop()
	c.leaves.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := c.numbers.joinLines(ctx); err != nil {
		c.log.Warn("The checkpoint of identities still has added lines, which older versions cannot read; before going back to one, run: weir-agent convert", "error", err)
	}
}

// closeTimeout limits the last write of the checkpoint.
const closeTimeout = 3 * time.Second

// Hold reserves a number for a label set, like the numbers of the checkpoint. It fails if
// the number already has another set, or the set another number.
func (c *Cache) Hold(id identity.NumericIdentity, a labels.LabelArray) error {
	return c.numbers.keep(id, a)
}

// Held returns the labels of a number in use, held or reserved; nil: it is not known.
func (c *Cache) Held(id identity.NumericIdentity) labels.LabelArray {
	if a, ok := c.labelsOfReserved(id); ok {
		return a
	}
	return c.numbers.labelsOf(id)
}

// ReleaseRestored releases the reserved numbers that nobody has acquired since the
// restart, and returns their count. Call it when all endpoints and prefixes from before
// the restart are either restored or known to be gone.
func (c *Cache) ReleaseRestored() int { return c.numbers.forgetUnclaimed() }

// LabelsOf returns the labels of a number; nil: it is not in use.
func (c *Cache) LabelsOf(id identity.NumericIdentity) labels.LabelArray {
	if known, ok := c.LookupByID(id); ok {
		return known.LabelArray
	}
	return nil
}

// LookupByID returns the identity of a number in use, or of a reserved one.
func (c *Cache) LookupByID(id identity.NumericIdentity) (*identity.Identity, bool) {
	if a, ok := c.labelsOfReserved(id); ok {
		return identity.New(id, a), true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id].inUse()
}

// LookupByLabels returns the identity of a set in use, or of a reserved one. It
// takes no reference.
func (c *Cache) LookupByLabels(a labels.LabelArray) (*identity.Identity, bool) {
	if id, ok := identity.LookupReservedByLabels(a); ok {
		return identity.New(id, a), true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bySet.get(a).inUse()
}

// List returns every identity in use and the reserved ones, in no order.
func (c *Cache) List() []*identity.Identity {
	var out []*identity.Identity
	for id := range identity.ReservedIdentities() {
		a, _ := c.labelsOfReserved(id)
		out = append(out, identity.New(id, a))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.byID {
		if i, ok := e.inUse(); ok {
			out = append(out, i)
		}
	}
	return out
}

// Count is how many numbers are in use, without the reserved ones.
func (c *Cache) Count() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.byID {
		if e.id != 0 && e.wanted() {
			n++
		}
	}
	return n
}

// Snapshot returns the labels of every number in use and of the reserved ones.
func (c *Cache) Snapshot() identity.IdentityMap {
	m := identity.IdentityMap{}
	for _, i := range c.List() {
		m[i.ID] = i.LabelArray
	}
	return m
}
