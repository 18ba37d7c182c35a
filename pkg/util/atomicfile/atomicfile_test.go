package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// both runs a test with either way to write.
func both(t *testing.T, test func(t *testing.T, write func(string, []byte, fs.FileMode) error)) {
	t.Run("Write", func(t *testing.T) { test(t, Write) })
	t.Run("WriteSync", func(t *testing.T) { test(t, WriteSync) })
}

func TestAReaderOfTheOldFileKeepsIt(t *testing.T) {
	both(t, func(t *testing.T, write func(string, []byte, fs.FileMode) error) {
		path := filepath.Join(t.TempDir(), "f")
		require.NoError(t, write(path, []byte("old"), 0o600))
		reader, err := os.Open(path)
		require.NoError(t, err)
		defer reader.Close()
		require.NoError(t, write(path, []byte("newer"), 0o600))
		old := make([]byte, 10)
		n, _ := reader.Read(old)
		require.Equal(t, "old", string(old[:n]))
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, "newer", string(text))
		require.NoFileExists(t, path+TempSuffix)
	})
}

func TestWhatAKilledWriterLeftIsReplaced(t *testing.T) {
	both(t, func(t *testing.T, write func(string, []byte, fs.FileMode) error) {
		path := filepath.Join(t.TempDir(), "f")
		require.NoError(t, os.WriteFile(path+TempSuffix, []byte("half of a longer file"), 0o666))
		require.NoError(t, write(path, []byte("new"), 0o600))
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, "new", string(text))
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, fs.FileMode(0o600), info.Mode(), "not the permissions of the leftover")
	})
}

func TestAfterAnErrorTheFileIsAsItWas(t *testing.T) {
	both(t, func(t *testing.T, write func(string, []byte, fs.FileMode) error) {
		dir := t.TempDir()
		full := filepath.Join(dir, "folder") // a folder that is not empty cannot be replaced
		require.NoError(t, os.MkdirAll(filepath.Join(full, "x"), 0o700))
		require.Error(t, write(full, []byte("new"), 0o600))
		require.NoFileExists(t, full+TempSuffix)
		require.DirExists(t, filepath.Join(full, "x"))

		blocked := filepath.Join(dir, "f")
		require.NoError(t, write(blocked, []byte("old"), 0o600))
		require.NoError(t, os.MkdirAll(filepath.Join(blocked+TempSuffix, "x"), 0o700))
		require.Error(t, write(blocked, []byte("new"), 0o600))
		text, err := os.ReadFile(blocked)
		require.NoError(t, err)
		require.Equal(t, "old", string(text))

		require.Error(t, write(filepath.Join(dir, "none", "f"), nil, 0o600))
	})
}

// What WriteSync and DirSync force to the disk, and when.
func TestContentAndNamesAreOnTheDisk(t *testing.T) {
	var synced []string
	root := t.TempDir()
	path := filepath.Join(root, "a", "b", "f")
	sync := func(f *os.File) error {
		rel, err := filepath.Rel(root, f.Name())
		require.NoError(t, err)
		if text, err := os.ReadFile(path); err == nil {
			rel += " while f is " + string(text)
		}
		synced = append(synced, rel)
		return f.Sync()
	}
	require.NoError(t, dirSync(filepath.Dir(path), 0o700, sync))
	require.Equal(t, []string{".", "a", "a/b"}, synced, "each directory that got a name, before the next")
	synced = nil
	require.NoError(t, dirSync(filepath.Dir(path), 0o700, sync))
	require.Equal(t, []string{"a", "a/b"}, synced, "a process that was killed may not have come so far")
	synced = nil
	require.NoError(t, writeSync(path, []byte("old"), 0o600, sync))
	require.NoError(t, writeSync(path, []byte("new"), 0o600, sync))
	require.Equal(t, []string{"a/b/f.tmp", "a/b while f is old", "a/b/f.tmp while f is old", "a/b while f is new"}, synced,
		"the content before it has the name, the name before it is told")

	readOnly := func(f *os.File) error { // as squashfs and erofs answer
		if f.Name() == root {
			return &fs.PathError{Op: "sync", Path: root, Err: syscall.EINVAL}
		}
		return f.Sync()
	}
	require.NoError(t, dirSync(filepath.Join(root, "a"), 0o700, readOnly), "a mount point in an image")

	failed := errors.New("no disk")
	require.ErrorIs(t, dirSync(filepath.Dir(path), 0o700, func(*os.File) error { return failed }), failed)
	require.ErrorIs(t, writeSync(path, []byte("lost"), 0o600, func(*os.File) error { return failed }), failed)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "new", string(text))
	require.NoFileExists(t, path+TempSuffix)
}

func TestAppendSyncAppendsToAnExistingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	require.ErrorIs(t, AppendSync(path, []byte("b")), fs.ErrNotExist, "AppendSync creates no file")
	require.NoError(t, WriteSync(path, []byte("a"), 0o600))
	require.NoError(t, AppendSync(path, []byte("b")))
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "ab", string(text))
}
