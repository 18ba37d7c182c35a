package cache

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// callTimeout bounds one call to policy or backend in the background.
const callTimeout = time.Minute

// entry is a label set, from its first user until its number is removed. Only one
// goroutine at a time moves it. To move it in, the entry gets a number, then the policy
// gets the number. To move it out, the number is removed from the policy, then it is
// freed.
type entry struct {
	array  labels.LabelArray
	refs   int                      // number of references, the only count of users
	id     identity.NumericIdentity // 0: none yet
	known  bool                     // all policy maps know the number
	moving chan struct{}            // closed when the move has ended; nil: nobody moves the entry
}

func (e *entry) set() labels.LabelArray { return e.array }

func (e *entry) wanted() bool { return e.refs > 0 }

// inUse returns the identity of an entry if it has a number and is still wanted.
func (e *entry) inUse() (*identity.Identity, bool) {
	if e == nil || e.id == 0 || !e.wanted() {
		return nil, false
	}
	i := identity.New(e.id, e.array)
	i.ReferenceCount = e.refs
	return i, true
}

// Result of one set of AcquireAll.
type Result struct {
	Identity *identity.Identity // nil after an error
	Err      error
}

// Acquire takes a reference on the identity of a label set. When it returns, the
// number is recorded and the policy maps of all endpoints know it. For a reserved set it
// returns the fixed number without a reference. Errors: ErrExhausted, a set that mixes
// reserved labels with others, a backend or a policy that does not answer, ctx; after an
// error no reference is held.
func (c *Cache) Acquire(ctx context.Context, a labels.LabelArray) (*identity.Identity, error) {
	r, err := c.AcquireAll(ctx, []labels.LabelArray{a})
	if err != nil {
		return nil, fmt.Errorf("identity of %s: %w", a, err)
	}
	return r[0].Identity, r[0].Err
}

// AcquireAll does the same as Acquire for many sets, with a single write and a single
// announcement to the policy. A set that can have no number has an error in its Result.
// If a set is repeated, it takes a reference each time. If err is not nil, the policy
// could not be told and no reference is held at all.
func (c *Cache) AcquireAll(ctx context.Context, sets []labels.LabelArray) ([]Result, error) {
	out, entries := make([]Result, len(sets)), make([]*entry, len(sets))
	c.mu.Lock()
	for i, a := range sets {
		if id, ok := identity.LookupReservedByLabels(a); ok {
			out[i].Identity = identity.New(id, a)
			continue
		}
		if entries[i] = c.bySet.get(a); entries[i] == nil {
			entries[i] = &entry{array: a}
			c.bySet.add(entries[i])
		}
		entries[i].refs++
	}
	c.mu.Unlock()
	failed, err := c.moveIn(ctx, entries)
	var unused []*entry
	c.mu.Lock()
	for i, e := range entries {
		if e == nil {
			continue
		}
		if err == nil && failed[e] == nil {
			out[i].Identity, _ = e.inUse()
			continue
		}
		e.refs--
		unused = append(unused, e)
		if err == nil {
			out[i].Err = fmt.Errorf("identity of %s: %w", e.array, failed[e])
		}
	}
	wait := c.moveOut(unused)
	c.mu.Unlock()
	if err != nil {
		_ = wait(ctx) // it continues in the background
		return nil, err
	}
	return out, nil
}

// moveIn returns when all entries have a number that the policy maps know. Entries that
// can have no number are in failed. If err is not nil, the policy could not be told.
func (c *Cache) moveIn(ctx context.Context, entries []*entry) (failed map[*entry]error, err error) {
	failed = map[*entry]error{}
	for {
		var mine []*entry
		var others <-chan struct{}
		done := make(chan struct{})
		c.mu.Lock()
		for _, e := range entries {
			switch {
			case e == nil || e.known || failed[e] != nil || e.moving == done:
			case e.moving != nil:
				others = e.moving
			default:
				e.moving = done
				mine = append(mine, e)
			}
		}
		c.mu.Unlock()
		if len(mine) > 0 {
			err = c.introduce(ctx, mine, failed)
			c.mu.Lock()
			for _, e := range mine {
				e.moving, e.known = nil, err == nil && failed[e] == nil
			}
			c.mu.Unlock()
			close(done)
		}
		if err != nil || others == nil {
			return failed, err
		}
		select {
		case <-others: // then look again: that move may have failed, or moved the entry out
		case <-ctx.Done():
			return failed, ctx.Err()
		case <-c.ctx.Done():
			return failed, c.ctx.Err()
		}
	}
}

