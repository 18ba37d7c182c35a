package yamltext

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each case has the item that goes between « and ».
var removals = map[string]struct {
	marked string
	index  int
}{
	"with its comments": {"spec:\n  egress:\n    - a: 1\n      # of a\n«    # why\n    - b: 2 # too\n      c: 3\n»\n    # next\n    - d\n", 1},
	"the only item":     {"spec:\n  egress:\n«  - a:\n    - 1\n»  other: 1\n", 0},
	"CRLF":              {"spec:\r\n  egress:\r\n«  - a\r\n»  - b\r\n", 0},
	"first in flow":     {"{ü: 1, spec: {egress: [«{a: [1, 2], b: 3}, »c]}}", 0},
	"last in flow":      {"spec: {egress: [a«, {b: [1], c: \"]\"}» ], d: [1]}\n", 1},
	"alone in flow":     {"spec:\n  egress: [«a»] # none\n", 0},
	"JSON":              {"{\"spec\": {\"egress\": [\n  {\"a\": 1}«,\n  {\"b\": 2}»\n]}}\n", 1},
}

func TestARemovalKeepsEveryOtherByte(t *testing.T) {
	for name, c := range removals {
		after, before := beforeAndAfter(c.marked)
		edited, err := Remove([]byte(before), 0, path, c.index)
		require.NoError(t, err, name)
		require.Equal(t, string(after), string(edited), name)
	}
}

func TestANullBecomesAnEmptyList(t *testing.T) {
	for before, after := range map[string]string{
		"spec:\n  egress: # none\n  other: 1\n": "spec:\n  egress: [] # none\n  other: 1\n",
		"spec:\r\n  egress:\r\n":                "spec:\r\n  egress: []\r\n",
		"spec: {egress: [a]}":                   "spec: {egress: [a]}",
	} {
		edited, err := EmptyList([]byte(before), 0, path)
		require.NoError(t, err, before)
		require.Equal(t, after, string(edited))
	}
}

func TestAPathLeadsThroughLists(t *testing.T) {
	edited, err := Remove([]byte("egress:\n- to: [a]\n- to: [b, c]\n"), 0, []string{"egress", "1", "to"}, 0)
	require.NoError(t, err)
	require.Equal(t, "egress:\n- to: [a]\n- to: [c]\n", string(edited))
}

func TestAnItemThatOthersShareStays(t *testing.T) {
	for _, text := range []string{
		"spec:\n  egress: &rules [a]\nother: *rules\n",
		"spec:\n  egress:\n  - &rule a\nother: *rule\n",
		"spec:\n  egress: []\n",
	} {
		_, err := Remove([]byte(text), 0, path, 0)
		require.ErrorIs(t, err, ErrNoPlace, text)
	}
}

func FuzzRemove(f *testing.F) {
	for _, c := range removals {
		_, before := beforeAndAfter(c.marked)
		f.Add([]byte(before), uint8(c.index))
	}

	f.Fuzz(func(t *testing.T, text []byte, index uint8) {
		edited, err := Remove(text, 0, path, int(index))
		if err != nil {
			return
		}

		same := 0
		for same < len(edited) && text[same] == edited[same] {
			same++
		}
		require.Less(t, len(edited), len(text))
		require.True(t, bytes.HasSuffix(text, edited[same:]), "the edit is not one removal: %q", edited)
	})
}
