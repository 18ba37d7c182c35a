package policymap

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The table finds the same changes as a comparison of sorted lists, and accepts no lines that
// encodeAll refuses.
func TestATableAgreesWithSortedLists(t *testing.T) {
	spoil := []func(*Line){
		func(l *Line) { l.Entry.Order++ },
		func(l *Line) { l.Entry.Rule++ },
		func(l *Line) { l.Entry.L7++ },
		func(l *Line) { l.Entry.Pass += 2 },
		func(l *Line) { l.Entry.Deny = false },
		func(l *Line) { l.Entry.Judged++ },
		func(l *Line) { l.Key.Identity++ }, // may make a key occur twice
		func(l *Line) { l.Key.Stage += 128 },
		func(l *Line) { l.Key.PortBits++ },
		func(l *Line) { l.Key.PortBits, l.Entry.Deny = l.Key.PortBits+128, false },
		func(l *Line) { l.Key.Direction, l.Key.Stage = l.Key.Stage<<1, 0 },
	}
	forms := []Key{{}, {Stage: 1}, {Protocol: 6}, {Protocol: 6, PortBits: 3}, {Direction: 1, Protocol: 6, Port: 80, PortBits: 16}}
	entries := []Entry{{Deny: true}, {Order: 1 << 63, Rule: 1<<32 - 1, L7: 1<<16 - 1}, {Deny: true, Pass: 127}}
	rapid.Check(t, func(t *rapid.T) {
		have, before := newTable(nil), []record(nil)
		for range 20 {
			var want []Line
			for _, n := range rapid.SliceOfDistinct(rapid.IntRange(0, 60), rapid.ID).Draw(t, "keys") {
				k := forms[n%len(forms)]
				k.Identity = uint32(n / len(forms))
				want = append(want, Line{k, entries[n%len(entries)]})
			}
			if len(want) > 0 && rapid.Bool().Draw(t, "spoilt") {
				rapid.SampledFrom(spoil).Draw(t, "how")(&want[0])
			}
			records, err := encodeAll(want)
			expected := difference(before, records)
			d, ok := have.deltaTo(want)
			require.Equal(t, err == nil && expected.changes == 0, ok)
			require.Equal(t, expected.empty(), have.equal(records))
			if !ok {
				continue
			}
			require.True(t, slices.Equal(expected.adds, d.adds) && slices.Equal(expected.deletes, sorted(d.deletes)))
			have.apply(d)
			before, err = encodeAll(have.lines())
			require.NoError(t, err)
			require.Equal(t, records, before)
			require.True(t, have.equal(records))
		}
	})
}

// A line that is shorter than any of Weir would look like a valid one after decoding.
func TestAnAdoptedSlotWithAStrangeLineIsReplaced(t *testing.T) {
	a := newFake()
	a.slots[1] = map[key]entry{{PrefixLen: 8, Identity: 7}: {}}
	s, err := newSlots(a, Limits{Slots: 8, Entries: 8, Spares: 1})
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.Adopt(1, "a"))
	slot, err := s.Update(1, "a", 1, []Line{{Key: Key{Identity: 7}}})
	require.NoError(t, err)
	require.NotEqual(t, uint32(1), slot)
}
