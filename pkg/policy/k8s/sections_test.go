package k8s

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyALineOfDashesAndACommentSeparatesSections(t *testing.T) {
	require.Equal(t, []Section{
		{},
		{Separator: []byte("---\n"), Text: []byte("a: |\n  ---\n---#b: 1\n")},
		{Separator: []byte("--- # next\r\n"), Text: []byte("c: 1\r\n")},
		{Separator: []byte("---\r\n")},
		{Separator: []byte("--- ")},
	}, Sections([]byte("---\na: |\n  ---\n---#b: 1\n--- # next\r\nc: 1\r\n---\r\n--- ")))
}

func TestHelmNeedsNoLineBreakAfterTheDashes(t *testing.T) {
	require.Equal(t, []string{"", "\na: 1", "b: 2"}, slices.Collect(HelmSections("---\na: 1\n---b: 2")))
}

func TestTheTextAtALineEndsWithItsDocument(t *testing.T) {
	text := []byte("a: 1\n---\nb: 2\nc: 3\n---\nd: 4")
	for line, want := range map[int]string{0: "", 1: "a: 1", 3: "b: 2\nc: 3", 6: "d: 4", 7: ""} {
		got, ok := TextAt(text, line)
		require.Equal(t, want, got, "line %d", line)
		require.Equal(t, want != "", ok, "line %d", line)
	}
}
