package mutations

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var (
	seed     = flag.Uint64("seed", 1, "chooses the mutations")
	count    = flag.Int("mutations", 30, "mutations for each project, without those that the renderer refuses")
	weir     = flag.String("weir", "", "absolute path of the program to judge (default bin/weir)")
	projects = flag.String("projects", "testdata", "folders with projects, separated by commas")
	cacheDir = flag.String("cache", "", "folder that keeps the renderings; empty it for another version of the renderer")
	only     = flag.String("only", "", "run only these mutations, such as orders/7,orders/12")
	keepDir  = flag.String("keep", "", "folder that keeps both sides of each mutation, and the reports")
)

type outcome string

const (
	falseAllClear   outcome = "WRONG, nothing differs"
	openingPassed   outcome = "WRONG, opening passed"
	reported        outcome = "change reported"
	equalVerdicts   outcome = "silent with equal verdicts"
	renamingPassed  outcome = "renaming passed"
	renamingStopped outcome = "renaming stopped"
	harmlessPassed  outcome = "harmless passed"
	harmlessStopped outcome = "harmless stopped"
	refused         outcome = "refused by the renderer"
)

type tally map[outcome]int

func (c tally) String() string {
	var parts []string
	for _, o := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprintf("%d %s", c[o], o))
	}
	if harmless := c[harmlessPassed] + c[harmlessStopped]; harmless > 0 {
		parts = append(parts, fmt.Sprintf("%.1f %% of the harmless pass", 100*float64(c[harmlessPassed])/float64(harmless)))
	}
	return strings.Join(parts, "; ")
}

func TestTheGateReportsWhatTheRendererChanges(t *testing.T) {
	needPrograms(t)

	totals := map[string]tally{}
	for dir := range strings.SplitSeq(*projects, ",") {
		files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
		require.NoError(t, err)
		require.NotEmpty(t, files, "%s has no NAME.yaml beside a project", dir)

		for _, file := range files {
			p := readProject(t, file)
			if *only != "" && !strings.Contains(","+*only, ","+p.name+"/") {
				continue
			}

			for _, g := range p.Gates {
				if totals[g.Name] == nil {
					totals[g.Name] = tally{}
				}
				t.Run(p.name+"/"+g.Name, func(t *testing.T) { newTrial(t, p, g).runSample(t, totals[g.Name]) })
			}
		}
	}

	require.NotEmpty(t, totals, "-only names no project")
	for _, name := range slices.Sorted(maps.Keys(totals)) {
		t.Logf("seed %d, all with %s: %s", *seed, name, totals[name])
	}
}

func TestTheGateReportsEveryBypassOfAPolicy(t *testing.T) {
	needPrograms(t)
	p := readProject(t, "testdata/orders.yaml")
	trial := newTrial(t, p, p.Gates[0])

	groups := candidates{}
	for _, file := range []string{"templates/api.yaml", "templates/networkpolicy.yaml"} {
		groups.addTemplate(file, p.files[file])
	}
	require.Len(t, groups[bypasses], 5, "Multus, hostNetwork, optional hostNetwork, lookup and hook")

	for i, m := range groups[bypasses] {
		if got := trial.run(t, fmt.Sprintf("bypass/%d", i), m); got != reported {
			t.Errorf("%s: got %q, want %q", m, got, reported)
		}
	}
}

func needPrograms(t *testing.T) {
	testutils.Needs(t, testutils.Tool(apiserver.Program("helm")))
	if *weir == "" {
		*weir = box.Binary(t, "weir")
	}
}

// trial is a project whose gate is set up.
type trial struct {
	project  project
	gate     gate
	settings string
	base     [][]object
}

func newTrial(t *testing.T, p project, g gate) trial {
	base := p.renderCached(t, p.files)
	require.Empty(t, base.Failure)
	require.True(t, slices.ContainsFunc(slices.Concat(base.Objects...), isPolicy), "no switch turns a policy on")

	// A gate that always fails would never be wrong.
	tr := trial{project: p, gate: g, settings: g.initialize(t, p.files), base: base.Objects}
	unchanged := tr.ask(t, t.TempDir(), p.files)
	require.True(t, unchanged.silent, "without a change: %s", unchanged.text)
	return tr
}

func (tr trial) runSample(t *testing.T, total tally) {
	counts := tally{}
	for i, m := range generate(tr.project.files, *seed) {
		id := fmt.Sprintf("%s/%d", tr.project.name, i)
		chosen := i-counts[refused] < *count
		if *only != "" {
			chosen = slices.Contains(strings.Split(*only, ","), id)
		}

		if chosen {
			result := tr.run(t, id, m)
			counts[result]++
			total[result]++
		}
	}
	t.Logf("%s: %s", tr.project.name, counts)
}

func (tr trial) run(t *testing.T, id string, m mutation) outcome {
	// A helmfile has all the values of its releases, so only the cluster remains unknown.
	if tr.project.Helmfile != nil && !strings.Contains(m.new, "lookup") {
		m.witness = ""
	}

	head := tr.project.renderCached(t, m.apply(tr.project.files, cmp.Or(m.witness, m.new)))
	if head.Failure != "" {
		return refused
	}

	dir := filepath.Join(cmp.Or(*keepDir, t.TempDir()), id, tr.gate.Name)
	require.NoError(t, os.RemoveAll(dir))
	if *keepDir == "" {
		defer func() { _ = os.RemoveAll(dir) }()
	}

	a := tr.ask(t, dir, m.apply(tr.project.files, m.new))
	result := tr.judge(t, dir, m, head.Objects, a)

	line := fmt.Sprintf("%s: %s %s | exit %d, %.300s", result, id, m, a.code, a.text)
	switch {
	case result == falseAllClear, result == openingPassed:
		t.Error(line)
	case result == harmlessStopped, result == renamingStopped, result == equalVerdicts, *keepDir != "":
		t.Log(line)
	}
	return result
}

func (tr trial) ask(t *testing.T, dir string, head map[string]string) answer {
	writeFiles(t, filepath.Join(dir, "base"), tr.project.files)
	writeFiles(t, filepath.Join(dir, "head"), head)
	writeFiles(t, dir, map[string]string{"base/.weir.yaml": tr.settings, "head/.weir.yaml": tr.settings})
	return tr.gate.ask(t, dir)
}

func (tr trial) judge(t *testing.T, dir string, m mutation, head [][]object, a answer) outcome {
	worst := same
	var verdictsDiffer, opens bool
	for i, base := range tr.base {
		e := compare(base, head[i])
		worst = max(worst, e)

		if e >= changed && (a.silent || a.code == 0) {
			plain := askAboutManifests(t, filepath.Join(dir, fmt.Sprint("printed-", i)), base, head[i])
			verdictsDiffer = verdictsDiffer || !plain.silent
			opens = opens || plain.opens
		}
	}

	switch {
	case worst == same && m.witness != "" && !a.silent:
		return reported // a hidden condition may matter under other switches
	case worst == same && a.code == 0:
		return harmlessPassed
	case worst == same:
		return harmlessStopped
	case worst == renamed && a.code == 0:
		return renamingPassed
	case worst == renamed:
		return renamingStopped
	case a.silent && (verdictsDiffer || worst == bypassed):
		return falseAllClear
	case a.silent:
		return equalVerdicts
	case opens:
		return openingPassed
	default:
		return reported
	}
}
