package changes

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

var (
	valuesName = regexp.MustCompile(`values|helmfile`)
	// chartFixture matches the folders in which a chart keeps the values of its own tests.
	chartFixture = regexp.MustCompile(`^((unit)?tests|ci|\.?fixtures)/`)
)

// chartOf returns the folder of the nearest chart around a file, or "".
func (s *side) chartOf(name string) string {
	for name != "." {
		name = path.Dir(name)
		if s.IsChart(name) {
			return name
		}
	}
	return ""
}

// nameInChart returns the path of a file from the folder of a chart around it.
func nameInChart(dir, name string) string { return strings.TrimPrefix(name, dir+"/") }

// renderedChartOf passes over subcharts.
func (s *side) renderedChartOf(name string) string {
	dir := s.chartOf(name)
	if dir == "" || len(s.usesOf(dir)) > 0 {
		return dir
	}
	return s.renderedChartOf(dir)
}

// usesOf returns the releases of a chart, by their keys.
func (s *side) usesOf(dir string) map[string]repo.ChartUse {
	uses := map[string]repo.ChartUse{}
	for _, u := range s.ChartUses {
		if u.Chart == dir {
			uses[u.Key] = u
		}
	}
	return uses
}

func (s *side) isTemplate(name string) bool {
	return strings.Contains("/"+name, "/templates/") && s.chartOf(name) != ""
}

func (s *side) isFixture(name string) bool {
	dir := s.chartOf(name)
	return dir != "" && chartFixture.MatchString(nameInChart(dir, name))
}

// isUnitTest reports whether a file is a suite of helm-unittest, wherever it lies.
func (s *side) isUnitTest(name string) bool {
	text := append([]byte("\n"), s.text(name)...)
	return yamltext.Contains(text, "\ntests:") && yamltext.Contains(text, "asserts:")
}

// variant is a file of values that the user did not ask for; nil: those with which the chart was rendered.
type variant []byte

// withValues takes a missing file for an empty one.
func (s *side) withValues(name string) variant { return append(s.text(name), '\n') }

// policiesOf renders only the policies of a chart, because its other templates may need further values.
func (s *side) policiesOf(dir string, v variant) ([]*yamltext.Object, error) {
	if !s.IsChart(dir) {
		return nil, nil
	}

	var r repo.ChartSettings
	if uses := s.usesOf(dir); len(uses) > 0 {
		r = uses[slices.Max(slices.Collect(maps.Keys(uses)))].ChartSettings
	}

	objects, err := s.RenderTemplates(dir, r, v, isNeededForPolicies)
	return slices.DeleteFunc(objects, func(o *yamltext.Object) bool { return !o.IsPolicy() }), err
}

func isNeededForPolicies(name string, template []byte) bool {
	needed := yamltext.Contains(template, "define ", "NetworkPolicy", "networkPolicy", "networkpolicy") || policyWord.MatchString(name)
	return needed && !strings.HasSuffix(name, ".txt")
}

// effect returns what the change does to the policies of a chart.
func (c *comparison) effect(dir string, v variant) (changed [][2]string, err error) {
	return policyChanges(dir, c.old, c.now, v, v)
}

// policyChanges compares the policies of two renderings of a chart.
func policyChanges(dir string, before, after *side, was, is variant) (changed [][2]string, err error) {
	old, oldErr := before.policiesOf(dir, was)
	now, newErr := after.policiesOf(dir, is)
	return changedLeaves(documentLeaves(old), documentLeaves(now)), cmp.Or(oldErr, newErr)
}

// policyChangeByValues tries an unread file of values on the chart around it. Without such a chart,
// it looks for a changed value that the template of any policy uses.
func (c *comparison) policyChangeByValues(name string, changed [][2]string) string {
	if dir := c.now.chartOf(name); dir != "" {
		before := c.now // so that no change of a template counts as one of this file
		if name == path.Join(dir, "values.yaml") {
			before = c.old
		}
		switch effect, err := policyChanges(dir, before, c.now, c.old.withValues(name), c.now.withValues(name)); {
		case err == nil && len(effect) > 0:
			return "these values have changed, and so have the policies that the chart makes with them"
		case err == nil:
			return ""
		}
	}

	if use := c.usedValueAmong(name, changed); use != "" {
		return "the file changes " + use + ", which the policies of a chart use"
	}
	return ""
}

// checkBranches looks for changes in a rendered chart that have run, and that only other values bring out.
func (c *comparison) checkBranches(dir string) {
	choices := c.now.ValuesChoices(dir)
	if len(choices) == 0 {
		return
	}

	if seen, _ := c.effect(dir, nil); len(seen) > 0 { // Read has reported what fails with these values
		return
	}

	for _, name := range choices {
		if c.now.hasRead(name) {
			continue
		}
		if effect, err := c.effect(dir, c.now.withValues(name)); err == nil && len(effect) > 0 {
			c.stop(name, 0, "with these values the change of the chart changes a policy", "compare them with --values")
		}
	}
}

func (s *side) hasHelmfile() bool {
	for name := range s.files {
		if repo.ToolOf(name) == repo.Helmfile && !s.Excludes(name) {
			return true
		}
	}
	return false
}
