package cmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity/cache"
)

func TestOnlyANodeThatHasUsedTheLocalStoreKeepsIt(t *testing.T) {
	c := &Config{DataDir: t.TempDir(), store: sharedStore{kind: "crd", keepLocal: true}}
	require.Equal(t, "crd", c.sharing().Kind, "a new node")
	require.NoError(t, os.WriteFile(filepath.Join(c.DataDir, cache.FileName), nil, 0o600))
	require.Empty(t, c.sharing().Kind, "an upgraded node")
	c.store.keepLocal = false
	require.Equal(t, "crd", c.sharing().Kind, "the administrator changes the store")
	c.store.keepLocal = true
	require.NoError(t, c.sharing().Used.Add("crd"))
	require.Equal(t, "crd", c.sharing().Kind, "a restart with crd")
}