// introduce gets numbers for entries and tells the policy.
func (c *Cache) introduce(ctx context.Context, entries []*entry, failed map[*entry]error) error {
	fresh, sets := make([]*entry, 0, len(entries)), make([]labels.LabelArray, 0, len(entries))
	for _, e := range entries {
		if e.id == 0 {
			fresh, sets = append(fresh, e), append(sets, e.array)
		}
	}
	var claims []claim
	if len(sets) > 0 {
		claims = c.backend.Claim(ctx, sets)
	}
	added := make(identity.IdentityMap, len(entries))
	c.mu.Lock()
	for i, e := range fresh {
		if claims[i].err != nil {
			failed[e] = claims[i].err
			continue
		}
		e.id = claims[i].id
		c.byID[e.id] = e
	}
	for _, e := range entries {
		if e.id != 0 {
			added[e.id] = e.array
		}
	}
	c.mu.Unlock()
	if len(added) == 0 || c.policy == nil {
		return nil
	}
	if err := c.policy.UpdateIdentities(ctx, added, nil); err != nil {
		return fmt.Errorf("announce %d identities to the policy: %w", len(added), err)
	}
	return nil
}

// Release releases references. A number without users is removed from the policy maps and
// then freed. This happens in the background, and failures are tried again. A caller that
// needs the result calls wait, which also returns an error for numbers that had no users.
func (c *Cache) Release(ids ...identity.NumericIdentity) (wait func(context.Context) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var entries []*entry
	var mistakes []error
	for _, id := range ids {
		e := c.byID[id]
		switch {
		case id.IsReserved():
		case e == nil || e.refs == 0:
			mistakes = append(mistakes, fmt.Errorf("release identity %s: it has no users", id))
		default:
			e.refs--
			entries = append(entries, e)
		}
	}
	gone := c.moveOut(entries)
	if len(mistakes) == 0 {
		return gone
	}
	err := errors.Join(mistakes...)
	c.log.Error("A reference to an identity was released more often than acquired", "error", err)
	return func(ctx context.Context) error { return errors.Join(err, gone(ctx)) }
}

// moveOut starts to remove the entries that nobody wants. c.mu is held.
func (c *Cache) moveOut(entries []*entry) (wait func(context.Context) error) {
	var mine []*entry
	done := make(chan struct{})
	for _, e := range entries {
		switch {
		case e.wanted() || e.moving != nil: // a goroutine that moves it out checks again at the end
		case e.id == 0:
			if c.bySet.get(e.array) == e { // otherwise the set has moved to another number
				c.bySet.remove(e.array)
			}
		default:
			e.moving, e.known = done, false
			mine = append(mine, e)
		}
	}
	if len(mine) == 0 {
		return func(context.Context) error { return nil }
	}
	c.leaves.Go(func() { c.withdraw(mine, done) })
	return func(ctx context.Context) error {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("wait until %d identities are removed from the policy: %w", len(mine), ctx.Err())
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
}

// withdraw removes the numbers of entries from the policy, and then frees them. A caller
// that asks for one of these sets in the meantime waits for the end and gets a new
// number.
func (c *Cache) withdraw(entries []*entry, done chan struct{}) {
	removed := identity.IdentityMap{}
	for _, e := range entries {
		removed[e.id] = e.array
	}
	told := c.policy == nil || c.insist(func(ctx context.Context) error { return c.policy.UpdateIdentities(ctx, nil, removed) })
	if !told || !c.insist(func(ctx context.Context) error { return c.backend.Free(ctx, removed.IDs()) }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if c.byID[e.id] == e { // otherwise the freed number has a new entry already
			delete(c.byID, e.id)
		}
		e.id, e.moving = 0, nil
	}
	c.moveOut(entries) // so that entries that nobody has asked for again are removed
	close(done)
}

// insist repeats a call until it succeeds. It reports false if the cache was closed.
func (c *Cache) insist(call func(context.Context) error) bool {
	for {
		ctx, cancel := context.WithTimeout(c.ctx, callTimeout)
		err := call(ctx)
		cancel()
		if err == nil {
			return true
		}
		c.log.Warn("Unused identities cannot be removed yet; trying again", "error", err, "after", c.retry)
		select {
		case <-time.After(c.retry):
		case <-c.ctx.Done():
			return false
		}
	}
}
