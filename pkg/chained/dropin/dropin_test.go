package dropin

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/fsnotify/fsnotify"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
)

const (
	original = "10-other.conflist"
	ptp      = `{"name": "net", "cniVersion": "0.3.1", "plugins": [{"type": "ptp"}, {"type": "portmap"}]}`
)

var quiet = slog.New(slog.DiscardHandler)

// folder is a runtime's folder with an agent.
type folder struct {
	*Installer
	t    *testing.T
	step upkeep.Step
}

func newFolder(t *testing.T, mergedCopy bool) *folder {
	c := Config{Dir: t.TempDir(), MergedCopy: mergedCopy, Settings: chained.Settings{On: true, Mode: chained.Audit}}
	i := New(c)
	return &folder{i, t, i.Step()}
}

func (f *folder) write(name, text string) {
	path := filepath.Join(f.Dir, name)
	require.NoError(f.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
}

func (f *folder) ensure() []upkeep.Change {
	r, err := f.step.Ensure(f.t.Context())
	require.NoError(f.t, err)
	return r.Changed
}

func (f *folder) ensureFails(reason string) {
	_, err := f.step.Ensure(f.t.Context())
	require.ErrorContains(f.t, err, reason)
}

// contents has the text of each file, and "" for a folder.
func (f *folder) contents() map[string]string {
	all, root := map[string]string{}, os.DirFS(f.Dir)
	require.NoError(f.t, fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		text, _ := fs.ReadFile(root, name)
		all[name] = string(text)
		return err
	}))
	return all
}

// chain is the name, the version and the plugins of the network that a runtime would use.
func (f *folder) chain() string {
	paths, err := libcni.ConfFiles(f.Dir, []string{".conflist", ".conf"})
	require.NoError(f.t, err)
	list, err := libcni.NetworkConfFromFile(paths[0])
	require.NoError(f.t, err)
	words := []string{list.Name, list.CNIVersion}
	for _, p := range list.Plugins {
		words = append(words, p.Network.Type)
	}
	return strings.Join(words, " ")
}

func TestTheNetworkKeepsItsFileAndItsVersion(t *testing.T) {
	for name, c := range map[string]struct {
		mergedCopy               bool
		file, text, chain, weirs string
	}{
		"a list":           {false, original, ptp, "net 0.3.1 ptp portmap weir-cni", "net/" + dropInName},
		"an older runtime": {true, original, ptp, "net 0.3.1 ptp portmap weir-cni", copyName},
		"a single plugin":  {false, "10-other.conf", `{"name": "net", "cniVersion": "0.4.0", "type": "ptp"}`, "net 0.4.0 ptp weir-cni", copyName},
		"a list without drop-ins": {false, original, `{"loadOnlyInlinedPlugins": true, "cniVersions": ["1.0.0"],` + ptp[1:],
			"net 1.0.0 ptp portmap weir-cni", copyName},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t, c.mergedCopy)
			f.write(c.file, c.text)
			before := f.contents()
			require.Empty(t, f.ensure())
			require.Empty(t, f.ensure())
			require.Equal(t, c.chain, f.chain())
			require.Equal(t, []string{filepath.Join(f.Dir, c.weirs)}, files(f.Dir))

			f.write(c.weirs, "{")
			require.NoError(t, f.Check(t.Context()))
			require.Len(t, f.ensure(), 1)
			require.Equal(t, c.chain, f.chain())

			require.NoError(t, removeFiles(f.Dir))
			require.NoError(t, removeFiles(f.Dir))
			require.Equal(t, before, f.contents())
		})
	}
}

func TestWeirWaitsForTheOtherPlugin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, done := newFolder(t, true), make(chan error, 1)
		go func() { done <- f.Await(t.Context(), quiet) }()
		for _, text := range []string{ptp[:20], ptp} {
			time.Sleep(time.Second)
			require.Empty(t, done)
			require.Empty(t, files(f.Dir))
			f.write(original, text)
		}
		require.NoError(t, <-done)
	})
}

func TestWeirsFileFollowsTheOriginal(t *testing.T) {
	for _, mergedCopy := range []bool{false, true} {
		f := newFolder(t, mergedCopy)
		f.write(original, ptp)
		f.write("net/50-mesh.conf", `{"type": "mesh"}`)
		f.ensure()
		f.write(original, "")
		f.ensureFails(original)
		require.Len(t, files(f.Dir), 1, "a half-written original removes nothing")

		f.write(original, `{"name": "new", "cniVersion": "1.0.0", "plugins": [{"type": "calico"}]}`)
		require.Empty(t, f.ensure(), "that is no drift")
		require.Equal(t, "new 1.0.0 calico weir-cni", f.chain())
		require.Len(t, files(f.Dir), 1)
		require.Contains(t, f.contents(), "net/50-mesh.conf")

		require.NoError(t, os.Remove(filepath.Join(f.Dir, original)))
		f.ensureFails("no other plugin")
		require.NotContains(t, f.contents(), copyName)

		f.write(original, `{"name": "new", "cniVersion": "1.0.0", "plugins": [{"type": "ipvlan"}]}`)
		f.ensureFails("ipvlan")
		require.Empty(t, files(f.Dir))
	}
}

