package compat

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// version has the folders of a release or of the tree.
type version struct {
	source, bin string
	examples    string // always those of the release, so that both versions get the same input
}

// check returns the breaks of one interface.
type check func(t *testing.T, released, current version) []string

// needsRoot names the only check that starts agents.
const needsRoot = "agent"

var checks = map[string]check{
	"rest":     comparing(restContract),
	"protobuf": comparing(protobuf),
	"crds":     comparing(crdSchemas),
	"chart":    comparing(chartValues),
	"metrics":  comparing(metricNames),
	"commands": comparing(commandsAndFlags),
	"settings": comparing(settings),
	"offline":  comparing(offlineResults),
	needsRoot:  comparing(agentResults),
}

func comparing(read func(*testing.T, version) surface) check {
	return func(t *testing.T, released, current version) []string {
		before := read(t, released)
		require.NotEmpty(t, before.offers)
		t.Logf("the release has %d offers and %d demands", len(before.offers), len(before.demands))
		return breaks(before, read(t, current))
	}
}

func TestTheInterfacesOfTheLastReleaseAreKept(t *testing.T) {
	released, current := versions(t)
	for _, name := range slices.Sorted(maps.Keys(checks)) {
		if name != needsRoot {
			t.Run(name, func(t *testing.T) { assertKept(t, name, released, current) })
		}
	}
}

func TestTheAgentAnswersAsThatOfTheLastRelease(t *testing.T) {
	released, current := versions(t) // before the network is gone: Go may need to fetch modules
	testutils.Kernel(t, testutils.Tool("unshare"))
	assertKept(t, needsRoot, released, current)
}

func assertKept(t *testing.T, name string, released, current version) {
	for _, problem := range applyExceptions(name, checks[name](t, released, current), readFile(t, "exceptions.txt"), readFile(t, current.source, "CHANGELOG.md")) {
		t.Error(problem)
	}
}

// applyExceptions returns the findings of a check that the list does not excuse, and the list's own faults.
func applyExceptions(name string, findings []string, list, changelog string) (problems []string) {
	_, corrections, _ := strings.Cut(changelog, "\n## ")
	corrections, _, _ = strings.Cut(corrections, "\n## ")
	for _, finding := range findings {
		problems = append(problems, name+": "+finding)
	}
	for line := range strings.Lines(list) {
		finding, words, _ := strings.Cut(strings.TrimSpace(line), " # ")
		owner, _, _ := strings.Cut(finding, ":")
		switch i := slices.Index(problems, finding); {
		case finding == "" || finding[0] == '#' || owner != name && checks[owner] != nil:
		case i < 0:
			problems = append(problems, "no check finds this; delete it from exceptions.txt: "+finding)
		case words == "" || !strings.Contains(corrections, words):
			problems[i] = "the newest release in CHANGELOG.md lacks a line for " + finding
		default:
			problems = slices.Delete(problems, i, i+1)
		}
	}
	return problems
}

func TestAnExceptionNeedsAFindingAndALineInTheChangelog(t *testing.T) {
	const changelog = "# Changelog\n## Newest\n- x was wrong\n\n## Other\n- elsewhere"
	apply := func(list string) string {
		return strings.Join(applyExceptions("rest", []string{"gone: x"}, list, changelog), "\n")
	}
	assert.Empty(t, apply("# comment\n\nrest: gone: x # x was wrong\nchart: gone: y # y"))
	assert.Equal(t, "rest: gone: x", apply("chart: gone: x # x was wrong"))
	assert.Contains(t, apply("rest: gone: x"), "lacks a line")
	assert.Contains(t, apply("rest: gone: x # elsewhere"), "lacks a line")
	assert.Contains(t, apply("rest: gone: y # x was wrong"), "delete it")
	assert.Contains(t, apply("typo: gone: x # x was wrong"), "delete it")
}

func versions(t *testing.T) (released, current version) {
	return versionsSince(t, box.LastRelease(t))
}

func versionsSince(t *testing.T, commit string) (released, current version) {
	source, bin := box.FormerSource(t, commit), filepath.Join(box.FormerBinaries(t, commit), "real")
	shell(t, source, `ln -sf ../weir-cni "$0/"
		for p in operator relay speaker; do [ ! -d $p ] || go build "$1" -buildvcs=false -o "$0/weir-$p" ./$p; done`, bin, testmode.FormerBuildFlag)
	examples := filepath.Join(source, "examples")
	return version{source, bin, examples}, version{box.Tree(t, "."), filepath.Dir(box.Binary(t, "weir")), examples}
}

// shell runs a script that must succeed, and returns its output. The arguments begin with $0.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-ec", script}, args...)...)
	cmd.Dir, cmd.WaitDelay = dir, time.Minute
	return box.Must(t, cmd)
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	return files
}
