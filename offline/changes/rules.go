package changes

import (
	"bytes"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// WrittenRules returns the changed rules as the files have them. It renders nothing, so it works for any two folders.
func WrittenRules(ctx context.Context, old, now Side) (rules []rulediff.Change, err error) {
	sides, err := openSides(ctx, old, now)
	if err != nil {
		return nil, err
	}

	c := &comparison{old: sides[0], now: sides[1], changed: changedFiles(sides[0], sides[1])}
	for _, name := range c.policiesFirst(c.changed) {
		if !c.onlyDescribes(name) && !c.now.Excludes(name) && !c.hasMoved(name) {
			rules = append(rules, c.rulesIn(name)...)
		}
	}
	return rules, nil
}

// policiesFirst moves the files with a policy to the front. By name, a chart's _helpers.tpl would push them out of sight.
func (c *comparison) policiesFirst(names []string) []string {
	var first, rest []string
	for _, name := range names {
		if yamltext.PolicyKindLine.Match(c.old.text(name)) || yamltext.PolicyKindLine.Match(c.now.text(name)) {
			first = append(first, name)
		} else {
			rest = append(rest, name)
		}
	}
	return append(first, rest...)
}

// onlyDescribes reports whether a file is a schema, documentation or a test on either side.
func (c *comparison) onlyDescribes(name string) bool {
	return c.old.isNeverInput(name) || c.now.isNeverInput(name) || c.old.isUnitTest(name) || c.now.isUnitTest(name)
}

// documents returns both versions of a file, unless one of them is no plain YAML.
func (c *comparison) documents(name string) (old, now []*yamltext.Object, ok bool) {
	old, oldErr := yamltext.ParseObjects(c.old.text(name))
	now, newErr := yamltext.ParseObjects(c.now.text(name))
	return old, now, oldErr == nil && newErr == nil && yamltext.HasExtension(name) && !c.now.isTemplate(name)
}

// rulesIn returns the changed rules of a file: by their shape, or else as the lines that concern policies.
func (c *comparison) rulesIn(name string) []rulediff.Change {
	file := c.now.Shown(name)
	old, now, ok := c.documents(name)
	if !ok {
		return rulediff.ByText(file, c.old.policyLines(name), c.now.policyLines(name))
	}
	if rules := c.shapesIn(name); len(rules) > 0 {
		return rules
	}
	return changedSettings(file, changedLeaves(documentLeaves(old), documentLeaves(now)), documentLeaves(now))
}

// policyLines returns the parts of a template or a program that define policies.
func (s *side) policyLines(name string) string {
	text := policyText(s.text(name))
	if yamltext.HasExtension(strings.TrimSuffix(name, ".gotmpl")) && !s.isTemplate(name) {
		return policyBlocks(text)
	}
	return text
}

// changedSettings shows the changed values below a key such as networkPolicy.
func changedSettings(file string, changed [][2]string, now leaves) []rulediff.Change {
	isNew := map[[2]string]bool{}
	for _, leaf := range changedLeaves(nil, now) {
		isNew[leaf] = true
	}

	texts := map[bool]string{}
	for _, leaf := range changed {
		if policyWord.MatchString(leaf[0]) {
			texts[isNew[leaf]] += strings.TrimPrefix(leaf[0], ".") + ": " + leaf[1] + "\n"
		}
	}
	return rulediff.ByText(file, texts[false], texts[true])
}

// shapesIn returns the changed rules that a plain file has anywhere.
func (c *comparison) shapesIn(name string) []rulediff.Change {
	old, now, ok := c.documents(name)
	if !ok {
		return nil
	}
	return shapesBetween(c.now.Shown(name), valuesOf(slices.DeleteFunc(old, hasNoRules)), valuesOf(slices.DeleteFunc(now, hasNoRules)))
}

// hasNoRules reports whether an object is known to decide no verdict, so that its selectors are no peers.
// Data and deployers may hold the values of a chart.
func hasNoRules(o *yamltext.Object) bool {
	mayHoldValues := o.Group() == "" || o.Group() == "argoproj.io"
	return manifest.IsHarmlessKind(o.Group(), o.Kind()) && !mayHoldValues && !holdsPolicy(o)
}

func shapesBetween(file string, old, now any) []rulediff.Change {
	return rulediff.ByShape(file, withTextsParsed(old), withTextsParsed(now))
}

// valuesOf leaves out schemas, whose properties are named like the fields of rules.
func valuesOf(docs []*yamltext.Object) (values []any) {
	for _, o := range docs {
		if o.Kind() != "CustomResourceDefinition" && yamltext.KeyIndex(o.Node, "$schema") < 0 {
			values = append(values, yamltext.PlainValue(o.Node))
		}
	}
	return values
}

// withTextsParsed replaces each text that is YAML, such as a patch or the values of an Application, by its documents.
func withTextsParsed(value any) any {
	switch v := value.(type) {
	case map[string]any:
		parsed := make(map[string]any, len(v))
		for key, child := range v {
			parsed[key] = withTextsParsed(child)
		}
		return parsed
	case []any:
		parsed := make([]any, len(v))
		for i, child := range v {
			parsed[i] = withTextsParsed(child)
		}
		return parsed
	case string:
		if strings.Contains(v, ": ") || strings.Contains(v, ":\n") {
			if docs, err := yamltext.ParseObjects([]byte(v)); err == nil {
				return valuesOf(docs)
			}
		}
	}
	return value
}

// listUnread fills Report.Unread. A changed rule in such a file is not judged, unless something has been said about it.
func (c *comparison) listUnread(charts *judgedCharts) {
	all := maps.Clone(c.old.all)
	maps.Copy(all, c.now.all)

	for _, name := range slices.Sorted(maps.Keys(all)) {
		isRead := c.old.hasUsed(name) || c.now.hasUsed(name)
		if path.Base(name) == ".weir.yaml" || !c.differs(name) || (isRead && !c.now.isBroken(name)) {
			continue
		}

		file := c.now.Shown(name)
		isNamed := slices.ContainsFunc(c.Gaps, func(g repo.Gap) bool { return g.File == file })
		isInChart := charts.accountFor(name)
		isLeftToRender := !slices.Contains(c.changed, name)
		switch {
		case isNamed || (isInChart && charts.haveFindingIn(charts.graph.ownerOf(name))):
		case isInChart || isLeftToRender || c.onlyDescribes(name) || c.hasMoved(name) || len(c.shapesIn(name)) == 0:
			c.Unread = append(c.Unread, file)
		default:
			c.notJudged(name, 0, "the file is not rendered, and changes a rule")
		}
	}
}

// listMovedSubmodules adds those that have another commit to Report.Unread. A revision has none of their files.
func (c *comparison) listMovedSubmodules(ctx context.Context) {
	old, now := c.old.Submodules(ctx), c.now.Submodules(ctx)
	for _, name := range sortedUnion(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(now))) {
		if old[name] != now[name] {
			c.Unread = append(c.Unread, c.now.Shown(name))
		}
	}
}

