package formats

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/test/box"
)

func TestReleasedCommitsHaveSamples(t *testing.T) {
	for _, commit := range box.Releases(t)[1:] { // the first release cannot play the scene
		require.FileExists(t, filepath.Join(formats.Dir(commit), "lab.json"), "doc.go says how to write it")
	}
}

func TestReleasedFlowsOpenWhole(t *testing.T) {
	for _, name := range []string{"flows.jsonl", "egress/flows.jsonl", "cluster/flows.jsonl"} {
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			for line := range bytes.Lines(f.Original(name)) {
				var event gen.Event
				require.NoError(t, json.Unmarshal(line, &event))
				formats.RequireWhole(t, line, event)
			}
		})
	}
}

func TestSuggestFindsItsReleasedFilesInAnotherFolder(t *testing.T) {
	weir := box.Binary(t, "weir")
	formats.EachWith(t, "mesh/suggested", func(t *testing.T, f formats.Fixture) {
		f = f.Sub("mesh")
		require.NoError(t, os.Rename(f.Path("suggested/shop"), f.Path("suggested/moved")))

		out, err := exec.CommandContext(t.Context(), weir, "policy", "suggest", f.Path("history.jsonl"),
			"--output-dir", f.Path("suggested"), "--shared", "--default-deny", "-o", "json").Output()
		require.NoError(t, err)
		var answer struct{ Policies, Superseded []any }
		require.NoError(t, json.Unmarshal(out, &answer))

		assert.Len(t, answer.Policies, len(f.Names("^suggested/")))
		assert.Empty(t, answer.Superseded)
		assert.NoDirExists(t, f.Path("suggested/shop"), "a policy was written a second time")
	})
}

func TestSuggestKeepsAReleasedGroupOfNamespaces(t *testing.T) {
	weir := box.Binary(t, "weir")
	formats.EachWith(t, "cluster/suggested", func(t *testing.T, f formats.Fixture) {
		f = f.Sub("cluster")
		box.Must(t, exec.CommandContext(t.Context(), weir, "policy", "suggest", f.Path("history/saved.jsonl"), "--output-dir", f.Path("suggested")))

		assert.NoDirExists(t, f.Path("suggested/shop"), "a namespace of the group got its own policies")
		for _, name := range f.Names("^suggested/") {
			text, err := os.ReadFile(f.Path(name))
			require.NoError(t, err)
			assert.Equal(t, string(f.Original(name)), string(text))
		}
	})
}

// The files record the levels of the namespaces, the ignored label and the trusted client.
func TestSuggestKeepsTheChoicesOfAReleasedSuggestion(t *testing.T) {
	weir := box.Binary(t, "weir")
	for _, dir := range []string{"suggested", "trusted"} {
		formats.EachWith(t, "policies/"+dir, func(t *testing.T, f formats.Fixture) {
			f = f.Sub("policies")
			box.Must(t, exec.CommandContext(t.Context(), weir, "policy", "suggest", f.Path("history/denied.jsonl"), "--output-dir", f.Path(dir)))

			names := f.Names("^" + dir + "/")
			written, err := filepath.Glob(f.Path(dir + "/*/*"))
			require.NoError(t, err)
			assert.Len(t, written, len(names))
			for _, name := range names {
				text, err := os.ReadFile(f.Path(name))
				require.NoError(t, err)
				assert.Equal(t, string(f.Original(name)), string(text))
			}
		})
	}
}

// A rendering of a release may have left its ConfigMap in the cluster.
func TestTheUninstallHookLooksForTheReleasedConfigMap(t *testing.T) {
	const name = "policies/uninstall-hook.yaml"
	template, err := os.ReadFile("../../install/chart/templates/uninstall-hook.yaml")
	require.NoError(t, err)

	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		configMap := regexp.MustCompile(`kind: ConfigMap\nmetadata:\n  name: (\S+)`).FindSubmatch(f.Original(name))
		require.NotNil(t, configMap)
		assert.Contains(t, string(template), "--unless-configmap="+string(configMap[1])+"\n")
	})
}

// People write policy tests and case files, so the samples are those in each release's tree.
func TestReleasedPolicyTestsAndCasesGiveTheSameResults(t *testing.T) {
	last := filepath.Join(box.FormerBinaries(t, box.LastRelease(t)), "real", "weir")
	compared := map[string]bool{} // by git's hash, since releases share samples
	for _, commit := range box.Releases(t) {
		for _, sample := range []string{"examples/shop", "test/cases/policy-cases.json.gz"} {
			hash, err := exec.CommandContext(t.Context(), "git", "rev-parse", commit+":"+sample).Output()
			require.NoError(t, err)
			if compared[string(hash)] {
				continue
			}
			compared[string(hash)] = true

			results := func(weir string) json.RawMessage {
				out, err := exec.CommandContext(t.Context(), weir, "policy", "test", "-o", "json", filepath.Join(box.FormerSource(t, commit), sample)).Output()
				require.NoError(t, err, "%s with %s: %s", weir, sample, out)
				return out
			}
			formats.RequireWhole(t, results(last), results(box.Binary(t, "weir")))
		}
	}
}

// A sample lacks the optional fields of rare states, such as that of an unfinished deletion.
func TestReleasedPackagesKeepTheNamesOfTheirJSONFields(t *testing.T) {
	tag := regexp.MustCompile("`json:\"(\\w[^,\"]*)")
	fields := func(dir string) (names []string) {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, match := range tag.FindAllSubmatch(text, -1) {
				names = append(names, string(match[1]))
			}
		}
		require.NotEmpty(t, names, dir)
		return names
	}
	source := box.FormerSource(t, box.LastRelease(t))
	for _, dir := range []string{
		"cli/lab", "operator/mesh/services", "pkg/chained/owndrops", "pkg/endpoint", "pkg/history", "pkg/history/copies", "pkg/ipam",
		"pkg/k8s", "pkg/k8s/v1alpha1", "pkg/mesh/meshapi", "pkg/mesh/peers", "pkg/node/routingmode", "pkg/policy/types", "pkg/proxy/wire",
		"pkg/service/speaker", "pkg/sharing", "pkg/source/ingest", "pkg/source/lastgood", "pkg/types", "plugins/weir-cni/cmd", "speaker/gossip",
	} {
		assert.Subset(t, fields(box.Tree(t, dir)), fields(filepath.Join(source, dir)), dir)
	}
}
