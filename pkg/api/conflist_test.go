package api

import (
	"os"
	"path/filepath"
	"strings"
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

func TestOnlyWeirsOwnEntriesAreRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		portmap       bool
		plugins, want string
	}{
		"others keep their order":     {true, `{"type": "weir-cni"}, {"type": "b"}, {"type": "a"}`, "weir-cni portmap b a"},
		"Weir's portmap is altered":   {true, `{"type": "weir-cni"}, {"type": "portmap"}`, "weir-cni portmap"},
		"cni-portmap was turned off":  {false, `{"type": "weir-cni"}, ` + portmapEntry + `, {"type": "a"}`, "weir-cni a"},
		"somebody else's portmap":     {false, `{"type": "weir-cni"}, {"type": "portmap", "snat": false}`, "weir-cni portmap"},
		"another plugin comes first":  {false, `{"type": "bridge"}, {"type": "weir-cni"}`, "weir-cni"},
		"entries that are no plugins": {false, `{"type": "weir-cni"}, null, 1, {}, {"type": "weir-cni"}, {"type": "a"}`, "weir-cni a"},
		"no JSON":                     {false, `{`, "weir-cni"},
	} {
		file := Conflist{Dir: t.TempDir(), Portmap: c.portmap}
		require.NoError(t, os.WriteFile(file.Path(), []byte(`{"plugins": [`+c.plugins+`]}`), 0o600))
		was, err := file.Write()
		require.NoError(t, err)
		require.Equal(t, "changed", was, name)
		list, err := libcni.ConfListFromFile(file.Path())
		require.NoError(t, err)
		var have []string
		for _, p := range list.Plugins {
			have = append(have, p.Network.Type)
		}
		require.Equal(t, strings.Fields(c.want), have, name)

		// A rewrite for the layout alone could make two programs rewrite the file in turns.
		compact := strings.Join(strings.Fields(string(list.Bytes)), "")
		require.NoError(t, os.WriteFile(file.Path(), []byte(compact), 0o600))
		_, err = file.Write()
		require.NoError(t, err)
		text, err := os.ReadFile(file.Path())
		require.NoError(t, err)
		require.Equal(t, compact, string(text), name)
	}
}
