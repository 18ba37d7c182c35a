package cache

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// numbers gives out the numbers of its ranges or of a shared store, and stores them in the
// checkpoint.
type numbers struct {
	log  *slog.Logger
	file *checkpoint // nil: no state directory
	rest time.Duration
	now  func() time.Time

	mu         sync.Mutex // guards all below
	byID       map[identity.NumericIdentity]*number
	bySet      bySet[*number]
	spaces     map[identity.Scope]*space
	busy       map[identity.NumericIdentity]bool
	resting    resting
	generation uint64    // grows with every new number
	fresh      []*number // not yet in the checkpoint

	shared  shared                              // nil: there is no shared store
	lastSet map[identity.NumericIdentity]uint64 // with a store: the hash of the set that a shared number had last
}

// number is a number with its label set.
type number struct {
	array      labels.LabelArray
	id         identity.NumericIdentity
	claimed    bool   // false: only reserved, until somebody claims it
	generation uint64 // generation in which it was made; it is on disk once the checkpoint has this generation
	extra      fields // of its record in the checkpoint, not known to this version
}

func (t *number) set() labels.LabelArray { return t.array }

func newNumbers(cfg Config) (*numbers, error) {
	n := &numbers{
		log: cfg.Logger, rest: cfg.Rest, now: cfg.Now,
		byID: map[identity.NumericIdentity]*number{},
		busy: map[identity.NumericIdentity]bool{}, spaces: newSpaces(cfg),
	}
	for _, id := range cfg.Busy {
		n.busy[id] = true
	}
	if cfg.Dir == "" {
		return n, nil
	}
	if err := atomicfile.DirSync(cfg.Dir, 0o750); err != nil {
		return nil, fmt.Errorf("directory of the identities' checkpoint: %w", err)
	}
	n.file = newCheckpoint(filepath.Join(cfg.Dir, FileName), n.log)
	n.file.spare = cfg.Spare
	n.restore(cfg.Former)
	return n, nil
}

// Claim returns the numbers once they are on disk, with one write for all sets. A
// set that has its number from before the restart waits for no write.
func (n *numbers) Claim(ctx context.Context, sets []labels.LabelArray) []claim {
	out, taken := make([]claim, len(sets)), make([]*number, len(sets))
	var newest uint64
	n.mu.Lock()
	before := n.generation
	for i, a := range sets {
		if taken[i], out[i].err = n.take(a); out[i].err == nil {
			out[i].id, newest = taken[i].id, max(newest, taken[i].generation)
		}
	}
	n.mu.Unlock()
	err := n.sync(ctx, newest, false)
	if err == nil {
		return out
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, t := range taken {
		if t != nil && t.generation > before {
			n.forget(t)
			out[i] = claim{err: fmt.Errorf("record it: %w", err)}
		}
	}
	return out
}

// take finds or makes the number of a set. n.mu is held.
func (n *numbers) take(a labels.LabelArray) (*number, error) {
	t := n.bySet.get(a)
	if t == nil {
		scope, err := scopeOf(a)
		if err != nil {
			return nil, err
		}
		id := n.sharedNumber(a)
		if id == 0 {
			if id, err = n.pick(scope); err != nil {
				return nil, err
			}
		}
		n.generation++
		t = &number{id: id, array: a, generation: n.generation}
		n.byID[id] = t
		n.bySet.add(t)
		if n.file != nil {
			n.fresh = append(n.fresh, t)
		}
	}
	t.claimed = true
	return t, nil
}

// pick finds a free number in the range of a scope. n.mu is held.
func (n *numbers) pick(scope identity.Scope) (identity.NumericIdentity, error) {
	now := n.now()
	id, ok := n.spaces[scope].pick(func(id identity.NumericIdentity) bool {
		return n.byID[id] != nil || n.busy[id] || n.resting.has(id, now)
	})
	if !ok {
		return 0, n.spaces[scope].exhausted()
	}
	return id, nil
}

// scopeOf refuses sets that combine a reserved label with labels that anybody may write.
func scopeOf(a labels.LabelArray) (identity.Scope, error) {
	scope := identity.ScopeForLabels(a)
	if len(a) == 0 {
		return 0, fmt.Errorf("the set of labels is empty")
	}
	for _, l := range a {
		if scope == identity.ScopeGlobal && l.Source == labels.SourceReserved {
			return 0, fmt.Errorf("label %s cannot be combined with ordinary labels", l)
		}
	}
	return scope, nil
}

// Free frees the numbers; they stay unused for the time Rest. The checkpoint leaves them
// out the next time it is written as a whole.
func (n *numbers) Free(_ context.Context, ids []identity.NumericIdentity) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range ids {
		if t := n.byID[id]; t != nil {
			n.forget(t)
		}
	}
	return nil
}

// forget drops a number. n.mu is held.
func (n *numbers) forget(t *number) {
	delete(n.byID, t.id)
	if n.bySet.get(t.array) == t { // otherwise the set has moved to another number
		n.bySet.remove(t.array)
	}
	if n.shared != nil && t.id <= identity.MaxNumericIdentity {
		n.lastSet[t.id] = hashOf(t.array)
	}
	if n.rest > 0 {
		n.resting.add(t.id, n.now(), n.rest)
	}
}

// keep reserves a number for its label set, like the numbers of the checkpoint.
func (n *numbers) keep(id identity.NumericIdentity, a labels.LabelArray) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t := n.byID[id]; t != nil && t.array.Equal(a) {
		return nil
	}
	err := n.hold(record{ID: id, Labels: a.Key()})
	if err == nil && n.file != nil {
		n.fresh = append(n.fresh, n.byID[id])
	}
	return err
}

// forgetUnclaimed drops the numbers that are only reserved.
func (n *numbers) forgetUnclaimed() (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range n.byID {
		if !t.claimed {
			n.forget(t)
			count++
		}
	}
	return count
}

// labelsOf returns the labels of a number that is claimed or reserved, else nil.
func (n *numbers) labelsOf(id identity.NumericIdentity) labels.LabelArray {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t := n.byID[id]; t != nil {
		return t.array
	}
	return nil
}

// syncAll writes the whole checkpoint, without the removed numbers.
func (n *numbers) syncAll(ctx context.Context) error {
	n.mu.Lock()
	n.generation++
	want := n.generation
	n.mu.Unlock()
	return n.sync(ctx, want, true)
}

// joinLines writes the checkpoint as a whole if it has added lines or if new numbers are
// missing in it.
func (n *numbers) joinLines(ctx context.Context) error {
	if n.file == nil {
		return nil
	}
	select {
	case <-n.file.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	added := n.file.added
	n.file.turn <- struct{}{}
	n.mu.Lock()
	fresh := len(n.fresh)
	n.mu.Unlock()
	if added <= 0 && fresh == 0 && !n.file.hasSpare() {
		return nil
	}
	return n.syncAll(ctx)
}

// WriteWhole writes the checkpoint in a directory as a whole if it has added lines, which
// older versions cannot read. No agent may use the directory meanwhile.
func WriteWhole(dir string, log *slog.Logger) error {
	n, err := newNumbers(Config{Dir: dir, Logger: log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return n.joinLines(ctx)
}

// sync returns when the checkpoint on disk has every number up to a generation.
func (n *numbers) sync(ctx context.Context, generation uint64, whole bool) error {
	if n.file == nil || generation == 0 {
		return nil
	}
	return n.file.flush(ctx, generation, whole, n)
}
