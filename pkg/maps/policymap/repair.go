package policymap

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Repair compares every policy in the kernel with the policy that was written, and
// reverts the differences: lines that somebody else removed, added or changed. It returns
// the number of such lines. A slot whose map was removed or replaced gets a new one. A policy
// whose contents are not known, because its last delta failed, is left to the next Update.
func (s *Slots) Repair() (mended int, err error) {
	var numbers []uint32
	_ = s.lock.Do(func() error {
		for n := range s.used {
			numbers = append(numbers, n)
		}
		return nil
	})
	slices.Sort(numbers)
	var errs []error
	for _, n := range numbers { // one at a time, so that no endpoint waits for all
		lines, err := s.repair(n)
		if err != nil {
			err = fmt.Errorf("mend policy slot %d: %w", n, err)
		}
		mended, errs = mended+lines, append(errs, err)
	}
	return mended, errors.Join(errs...)
}

func (s *Slots) repair(number uint32) (mended int, err error) {
	err = s.lock.Do(func() error {
		u := s.used[number]
		if s.closed || u == nil || !u.known {
			return nil
		}
		if mended, err = s.rewrite(u); !errors.Is(err, errReplaced) {
			return err
		}
		if _, err = s.outer.refresh([]uint32{number}); err == nil { // the empty map denies everything
			mended, err = s.rewrite(u)
		}
		return err
	})
	return mended, err
}

// rewrite writes the lines of a slot that differ. Locked.
func (s *Slots) rewrite(u *slot) (mended int, err error) {
	err = s.write(u.number, func(c contents) error {
		missing, surplus, err := u.compare(c)
		if err == nil {
			err = c.update(split(missing, new(scratch)))
		}
		if err == nil {
			err = c.delete(surplus)
		}
		if err == nil {
			mended = len(missing) + len(surplus)
		}
		return err
	})
	return mended, err
}

// compare returns the lines that a map lacks or has with another entry, and its keys that the
// table does not have. Both are in the order in which they may be written.
func (t *table) compare(c contents) (missing []Line, surplus []key, err error) {
	unmet, left := t.filled(), t.count
	foreign := map[key]uint64{} // with their urgency
	err = c.each(func(k key, e entry) {
		at := t.find(NewLine(decode(k, e)))
		switch sameKey, sameEntry := t.cells[at].matches(k, e); {
		case t.cells[at].empty() || !sameKey:
			foreign[k] = urgency(k.Direction>>1, e.Deny != 0, k.PrefixLen)
		case sameEntry && unmet[at]:
			unmet[at] = false
			left--
		}
	})
	missing = t.pick(unmet, left)
	sortForAdding(missing)
	return missing, slices.SortedFunc(maps.Keys(foreign), func(a, b key) int { return cmp.Compare(foreign[a], foreign[b]) }), err
}

// filled says for each cell whether it has a line.
func (t *table) filled() []bool {
	filled := make([]bool, len(t.cells))
	for i := range t.cells {
		filled[i] = !t.cells[i].empty()
	}
	return filled
}

// pick returns the n lines whose places are marked.
func (t *table) pick(marked []bool, n int) []Line {
	out := make([]Line, 0, n)
	for i := 0; len(out) < n; i++ {
		if marked[i] {
			out = append(out, t.cells[i])
		}
	}
	return out
}
