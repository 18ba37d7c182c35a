package filesource

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
)

func TestAFileThatReturnsJustAfterTheListingIsReadNextTime(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.yaml")
	require.NoError(t, os.WriteFile(path, []byte("{apiVersion: v1, kind: Namespace, metadata: {name: a}}"), 0o600))
	scan := &look{now: time.Now()}
	first := scan.folder(&folder{path: dir})

	scan.now = scan.now.Add(time.Minute)
	missed := &folder{path: dir, dirs: first.dirs, files: map[string]*file{}}
	scan.take(missed, first, manifest.Listing{}, nil)
	require.Equal(t, source.StateBroken, missed.files[path].state)

	require.Equal(t, source.StateGood, scan.folder(missed).files[path].state)
}