func TestAChangedDropInEndsWithARemovalInTheTopFolder(t *testing.T) {
	f := newFolder(t, false)
	f.write(original, ptp)
	f.write("net/"+dropInName, `{"type": "weir-cni"}`)
	watcher, err := fsnotify.NewWatcher()
	require.NoError(t, err)
	defer func() { require.NoError(t, watcher.Close()) }()
	require.NoError(t, watcher.Add(f.Dir))
	f.ensure()
	f.write("end", "")
	var last fsnotify.Event
	for e := <-watcher.Events; filepath.Base(e.Name) != "end"; e = <-watcher.Events {
		last = e
	}
	require.Equal(t, fsnotify.Remove, last.Op)
}

func TestAnUnsupportedNetworkIsNamedAndNotChanged(t *testing.T) {
	for _, c := range []struct{ file, old, new, want string }{
		{original, "ptp", "macvlan", "plugin macvlan"},
		{original, `"ptp"`, `"flannel", "delegate": {"type": "ipvlan"}`, "plugin ipvlan"},
		{original, "portmap", "cilium-cni", "plugin cilium-cni"},
		{original, "ptp", "weir-cni", "a part of this network already"},
		{original, "0.3.1", "0.2.0", `cniVersion "0.2.0"`},
		{original, `"net"`, `"../net"`, "network name"},
		{"0-first.conflist", "", "", "sorts before"},
	} {
		f := newFolder(t, true)
		f.write(c.file, strings.Replace(ptp, c.old, c.new, 1))
		before := f.contents()
		require.ErrorContains(t, f.Await(t.Context(), quiet), c.want)
		f.ensureFails(c.want)
		require.Equal(t, before, f.contents())
	}
}

func TestWeirJoinsTheNetworkOfEachPlatform(t *testing.T) {
	for name, chain := range map[string]string{
		"15-azure-swift-overlay": "azure 0.3.0 azure-vnet portmap",
		"10-aws":                 "aws-cni 0.4.0 aws-cni egress-cni portmap",
		"10-gke-ptp":             "gke-pod-network 0.3.1 ptp portmap bandwidth",
		"10-kindnet":             "kindnet 0.3.1 ptp portmap",
		"1-k8s":                  "bridge 0.4.0 bridge portmap firewall",
		"10-flannel":             "cbr0 1.0.0 flannel portmap bandwidth",
		"10-canal":               "k8s-pod-network 0.3.1 calico portmap bandwidth",
	} {
		for _, mergedCopy := range []bool{false, true} {
			f, words := newFolder(t, mergedCopy), strings.Fields(chain)
			f.write(name+".conflist", fmt.Sprintf(`{"name": %q, "cniVersion": %q, "plugins": [{"type": "%s"}]}`,
				words[0], words[1], strings.Join(words[2:], `"}, {"type": "`)))
			f.ensure()
			require.Equal(t, chain+" weir-cni", f.chain())
		}
	}
}

// editAsMesh removes the plugin mesh from a file, appends entries, and changes the file's layout.
func (f *folder) editAsMesh(name string, entries ...any) {
	var list map[string]any
	require.NoError(f.t, json.Unmarshal([]byte(f.contents()[name]), &list))
	others := slices.DeleteFunc(list["plugins"].([]any), func(p any) bool { return p.(map[string]any)["type"] == "mesh" })
	list["plugins"] = append(others, entries...)
	text, err := json.Marshal(list)
	require.NoError(f.t, err)
	f.write(name, string(text))
}

func TestTheEntryOfAMeshStaysInTheCopyUntilTheMeshRemovesIt(t *testing.T) {
	for mesh, edited := range map[string][]string{"Istio": {copyName}, "Linkerd": {copyName, original}} {
		f := newFolder(t, true)
		f.write(original, ptp)
		f.ensure()
		for _, name := range edited {
			f.editAsMesh(name, map[string]any{"type": "mesh", "port": 4143})
			before := f.contents()
			require.Empty(t, f.ensure(), mesh)
			require.Equal(t, before, f.contents(), mesh)
		}
		f.write(original, strings.Replace(f.contents()[original], "portmap", "tuning", 1))
		f.ensure()
		require.Equal(t, "net 0.3.1 ptp tuning weir-cni mesh", f.chain(), mesh)

		for _, name := range edited {
			f.editAsMesh(name)
			f.ensure()
		}
		require.Equal(t, "net 0.3.1 ptp tuning weir-cni", f.chain(), mesh)
	}
}

func TestAnAgentThatHasNotReadTheLabelsLeavesAFileThatEnforces(t *testing.T) {
	for _, mergedCopy := range []bool{false, true} {
		for _, labelled := range [][]string{nil, {"shop"}} {
			f := newFolder(t, mergedCopy)
			f.write(original, ptp)
			f.Settings.Labelled = &chained.Labelled{}
			f.Settings.Labelled.Set(labelled, time.Now())
			_, err := f.step.Ensure(t.Context())
			require.NoError(t, err)
			require.Len(t, files(f.Dir), 1)

			f.Settings.Labelled = &chained.Labelled{}
			require.NoError(t, f.Withdraw())
			require.Len(t, files(f.Dir), len(labelled), "merged copy: %t", mergedCopy)
		}
	}
}
