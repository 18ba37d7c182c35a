package xtables

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// encode returns an entry without conditions. Its last extension is the target.
func encode(f Family, extensions ...Extension) []byte {
	b := make([]byte, f.entrySize)
	for _, e := range extensions {
		binary.NativeEndian.PutUint16(b[f.offsetsOffset:], uint16(len(b)))
		header := make([]byte, extensionData)
		binary.NativeEndian.PutUint16(header, uint16(extensionData+len(e.Data)))
		copy(header[extensionName:], e.Name)
		b = slices.Concat(b, header, e.Data)
	}
	binary.NativeEndian.PutUint16(b[f.offsetsOffset+2:], uint16(len(b)))
	return b
}

func verdict(value int32) Extension {
	return Extension{Data: binary.NativeEndian.AppendUint32(nil, uint32(value))}
}

// sample has a chain FORWARD that drops, with a jump to the empty chain U.
func sample(f Family) (info, block []byte) {
	const forwardHook = 2
	info = make([]byte, infoSize)
	binary.NativeEndian.PutUint32(info[infoHooks:], 1<<forwardHook)

	untilU := func(offset int) []byte {
		jump := encode(f, Extension{"comment", []byte("c")}, verdict(int32(offset)))
		return slices.Concat(jump, encode(f, verdict(-1)), encode(f, Extension{headTarget, []byte("U")}))
	}
	return info, slices.Concat(untilU(len(untilU(0))), encode(f, verdict(-5)), encode(f, Extension{headTarget, []byte(headTarget)}))
}

func TestEntriesAreDividedIntoChains(t *testing.T) {
	for _, f := range Families {
		chains, err := f.parse(sample(f))
		require.NoError(t, err)
		require.Equal(t, map[string]Chain{
			"FORWARD": {Rules: []Rule{{Matches: []Extension{{"comment", []byte("c")}}, Chain: "U"}}, Policy: Drop},
			"U":       {Rules: []Rule{}, Policy: Return},
		}, chains)
	}
}

func FuzzAnyTableIsReadOrRefused(f *testing.F) {
	for _, family := range Families {
		info, block := sample(family)
		f.Add(info, block)
	}

	f.Fuzz(func(t *testing.T, info, block []byte) {
		for _, family := range Families {
			chains, err := family.parse(info, block)
			if err != nil || len(block) == 0 {
				continue
			}

			entries := 0
			for _, c := range chains {
				entries += len(c.Rules) + 1
			}
			require.LessOrEqual(t, entries*family.entrySize, len(block))

			_, err = family.parse(info, block[:len(block)-1])
			require.ErrorIs(t, err, errDamaged)
		}
	})
}
