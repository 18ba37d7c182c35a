package lastgood

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const server = "kubernetes"

// amend stores a text for a file of the server; an empty one deletes the file.
func amend(t testing.TB, s *Store, path, text string) {
	t.Helper()
	files := map[string]*File{path: nil}
	if text != "" {
		v, err := s.Put(path, []byte(text))
		require.NoError(t, err)
		files[path] = &File{Versions: []Version{v}}
	}
	require.NoError(t, s.Amend(server, files))
}

// journaled returns a store whose journal has added a and b, changed a and deleted b.
func journaled(t testing.TB) (s *Store, dir string) {
	dir = t.TempDir()
	s, err := Open(Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, s.Commit(&Index{Sources: map[string]*Source{server: {}}}))
	amend(t, s, "a", "first")
	amend(t, s, "b", "second")
	amend(t, s, "a", "third")
	amend(t, s, "b", "")
	return s, dir
}

func texts(t *testing.T, s *Store) (out []string) {
	files := s.Index().Sources[server].Files
	for _, path := range slices.Sorted(maps.Keys(files)) {
		text, err := s.Text(files[path].Versions[0])
		require.NoError(t, err)
		out = append(out, path+"="+string(text))
	}
	return out
}

func read(t testing.TB, path string) []byte {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return text
}

func TestAChangeWritesItsTextAndALineButNotTheIndex(t *testing.T) {
	s, dir := journaled(t)
	index := read(t, s.indexes[0])
	amend(t, s, "c", "fourth")
	require.Equal(t, index, read(t, s.indexes[0]))
	require.Equal(t, []string{"a=third", "c=fourth"}, texts(t, open(t, dir, "")))
	kept, err := filepath.Glob(filepath.Join(dir, sourcesDir, "*.yaml"))
	require.NoError(t, err)
	require.Len(t, kept, 2, "former texts are deleted")
}

func TestAJournalStaysShort(t *testing.T) {
	s, dir := journaled(t)
	for i := range 3 * minJournal {
		amend(t, s, "a", fmt.Sprint(i))
		require.LessOrEqual(t, s.amendments, minJournal)
	}
	require.Equal(t, []string{fmt.Sprint("a=", 3*minJournal-1)}, texts(t, open(t, dir, "")))
}

func TestACompactedIndexNeedsNoJournal(t *testing.T) {
	s, dir := journaled(t)
	former := read(t, s.journalPaths()[0])
	amend(t, s, "a", "fifth")
	require.NoError(t, s.Compact())
	require.NoFileExists(t, s.journalPaths()[0])
	require.Equal(t, []string{"a=fifth"}, texts(t, open(t, dir, "")))
	require.NoError(t, os.WriteFile(s.journalPaths()[0], former, 0o600))
	require.Equal(t, []string{"a=fifth"}, texts(t, open(t, dir, "")), "the journal of a former index does not count")
}

func TestEitherCopyOfAJournalLineIsEnough(t *testing.T) {
	for damaged := range 2 {
		s, dir := journaled(t)
		path := s.journalPaths()[damaged]
		require.NoError(t, os.WriteFile(path, bytes.ReplaceAll(read(t, path), []byte(`"a"`), []byte(`"x"`)), 0o600))
		s = open(t, dir, "")
		require.Equal(t, []string{"a=third"}, texts(t, s))
		require.Zero(t, s.Index().Sources[server].Unknown)
	}
}

func TestALineThatBothCopiesLackMakesTheSourceUnknown(t *testing.T) {
	s, dir := journaled(t)
	for _, path := range s.journalPaths() {
		require.NoError(t, os.WriteFile(path, bytes.Replace(read(t, path), []byte(`"number":3`), []byte(`"number":9`), 1), 0o600))
	}
	require.NotZero(t, open(t, dir, "").Index().Sources[server].Unknown)
}

func TestAJournalThatEndsWithAPartOfALineGoesOn(t *testing.T) {
	s, dir := journaled(t)
	for _, path := range s.journalPaths() {
		require.NoError(t, os.WriteFile(path, append(read(t, path), `{"version":1,"sha`...), 0o600))
	}
	amend(t, open(t, dir, ""), "c", "fourth")
	s = open(t, dir, "")
	require.Equal(t, []string{"a=third", "c=fourth"}, texts(t, s))
	require.Zero(t, s.Index().Sources[server].Unknown)
}

func FuzzADamagedCopyOfTheJournalChangesNothing(f *testing.F) {
	s, dir := journaled(f)
	f.Add(read(f, s.journalPaths()[0]))
	f.Add([]byte(`{"version":1,"sha256":"","amendment":null}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		require.NoError(t, os.WriteFile(s.journalPaths()[0], text, 0o600))
		require.Equal(t, []string{"a=third"}, texts(t, open(t, dir, "")))
	})
}
