package amend

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// tree returns the text of each file below the current directory, and "" for a directory.
func tree(t *testing.T) map[string]string {
	texts := map[string]string{}
	require.NoError(t, filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(name)
		texts[filepath.ToSlash(name)] = string(text)
		return err
	}))
	return texts
}

// threeEdits makes a directory the current one, and returns edits of each kind for it.
func threeEdits(t *testing.T) []FileEdit {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("old", []byte("a"), 0o600))
	require.NoError(t, os.WriteFile("gone", []byte("b"), 0o600))
	return []FileEdit{
		{Path: "old", Before: []byte("a"), After: []byte("A")},
		{Path: "gone", Before: []byte("b"), Deletes: true},
		{Path: "x/y/new", After: []byte("C"), Creates: true},
	}
}

func TestAllEditsAreSavedAndNothingElseStays(t *testing.T) {
	require.NoError(t, Save(threeEdits(t)...))
	require.Equal(t, map[string]string{".": "", "old": "A", "x": "", "x/y": "", "x/y/new": "C"}, tree(t))
}

func TestAFailureOfTheLastEditUndoesTheOthers(t *testing.T) {
	for want, last := range map[string]FileEdit{
		"changed meanwhile": {Path: "other", Before: []byte("former"), After: []byte("D")},
		"hard links":        {Path: "other", Before: []byte("d"), After: []byte("D")},
		"not a directory":   {Path: "other/new", Creates: true},
		"rename":            {Path: "gone", Before: []byte("b"), Deletes: true}, // fails only after the others are renamed
	} {
		edits := append(threeEdits(t), last)
		require.NoError(t, os.WriteFile("other", []byte("d"), 0o600))
		require.NoError(t, os.Link("other", "twin"))
		before := tree(t)

		require.ErrorContains(t, Save(edits...), want)
		require.Equal(t, before, tree(t), want)
	}
}

func TestALinkAndAModeAreKept(t *testing.T) {
	edit := threeEdits(t)[0]
	require.NoError(t, os.Chmod("old", 0o666))
	require.NoError(t, os.Symlink("old", "link"))
	edit.Path = "link"
	require.NoError(t, Save(edit))

	info, err := os.Lstat("old")
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o666), info.Mode())
	require.Equal(t, "A", tree(t)["old"])
	require.Equal(t, "A", tree(t)["link"])
}
