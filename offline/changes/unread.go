package changes

import (
	"context"
	"maps"
	"path"
	"regexp"
	"slices"
	"sync"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/spell"
)

// neverDeployed matches files that only describe policies: schemas, documentation, and the unit tests of KCL and CUE.
var neverDeployed = regexp.MustCompile(`schema\.|\.md\.|_test\.(k|cue)$`)

// comparison finds the changes that the rendered objects of two sides cannot show.
type comparison struct {
	old, now     *side
	whole        bool
	changed      []string
	selected     map[string]bool // see repo.Coverage; of both sides
	policyValues func() map[string][]string
	policySpecs  func() string // see specsOfPolicies; of both sides
	chartGraph   func() chartGraph
	selection    *selection // of both sides
	selectionNow *selection
	shown        map[string]bool // the files whose rules Report has
	Report
}

// Report is what differs between two sides, apart from their rendered objects.
type Report struct {
	Gaps     []repo.Gap
	Alone    []Alone
	Variants []Variant
	Rules    []rulediff.Change // of the files in Gaps and Alone
	Unread   []string          // the other changed files that were not read, as they are shown
}

// Unread returns a gap for each change that was not rendered: Failed if it changes a policy
// that the user can have read, NotJudged if it may alter a verdict in another way, and Noted if it is
// only worth naming. whole says that the roots are meant to cover the repository; otherwise the
// policies of other roots are left to other runs.
func Unread(ctx context.Context, old, now Side, whole bool) (Report, error) {
	sides, err := openSides(ctx, old, now)
	if err != nil {
		return Report{}, err
	}

	c := &comparison{old: sides[0], now: sides[1], whole: whole, changed: changedFiles(sides[0], sides[1]), selected: map[string]bool{}}
	c.shown = map[string]bool{}
	c.policyValues = sync.OnceValue(c.now.valuesOfPolicies)
	c.policySpecs = sync.OnceValue(func() string { return c.old.specsOfPolicies() + c.now.specsOfPolicies() })
	c.chartGraph = sync.OnceValue(func() chartGraph { return newChartGraph(c.old, c.now) })
	c.selection = newSelection(slices.Concat(old.Readings, now.Readings))
	c.selectionNow = newSelection(now.Readings)
	maps.Copy(c.selected, c.old.Selected)
	maps.Copy(c.selected, c.now.Selected)

	return repo.Guarded(now.Options.FileName(now.Path), func() Report {
		c.changed = c.leaveToCommand()
		leftToTools := c.checkToolInputs()
		charts := c.judgeCharts()
		rendered := map[string]bool{}
		for _, name := range c.changed {
			if !c.now.hasRead(name) && (!c.old.hasRead(name) || c.now.isBroken(name)) {
				if !leftToTools[name] && !charts.accountFor(name) {
					c.checkUnread(name)
				}
			} else if chart := c.now.renderedChartOf(name); chart != "" && !leftToTools[name] && !charts.haveFindingIn(chart) {
				rendered[chart] = true
			}
		}

		for _, chart := range slices.Sorted(maps.Keys(rendered)) {
			c.checkBranches(chart)
		}
		c.checkOpaque()
		c.checkLastDeployer(old.Result, now.Result)
		c.Gaps = append(c.Gaps, checkLeftOut(old, now, c.selection)...)
		c.checkUnjudgedFiles()
		c.listUnread(charts)
		c.listMovedSubmodules(ctx)
		c.showRules()
		c.Gaps = slices.Compact(c.Gaps)
		return c.Report
	})
}

// checkLastDeployer names a change after which Flux and Argo CD deploy nothing of the repository. Their
// folders then become roots, so the policies are still read although the cluster may lose them.
func (c *comparison) checkLastDeployer(old, now *repo.Result) {
	if old == nil || !old.Followed || (now != nil && now.Followed) {
		return
	}

	for _, file := range slices.Sorted(maps.Keys(old.Judged)) {
		if name := c.old.Name(file); c.now.hasRead(name) {
			c.notJudged(name, 0, "Flux or Argo CD no longer deploys anything of the repository, but its policies still count as installed")
			return
		}
	}
}

func (c *comparison) addGap(cause repo.Cause, name string, line int, text string) {
	c.Gaps = append(c.Gaps, repo.Gap{Cause: cause, File: c.now.Shown(name), Line: line, Text: spell.Printable(text)})
}

// notCompared begins the text of a change that stops nothing.
const notCompared = "not compared: "

func (c *comparison) note(name string, line int, text string) {
	c.addGap(repo.Noted, name, line, notCompared+text)
}

// notJudged records a change that may alter a verdict, unless the user has excluded its file.
func (c *comparison) notJudged(name string, line int, what string) {
	if c.now.Excludes(name) {
		c.note(name, line, what+", but it is excluded")
		return
	}
	c.addGap(repo.NotJudged, name, line, what)
}

// stop records a change that may change a policy, unless the user has excluded its file.
func (c *comparison) stop(name string, line int, what, advice string) {
	if c.now.Excludes(name) {
		c.note(name, line, what+", but it is excluded")
		return
	}
	c.Gaps = append(c.Gaps, repo.Failure(c.now.Shown(name), line, repo.Excludable(name, what, advice)))
}

// checkUnread judges a changed file that neither side has rendered.
func (c *comparison) checkUnread(name string) {
	what, isValues := c.policyChangeIn(name)
	switch tool := repo.ToolOf(name); {
	case what == "" || c.now.isFixture(name) || c.old.isFixture(name):
	case tool.Name != "":
		c.stop(name, 0, what+", but "+tool.Name+" is not run", tool.Advice())
	case c.now.isBroken(name):
		c.stop(name, 0, what, "correct what weir policy validate reports for the root that deploys it")
	case isValues:
		c.stop(name, 0, what, "if a local chart takes these values, compare them with --values")
	case yamltext.HasExtension(name) && !isHidden(name) && (!c.whole || c.isLeftOutOfItsFolder(name)):
		c.note(name, 0, what+", but the roots that were read do not deploy it")
	default:
		c.stop(name, 0, what, "compare the folder that deploys it with --root")
	}
}

// isLeftOutOfItsFolder reports whether the folder of an unread file is deployed, or was before the file was removed.
func (c *comparison) isLeftOutOfItsFolder(name string) bool {
	dir := path.Dir(name)
	return c.now.Visited[c.now.Path(dir)] || (!c.now.files[name] && c.old.Visited[c.old.Path(dir)])
}

// policyChangeIn says how the change of a file may change a policy; "" if there is no sign of that.
func (c *comparison) policyChangeIn(name string) (what string, isValues bool) {
	if neverDeployed.MatchString(path.Base(name)) {
		return "", false
	}

	old, now, ok := c.documents(name)
	if !ok && c.old.policyLines(name) != c.now.policyLines(name) {
		return "the file defines policies and has changed", false
	}
	if !ok {
		return "", false
	}

	changed := changedLeaves(documentLeaves(old), documentLeaves(now))
	isValues = !repo.IsKustomization(name) && !slices.ContainsFunc(append(old, now...), isObject)
	if setting := policySetting(changed, c.selected); setting != "" {
		return "the file changes " + setting, isValues
	}
	if dir := path.Dir(name); repo.IsKustomization(name) && c.now.isBroken(name) {
		if !slices.Equal(c.old.NamedPolicyFiles(dir), c.now.NamedPolicyFiles(dir)) {
			return "the file changes which policies are deployed", false
		}
	}
	if isValues && len(changed) > 0 {
		return c.policyChangeByValues(name, changed), true
	}
	return "", false
}
