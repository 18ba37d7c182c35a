package api

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/require"
)

func TestOtherConflistsAreNamedDisabledAndRestored(t *testing.T) {
	c := Conflist{Dir: t.TempDir()}
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600))
	}
	shadowedBy := func() string {
		path, err := c.ShadowedBy()
		require.NoError(t, err)
		return path
	}
	_, err := c.Write()
	require.NoError(t, err)
	write("00-kubeconfig", "no configuration")
	write("99-late.conf", "late")
	require.Empty(t, shadowedBy())
	write("05-early.conflist", "old")
	require.Equal(t, filepath.Join(c.Dir, "05-early.conflist"), shadowedBy())

	renamed, err := c.DisableOthers()
	require.NoError(t, err)
	require.Len(t, renamed, 2)
	visible, err := libcni.ConfFiles(c.Dir, conflistSuffixes)
	require.NoError(t, err)
	require.Equal(t, []string{c.Path()}, visible)

	write("05-early.conflist", "new")
	require.NoError(t, c.Remove())
	entries, err := os.ReadDir(c.Dir)
	require.NoError(t, err)
	files := map[string]string{}
	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(c.Dir, e.Name()))
		require.NoError(t, err)
		files[e.Name()] = string(text)
	}
	require.Equal(t, map[string]string{"00-kubeconfig": "no configuration", "05-early.conflist": "new", "99-late.conf": "late"}, files)
}

func TestAConflistWithPortmapAsksForAVersionThatOldPluginsKnow(t *testing.T) {
	c := Conflist{Dir: t.TempDir(), Portmap: true}
	_, err := c.Write()
	require.NoError(t, err)
	list, err := libcni.ConfListFromFile(c.Path())
	require.NoError(t, err)
	require.Equal(t, "1.0.0", list.CNIVersion)
	require.Len(t, list.Plugins, 2)
	require.JSONEq(t, `{"type": "portmap", "capabilities": {"portMappings": true}}`, string(list.Plugins[1].Bytes))
}