// differs takes a file that cannot be read for an empty one.
func (c *comparison) differs(name string) bool {
	return !bytes.Equal(c.old.text(name), c.now.text(name))
}

// hasUsed is stricter than hasRead: an agent's reader passes over files without objects, an environment without policies
// has no verdicts, and nobody knows what SOPS has encrypted.
func (s *side) hasUsed(name string) bool {
	isRead := s.hasRead(name) || (s.Visited[s.Path(name)] && !s.isBroken(name))
	if s.plain {
		isRead = isRead && s.isManifest(name)
	} else if !isRead && yamltext.HasExtension(name) {
		isRead = yamltext.Contains(s.text(name), "kind: "+k8s.KindTest) && s.isManifest(name)
	}
	return isRead && !s.idle[s.Path(name)] && !yamltext.Contains(s.text(name), "ENC[")
}

// showRules adds the rules of the changed files that have no verdicts, unless the user has excluded them.
func (c *comparison) showRules() {
	wanted, named := map[string]bool{}, map[string]bool{}
	for _, g := range c.Gaps {
		wanted[g.File] = wanted[g.File] || g.Cause != repo.Noted
		named[g.File] = true
	}
	for _, a := range c.Alone {
		wanted[a.File] = wanted[a.File] || a.Without == nil
	}

	for _, name := range c.policiesFirst(changedFiles(c.old, c.now)) {
		file := c.now.Shown(name)
		isWanted := wanted[file] || wanted[c.old.Shown(name)] // a removed object is named at its old place
		isUndeployed := named[file] && !c.old.hasRead(name) && !c.now.hasRead(name) && !c.now.Excludes(name) && !c.hasMoved(name)
		if (!isWanted && !isUndeployed) || c.shown[name] {
			continue
		}

		rules := c.rulesIn(name)
		if len(rules) == 0 && isWanted && c.now.isTemplate(name) { // such as a definition that a policy includes
			rules = rulediff.ByText(file, withoutComments(c.old.text(name)), withoutComments(c.now.text(name)))
		}
		c.Rules = append(c.Rules, rules...)
	}
}
