package changes

import (
	"cmp"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Alone holds the policies of a template before and after a change that no deployed rendering covers.
type Alone struct {
	chartalone.Rendering
	File      string // as it is shown
	Reason    string
	Namespace string // of the policies that name none

	// Without is set if the change is deployed, and Rendering only adds the default deny of another chart to both sides.
	// It holds the policies without that.
	Without *chartalone.Rendering
}

// judgedCharts tells what became of the changed charts. All its paths are relative.
type judgedCharts struct {
	*comparison
	graph    chartGraph
	parser   *chartalone.Parser
	moved    map[string]string // see movedCharts
	opened   map[string]bool   // charts, also as dependencies
	files    map[string]bool   // further files that went into them
	findings map[string]bool   // charts with a finding in one of their own files
	denies   func() []chartalone.DefaultDeny
	origins  map[chartalone.Release]origin // of the opened releases
}

// judgeCharts judges alone each change of a chart that its deployed renderings do not cover.
func (c *comparison) judgeCharts() *judgedCharts {
	j := &judgedCharts{
		comparison: c,
		graph:      c.chartGraph(),
		parser:     chartalone.NewParser(),
		opened:     map[string]bool{},
		files:      map[string]bool{},
		findings:   map[string]bool{},
		origins:    map[chartalone.Release]origin{},
	}

	j.moved = c.movedCharts(j.graph)
	j.denies = sync.OnceValue(j.findDefaultDenies)

	var releases []chartalone.Release
	dirs := j.affected()
	for _, dir := range dirs {
		if hasMoved := slices.ContainsFunc(dirs, func(other string) bool { return j.moved[other] == dir }); !hasMoved { // else its new folder stands for it
			releases = append(releases, j.open(dir)...)
		}
	}

	judged := chartalone.Judge(releases)
	for _, v := range judged.Variants {
		j.reportVariant(v)
	}
	for _, f := range judged.Findings {
		j.report(f)
	}
	j.reportLabels(judged.Labels)
	j.checkPassedValues()
	return j
}

// foldersOf returns where a chart is on each side.
func (j *judgedCharts) foldersOf(dir string) [2]string {
	return [2]string{cmp.Or(j.moved[dir], dir), dir}
}

// affected returns the charts that are deployed or stand on their own, and whose files have changed.
// A changed release counts too, unless its rendering shows all that it does.
func (j *judgedCharts) affected() (dirs []string) {
	changed, tops := j.changedCharts(j.graph), j.graph.tops()
	leftToOtherRuns := !j.whole && (len(j.now.Roots) > 0 || j.now.Destination != "")

	for _, dir := range slices.Sorted(maps.Keys(j.graph)) {
		old, now := j.old.usesOf(dir), j.now.usesOf(dir)
		if isDeployed := len(old)+len(now) > 0; !isDeployed && (!tops[dir] || leftToOtherRuns) {
			continue
		}

		hidesChange := slices.ContainsFunc(keysOf(old, now), func(key string) bool {
			was, inOld := old[key]
			is, inNew := now[key]
			if inOld == inNew && reflect.DeepEqual(was.ChartSettings, is.ChartSettings) {
				return false
			}
			return !was.Works() || !is.Works() || j.policiesReadHistory(dir)
		})
		if hidesChange || slices.ContainsFunc(j.graph.family(dir), func(member string) bool { return changed[member] }) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// policiesReadHistory reports whether a chart may give other policies at an upgrade, or in a real cluster.
func (j *judgedCharts) policiesReadHistory(dir string) bool {
	family := j.graph.family(dir)
	for name := range j.now.files {
		if !strings.Contains(name, "templates/") || !slices.Contains(family, j.graph.ownerOf(name)) {
			continue
		}
		if text := j.now.text(name); yamltext.PolicyKindLine.Match(text) && chartalone.ReadsHistory(text) {
			return true
		}
	}
	return false
}

func keysOf(old, now map[string]repo.ChartUse) []string {
	return sortedUnion(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(now)))
}

// chartSide is how one side of a release is opened.
type chartSide struct {
	repo.ChartSettings
	whyUnread  func(file string) string
	use        repo.ChartUse // zero if the side is not deployed
	valuesFile string        // a changed one that nothing deploys; may be empty
	isSecond   bool          // see chartalone.Input
}

func undeployed(r repo.ChartSettings) *chartSide {
	return &chartSide{ChartSettings: r, whyUnread: func(string) string { return "the chart is not deployed" }}
}

func (s *side) settingOf(u repo.ChartUse) *chartSide {
	return &chartSide{ChartSettings: u.ChartSettings, use: u, whyUnread: func(file string) string {
		switch {
		case !u.Works():
			return "the chart fails to render"
		case u.By.HasFailed(s.Path(file)) || slices.Contains(s.refused, s.Shown(file)):
			return "the template fails, or gives a wrong object"
		}
		return ""
	}}
}

// settingsOf returns both sides of each release of a chart. A failing release that one side lacks is nil there, so
// that all its policies count as changed.
func (j *judgedCharts) settingsOf(dir string) (all [][2]*chartSide) {
	sides := [2]*side{j.old, j.now}
	uses := [2]map[string]repo.ChartUse{j.old.usesOf(j.foldersOf(dir)[0]), j.now.usesOf(dir)}
	works := false
	for _, key := range keysOf(uses[0], uses[1]) {
		var pair [2]*chartSide
		for i, s := range sides {
			if u, ok := uses[i][key]; ok {
				pair[i] = s.settingOf(u)
				works = works || u.Works()
			} else if other := uses[1-i][key]; other.Works() {
				pair[i] = undeployed(other.ChartSettings)
			}
		}
		all = append(all, pair)
	}
	if len(all) == 0 {
		old := undeployed(repo.ChartSettings{Values: j.old.GivenValues()})
		now := undeployed(repo.ChartSettings{Values: j.now.GivenValues()})
		all = append(all, [2]*chartSide{old, now})
	}

	return slices.Concat(all, j.changedChoices(dir, works), j.changedDefaults(dir))
}

// changedChoices returns a release for each changed file of values in a chart. A plain file of a chart that
// renders needs none, because --values compares it exactly.
func (j *judgedCharts) changedChoices(dir string, renders bool) (all [][2]*chartSide) {
	for _, name := range j.changed {
		if j.graph.ownerOf(name) != dir || !j.holdsValues(dir, name) || (renders && yamltext.HasExtension(name)) {
			continue
		}

		old, oldErr := chartalone.ReadValues(j.old.text(name), !yamltext.HasExtension(name))
		now, newErr := chartalone.ReadValues(j.now.text(name), !yamltext.HasExtension(name))
		if cmp.Or(oldErr, newErr) == nil {
			all = append(all, [2]*chartSide{withFile(old, name), withFile(now, name)})
			j.files[name] = true
		}

		// The actions of such a file are not run, so its words must count too.
		if !yamltext.HasExtension(name) {
			j.files[name] = true
			if what, _ := j.policyChangeIn(name); what != "" {
				j.notJudged(name, 0, what+", and it is a template that is not run")
			}
		}
	}
	return all
}

func withFile(values map[string]any, name string) *chartSide {
	return &chartSide{
		ChartSettings: repo.ChartSettings{Values: values},
		whyUnread:     func(string) string { return "nothing renders the chart with " + name },
		valuesFile:    name,
	}
}

func (j *judgedCharts) holdsValues(dir, name string) bool {
	inChart := nameInChart(dir, name)
	isChoice := strings.Contains(inChart, "values") && inChart != "values.yaml" && !strings.Contains(inChart, "schema")
	if !isChoice || !yamltext.HasExtension(strings.TrimSuffix(name, ".gotmpl")) || strings.HasPrefix(inChart, "templates/") || j.now.isFixture(name) || j.now.isUnitTest(name) {
		return false
	}
	return !j.now.Excludes(name) && !yamltext.Contains(append([]byte("\n"), j.now.text(name)...), "\napiVersion:")
}

// open returns the releases of a chart, or none if a side cannot be loaded.
func (j *judgedCharts) open(dir string) (releases []chartalone.Release) {
	var inputs [2]chartalone.Input
	sides := [2]*side{j.old, j.now}
	for i, s := range sides {
		if folder := j.foldersOf(dir)[i]; s.IsChart(folder) {
			var err error
			if inputs[i], err = s.LoadAlone(folder); err != nil {
				return nil
			}
		}
	}

	var files []string
	for _, settings := range j.settingsOf(dir) {
		var r chartalone.Release
		for i, setting := range settings {
			in := inputs[i]
			if in.Chart == nil || setting == nil {
				continue
			}
			in = sides[i].Configure(in, setting.ChartSettings)
			in.WhyUnread = setting.whyUnread
			in.IsSecond = setting.isSecond
			in.IsPublished = setting.use.IsRoot()
			in.Mentions = func(word string) bool { return j.mentions(sides[i], j.foldersOf(dir)[i], word) }
			in.Render = j.helmFor(sides[i], j.foldersOf(dir)[i], setting)
			var err error
			if r[i], err = j.parser.Open(in); err != nil {
				j.notJudged(path.Join(dir, "Chart.yaml"), 0, "the chart has changed, and Helm refuses its values: "+err.Error())
				return nil
			}
			files = append(files, r[i].FilesRead()...)
		}
		releases = append(releases, r)

		j.origins[r] = origin{dir: dir, valuesFile: cmp.Or(settings[:]...).valuesFile}

		// A chart that Flux, Argo CD or kustomize installs meets the default denies of its real cluster instead.
		if now := settings[1]; now != nil && now.use.IsRoot() {
			deployed, file := r.Deployed()
			j.compareUnderDefaultDeny(deployed, file, r.Namespace(), func(deny string) bool { return now.use.By.Visited[j.now.Path(deny)] })
		}
	}

	for _, name := range files {
		j.files[name] = true
	}
	for _, folder := range j.foldersOf(dir) {
		for _, member := range j.graph.family(folder) {
			j.opened[member] = true
		}
	}
	return releases
}

func (j *judgedCharts) report(f chartalone.Finding) {
	for _, file := range append(f.Others, f.File) {
		j.findings[j.graph.ownerOf(file)] = true
	}
	if len(f.Kinds) > 0 && !slices.ContainsFunc(f.Kinds, func(kind string) bool { return !slices.Contains(j.now.SkipKinds, kind) }) {
		j.note(f.File, 0, "a "+f.Kinds[0]+" has changed, but its kind is skipped")
		return
	}
	if j.now.Excludes(f.File) { // a packed chart is loaded whole
		j.note(f.File, 0, "a policy has changed, but it is excluded")
		return
	}

	others := ""
	if len(f.Others) > 0 {
		others = "; the same change reaches " + spell.FirstFew(f.Others, 2)
	}
	for _, r := range f.Renderings {
		j.Alone = append(j.Alone, Alone{Rendering: r, File: j.now.Shown(f.File), Reason: f.Reason + others, Namespace: f.Namespace})
	}
	for _, d := range f.Doubts {
		if len(f.Renderings) == 0 {
			d.Text += " (" + f.Reason + others + ")"
		}
		j.notJudged(d.File, d.Line, d.Text)
	}
}

// reportLabels names the changed labels that a policy of the chart selects, or that concern any other one.
func (j *judgedCharts) reportLabels(changes []chartalone.LabelChange) {
	byFile := map[string][]chartalone.LabelChange{}
	for _, l := range changes {
		isKnown := slices.ContainsFunc(byFile[l.File], func(known chartalone.LabelChange) bool { return known.Label == l.Label })
		if !isKnown && (l.Selected || (l.ConcernsOtherCharts && j.isSelectedElsewhere(l))) {
			byFile[l.File] = append(byFile[l.File], l)
		}
	}

	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		var names []string
		for _, l := range byFile[file] {
			names = append(names, l.String())
		}
		j.findings[j.graph.ownerOf(file)] = true
		j.notJudged(file, byFile[file][0].Line, "a pod or namespace that was not rendered changes in what policies select: "+spell.FirstFew(names, 3))
	}
}

// isSelectedElsewhere reports whether a policy names a label, other than those with which its pod was rendered.
func (j *judgedCharts) isSelectedElsewhere(l chartalone.LabelChange) bool {
	if selected := l.SelectedIn(j.policySpecs()); !selected || l.RenderedIn == nil {
		return selected
	}
	rendered := j.graph.family(j.origins[*l.RenderedIn].dir)
	return l.SelectedIn(j.old.specsOfPolicies(rendered...) + j.now.specsOfPolicies(rendered...))
}

// specsOfPolicies returns the texts of all policies, also of those in templates, from their specs on.
func (s *side) specsOfPolicies(exceptCharts ...string) string {
	var b strings.Builder
	for name := range s.files {
		text := s.text(name)
		if !yamltext.Contains(text, "NetworkPolicy") || s.Excludes(name) || slices.Contains(exceptCharts, s.chartOf(name)) {
			continue
		}
		for part := range strings.SplitSeq(policyText(text), "kind:") {
			_, spec, _ := strings.Cut(part, "spec")
			b.WriteString(spec + "\n")
		}
	}
	return b.String()
}

// checkPassedValues looks for settings of policies in the values of a chart that was not rendered. No template need
// read them, because the chart may pass them on.
func (j *judgedCharts) checkPassedValues() {
	for _, name := range j.changed {
		dir := path.Dir(name)
		isUnread := path.Base(name) == "values.yaml" && j.opened[dir] && !j.now.hasRead(name) && !j.old.hasRead(name)
		if !isUnread || slices.Contains(slices.Collect(maps.Values(j.moved)), dir) || j.haveFindingIn(dir) {
			continue
		}

		old, _ := yamltext.ParseObjects(j.old.text(path.Join(j.foldersOf(dir)[0], "values.yaml"))) // the chart could be loaded
		now, _ := yamltext.ParseObjects(j.now.text(name))
		if setting := policySetting(changedLeaves(documentLeaves(old), documentLeaves(now)), nil); setting != "" {
			j.notJudged(name, 0, "the file changes "+setting+", from which a remote chart or an operator may make policies")
		}
	}
}

// accountFor reports whether the change of a file has been judged with its chart.
func (j *judgedCharts) accountFor(name string) bool {
	dir := j.graph.ownerOf(name)
	if !j.opened[dir] || j.now.Excludes(name) {
		return false
	}

	inChart := nameInChart(dir, name)
	isUnitTest := j.old.isUnitTest(name) || j.now.isUnitTest(name)
	return j.files[name] || isUnitTest || strings.HasPrefix(inChart, "templates/") || path.Dir(inChart) == "charts" ||
		slices.Contains([]string{"Chart.yaml", "requirements.yaml", "values.yaml", "values.schema.json"}, inChart)
}

func (j *judgedCharts) haveFindingIn(dir string) bool {
	return slices.ContainsFunc(j.graph.family(dir), func(member string) bool { return j.findings[member] })
}
