package changes

import (
	"path"
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// checkUnjudgedFiles looks for what checkUnread does not: labels, and other settings that policies depend on, in
// the changed files whose effect no verdict shows in full.
func (c *comparison) checkUnjudgedFiles() {
	for _, name := range c.changed {
		failed := c.now.isInFailedPart(name) || (!c.now.files[name] && c.old.isInFailedPart(name))
		editsRemote := c.now.EditsRemote[c.now.Path(name)]
		judged := (c.now.hasJudged(name) || c.old.hasJudged(name)) && !failed && !editsRemote
		if judged || neverDeployed.MatchString(path.Base(name)) {
			continue
		}

		what, hasObjects := c.unjudgedChangeIn(name)
		file := c.now.Shown(name)
		inFile := func(g repo.Gap) bool { return g.File == file }
		if what == "" || slices.ContainsFunc(c.Gaps, func(g repo.Gap) bool { return inFile(g) && g.Cause != repo.Noted }) {
			continue
		}

		// The first two say more than a note that the file may have already.
		switch {
		case failed:
			c.Gaps = slices.DeleteFunc(c.Gaps, inFile)
			c.notJudged(name, 0, "the file belongs to a part that cannot be read, and changes "+what)
		case editsRemote:
			c.Gaps = slices.DeleteFunc(c.Gaps, inFile)
			c.notJudged(name, 0, "the file applies to remote objects, and changes "+what)
		case !slices.ContainsFunc(c.Gaps, inFile) && !hasObjects && c.now.mayFeedPods(name):
			c.notJudged(name, 0, "the file is not rendered, and changes "+what)
		}
	}
}

// mayFeedPods reports whether another program may make pods of the compared clusters from a file without objects.
func (s *side) mayFeedPods(name string) bool {
	switch {
	case isHidden(name) || s.isFixture(name) || s.idle[s.Path(name)]:
		return false
	case s.chartOf(name) == "":
		return true
	case s.renderedChartOf(name) == "":
		return s.hasHelmfile()
	}
	return valuesName.MatchString(path.Base(name))
}

// unjudgedChangeIn returns "" for a change of a sort that cannot alter a verdict.
func (c *comparison) unjudgedChangeIn(name string) (what string, hasObjects bool) {
	oldText, newText := c.old.text(name), c.now.text(name)
	old, now, ok := c.documents(name)
	isRemoved := !c.now.files[name] // together with its pods

	if !ok {
		if isRemoved {
			return "", false
		}
		return firstChange(c.selection.labelsInText(withoutComments(oldText)), c.selection.labelsInText(withoutComments(newText))), false
	}

	hasObjects = slices.ContainsFunc(slices.Concat(old, now), isObject) || repo.IsKustomization(name)
	rules := func(docs []*yamltext.Object) leaves {
		return documentLeaves(slices.DeleteFunc(slices.Clone(docs), func(o *yamltext.Object) bool { return o.Kind() == "Ingress" || !hasRules(o) }))
	}
	if slices.ContainsFunc(changedLeaves(rules(old), rules(now)), func(leaf [2]string) bool { return !isHarmless(leaf) }) {
		return "an object of a network plugin", hasObjects
	}

	if isRemoved {
		return "", hasObjects
	}
	return c.selection.changedSetting(documentLeaves(old), documentLeaves(now)), hasObjects
}

func isObject(o *yamltext.Object) bool { return o.Text("apiVersion") != "" }

func withoutComments(text []byte) string {
	return commentLine.ReplaceAllString(string(yamltext.ASCII(text)), "")
}
