package yamltext

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAReplacementChangesOnlyTheLinesOfItsKey(t *testing.T) {
	value, err := Parse([]byte("new: 1"))
	require.NoError(t, err)

	for before, after := range map[string]string{
		"a:\n  # why\n  b:\n    old:\n      - 1\n  # next\n  c:   2\n": "a:\n  # why\n  b:\n    new: 1\n  # next\n  c:   2\n",
		"a:\r\n  b: {old: [1,\r\n    2]}\r\nc: 2\r\n":                  "a:\r\n  b:\r\n    new: 1\r\nc: 2\r\n",
		"a:\n  b: {}\n": "a:\n  b:\n    new: 1\n",
	} {
		edited, err := Replace([]byte(before), 0, []string{"a", "b"}, value[0])
		require.NoError(t, err, before)
		assert.Equal(t, after, string(edited))
	}

	for _, text := range []string{"a: {b: 1}\n", "a:\n  c: 1\n", "a:\n  b: &shared {}\n  c: *shared\n"} {
		_, err := Replace([]byte(text), 0, []string{"a", "b"}, value[0])
		assert.ErrorIs(t, err, ErrNoPlace, text)
	}
}
