package encryption

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestOddFilesAreDamagedRecordsOrNone(t *testing.T) {
	f := Folder{Path: t.TempDir(), Node: "../n1"}
	require.NoError(t, f.Publish(t.Context(), "own"))
	for name, text := range map[string]string{"windows.json": "\ufeffrecord\r\n", "large.json": strings.Repeat("x", 1<<20), "n2.json~": "backup", "README": "text"} {
		require.NoError(t, os.WriteFile(filepath.Join(f.Path, name), []byte(text), 0o644))
	}
	require.NoError(t, unix.Mkfifo(filepath.Join(f.Path, "pipe.json"), 0o644))
	require.NoError(t, os.Symlink("missing", filepath.Join(f.Path, "dangling.json")))
	records, err := f.read()
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"../n1": "own", "windows": "record", "large": strings.Repeat("x", MaxRecordBytes+1), "pipe": ""}, records)
}

func TestAWatchMakesTheFolderAndReportsChanges(t *testing.T) {
	f := Folder{Path: filepath.Join(t.TempDir(), "keys"), Node: "n1"}
	ctx, cancel := context.WithCancel(t.Context())
	reports := make(chan map[string]string, 10)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		f.Watch(ctx, func(records map[string]string, err error) {
			assert.NoError(t, err)
			reports <- records
		})
	})
	assert.Equal(t, map[string]string{}, <-reports)
	require.NoError(t, f.Publish(ctx, "own"))
	assert.Equal(t, map[string]string{"n1": "own"}, <-reports)
}
