package cache

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// The range of provisional numbers. With a shared store, a set gets one while it has no shared
// number, or while that number still has another meaning on this node. The latter takes about 10 seconds.
// A set that only nodes with another store use keeps a provisional number until one of them changes its store.
const (
	minProvisional identity.NumericIdentity = 0xff0000
	maxProvisional identity.NumericIdentity = 0xffffff
)

// shared knows the numbers of a shared store. Its methods return at once and do not call the cache.
type shared interface {
	NumberOf(labels.LabelArray) identity.NumericIdentity // 0: none
	SetOf(identity.NumericIdentity) labels.LabelArray    // nil: none
}

// Share makes new sets of the global scope get their numbers from s. Call it before the first
// Acquire. Sets that have a number keep it until Prepare and Switch.
func (c *Cache) Share(s shared) {
	n := c.numbers
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shared, n.lastSet = s, map[identity.NumericIdentity]uint64{}
	n.spaces[identity.ScopeGlobal] = &space{scope: identity.ScopeGlobal, min: minProvisional, max: maxProvisional, next: minProvisional}
}

// NumberOf returns the number that a set has or that is reserved for it; 0: none.
func (c *Cache) NumberOf(a labels.LabelArray) identity.NumericIdentity {
	c.numbers.mu.Lock()
	defer c.numbers.mu.Unlock()
	if t := c.numbers.bySet.get(a); t != nil {
		return t.id
	}
	return 0
}

// NarrowBusy keeps of Config.Busy only the numbers that are still in the kernel without a known set.
func (c *Cache) NarrowBusy(inKernel []identity.NumericIdentity) {
	n := c.numbers
	n.mu.Lock()
	defer n.mu.Unlock()
	busy := map[identity.NumericIdentity]bool{}
	for _, id := range inKernel {
		if n.busy[id] && n.byID[id] == nil {
			busy[id] = true
		}
	}
	n.busy = busy
}

// Retain takes one more reference on a number in use, also on one that its set is leaving.
func (c *Cache) Retain(id identity.NumericIdentity) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[id]
	if e == nil || !e.wanted() || !e.known {
		return false
	}
	e.refs++
	return true
}

// sharedNumber returns the shared number of a set if the set may take it now, else 0. n.mu is held.
func (n *numbers) sharedNumber(a labels.LabelArray) identity.NumericIdentity {
	if n.shared == nil {
		return 0
	}
	id := n.shared.NumberOf(a)
	if n.byID[id] != nil || n.busy[id] || n.resting.has(id, n.now()) && n.lastSet[id] != hashOf(a) {
		return 0
	}
	return id
}

// Disagreement counts the numbers of this node that differ from those of the store.
func (c *Cache) Disagreement() (count int) {
	n := c.numbers
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range n.byID {
		if n.disagrees(t) {
			count++
		}
	}
	return count
}

// disagrees reports whether a number is not that of its set in the store. A provisional number
// agrees while the store has none. If two sets claim one number after a loss of data, the later one
// disagrees, and moves. n.mu is held.
func (n *numbers) disagrees(t *number) bool {
	if t.id.IsLocal() || n.shared.SetOf(t.id).Equal(t.array) { // the usual case, without the hash that NumberOf needs
		return false
	}
	want := n.shared.NumberOf(t.array)
	return want != t.id && (want != 0 || t.id < minProvisional || n.bySet.get(t.array) != t)
}

// Moves maps the numbers that sets leave to their new ones.
type Moves map[identity.NumericIdentity]identity.NumericIdentity

// Numbers returns the former and the new numbers.
func (m Moves) Numbers() []identity.NumericIdentity {
	return slices.AppendSeq(slices.Collect(maps.Keys(m)), maps.Values(m))
}

// Prepare gives a second number to each set in use that disagrees with the store: its shared
// number, or a provisional one if there is none or it is not free yet. When it returns, the policy
// maps know both. The caller releases Moves.Numbers after Switch, or instead of it. Only one
// goroutine may prepare and switch.
func (c *Cache) Prepare(ctx context.Context) (Moves, error) {
	moves := Moves{}
	var second []*entry
	c.mu.Lock()
	for id, e := range c.byID {
		if !e.wanted() || !e.known || c.bySet.get(e.array) != e {
			continue
		}
		if to := c.numbers.second(id); to != 0 {
			moves[id], second = to, append(second, &entry{array: e.array, refs: 1, id: to})
			e.refs++
		}
	}
	for _, e := range second {
		c.byID[e.id] = e
	}
	c.mu.Unlock()
	if _, err := c.moveIn(ctx, second); err != nil {
		c.Release(moves.Numbers()...)
		return nil, err
	}
	return moves, nil
}

// second reserves the number to which the set of a number should move; 0: it stays.
func (n *numbers) second(id identity.NumericIdentity) (to identity.NumericIdentity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.byID[id]
	if t == nil || !n.disagrees(t) {
		return 0
	}
	if to = n.sharedNumber(t.array); to == 0 && id < minProvisional {
		to, _ = n.pick(identity.ScopeGlobal)
	}
	if to != 0 {
		n.byID[to] = &number{id: to, array: t.array, claimed: true}
	}
	return to
}

// Switch makes Acquire return the new numbers of Prepare, once they are on disk. A former
// number stays until its users have released it.
func (c *Cache) Switch(ctx context.Context, moves Moves) error {
	if len(moves) == 0 {
		return nil
	}
	c.numbers.choose(maps.Values(moves))
	if err := c.numbers.syncAll(ctx); err != nil {
		c.numbers.choose(maps.Keys(moves))
		return fmt.Errorf("record the new identity numbers: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range moves {
		c.bySet.remove(c.byID[id].array)
		c.bySet.add(c.byID[id])
	}
	return nil
}

// choose makes each number the one of its set.
func (n *numbers) choose(ids iter.Seq[identity.NumericIdentity]) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range ids {
		n.bySet.remove(n.byID[id].array)
		n.bySet.add(n.byID[id])
	}
}

// Former returns the numbers that still have users although their sets have moved, each with
// the present number of its set; 0: it has none.
func (c *Cache) Former() Moves {
	c.mu.Lock()
	defer c.mu.Unlock()
	moves := Moves{}
	for id, e := range c.byID {
		if now := c.bySet.get(e.array); now != e && e.wanted() {
			moves[id] = cmp.Or(now, &entry{}).id
		}
	}
	return moves
}
