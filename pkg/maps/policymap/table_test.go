package policymap

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The table finds the same changes as a comparison of each line with all others, and accepts no
// lines that sortAndCheck refuses.
func TestATableAgreesWithPlainLists(t *testing.T) {
	spoil := []func(*Key, *Entry){
		func(k *Key, e *Entry) { e.Order++ },
		func(k *Key, e *Entry) { e.Rule++ },
		func(k *Key, e *Entry) { e.L7++ },
		func(k *Key, e *Entry) { e.Pass += 2 },
		func(k *Key, e *Entry) { e.Deny = false },
		func(k *Key, e *Entry) { e.Judged++ },
		func(k *Key, e *Entry) { k.Identity++ }, // may make a key occur twice
		func(k *Key, e *Entry) { k.Stage += 128 },
		func(k *Key, e *Entry) { k.PortBits++ },
		func(k *Key, e *Entry) { k.PortBits, e.Deny = k.PortBits+128, false },
		func(k *Key, e *Entry) { k.Direction, k.Stage = k.Stage<<1, 0 },
	}
	forms := []Key{{}, {Stage: 1}, {Protocol: 6}, {Protocol: 6, PortBits: 3}, {Direction: 1, Protocol: 6, Port: 80, PortBits: 16}}
	entries := []Entry{{Deny: true}, {Order: 1 << 63, Rule: 1<<32 - 1, L7: 1<<16 - 1}, {Deny: true, Pass: 127}}
	rapid.Check(t, func(t *rapid.T) {
		have, before, mem := newTable(nil), []Line(nil), new(scratch)
		for range 20 {
			var want []Line
			for _, n := range rapid.SliceOfDistinct(rapid.IntRange(0, 60), rapid.ID).Draw(t, "keys") {
				k := forms[n%len(forms)]
				k.Identity = uint32(n / len(forms))
				want = append(want, NewLine(k, entries[n%len(entries)]))
			}
			if len(want) > 0 && rapid.Bool().Draw(t, "spoilt") {
				k, e := want[0].Key(), want[0].Entry()
				rapid.SampledFrom(spoil).Draw(t, "how")(&k, &e)
				want[0] = NewLine(k, e)
			}
			valid := sortAndCheck(slices.Clone(want), mem) == nil
			adds, deletes := without(want, before), without(before, want)
			changes := slices.ContainsFunc(adds, func(l Line) bool { return slices.ContainsFunc(deletes, l.sameKey) })
			d, ok := have.deltaTo(want, mem)
			require.Equal(t, valid && !changes, ok)
			if valid {
				require.Equal(t, len(adds)+len(deletes) == 0, have.equal(want))
			}
			if !ok {
				continue
			}
			require.True(t, slices.Equal(adds, d.adds) && slices.Equal(deletes, d.deletes))
			have.apply(d)
			before = have.pick(have.filled(), have.count)
			require.ElementsMatch(t, want, before)
			require.True(t, have.equal(want))
		}
	})
}

// Small removals leave the other lines in the same cells; all of them must still be found.
func TestATableFindsItsLinesAfterEachRemoval(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var left []Line
		for _, id := range rapid.SliceOfNDistinct(rapid.Uint32(), 1, 100, rapid.ID).Draw(t, "identities") {
			left = append(left, NewLine(Key{Identity: id}, Entry{}), NewLine(Key{Identity: id, Protocol: 6}, Entry{}), NewLine(Key{Identity: id, Protocol: 6, PortBits: 1}, Entry{}))
		}
		for have := newTable(left); len(left) > 0; left = left[1:] {
			have.apply(delta{deletes: left[:1]})
			require.True(t, have.equal(left[1:]))
			require.True(t, have.cells[have.find(left[0])].empty())
			require.LessOrEqual(t, len(have.cells), 2*have.count+1)
		}
	})
}

// without returns the lines that are not among the others, sorted.
func without(lines, others []Line) []Line {
	left := slices.DeleteFunc(slices.Clone(lines), func(l Line) bool { return slices.Contains(others, l) })
	slices.SortFunc(left, compareKeys)
	return left
}

// A line that is shorter than any of Weir would look like a valid one after decoding.
func TestAnAdoptedSlotWithAStrangeLineIsReplaced(t *testing.T) {
	a := newFake()
	a.slots[1] = map[key]entry{{PrefixLen: 8, Identity: 7}: {}}
	s, err := newSlots(a, Limits{Slots: 8, Entries: 8, Spares: 1})
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.Adopt(1, "a"))
	slot, err := s.Update(1, "a", 1, []Line{NewLine(Key{Identity: 7}, Entry{})})
	require.NoError(t, err)
	require.NotEqual(t, uint32(1), slot)
}
