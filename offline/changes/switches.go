package changes

import (
	"bytes"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/repo"
)

// Variant is a chart as Helm renders it with values that bring out a change which no deployed rendering covers.
// Its Files are as they are shown.
type Variant struct {
	chartalone.Variant
	Chart      string // its folder, as it is shown
	ValuesFile string // see chartSide
}

// origin tells from what a release was opened.
type origin struct{ dir, valuesFile string }

// helmFor returns chartalone.Input.Render. That is nil if the chart may be installed with values that are not known,
// because the other policies of that cluster matter then.
func (j *judgedCharts) helmFor(s *side, dir string, setting *chartSide) func(map[string]any) (chartalone.Objects, error) {
	isPlain := func(file string) bool { return j.graph.ownerOf(s.Name(file)) == "" }
	isInCluster := !setting.use.IsRoot() || slices.ContainsFunc(slices.Collect(maps.Keys(s.Judged)), isPlain)
	hasUnknownValues := (!setting.use.Works() && isInCluster) || strings.HasSuffix(setting.valuesFile, ".gotmpl") || s.hasHelmfile()
	if hasUnknownValues || slices.ContainsFunc(s.SkipKinds, chartalone.IsPolicyKind) {
		return nil
	}

	return func(values map[string]any) (chartalone.Objects, error) {
		return s.RenderWith(dir, setting.ChartSettings, values)
	}
}

// mentions is chartalone.Input.Mentions for the chart in dir. Unrelated charts may have options of the same name.
func (j *judgedCharts) mentions(s *side, dir, word string) bool {
	owners := append([]string{""}, j.graph.family(dir)...)
	for name := range s.files {
		if slices.Contains(owners, j.graph.ownerOf(name)) && bytes.Contains(s.text(name), []byte(word)) {
			return true
		}
	}
	return false
}

// changedDefaults returns a release without the values of --set, which would hide the change of a default from the
// users of a published chart.
func (j *judgedCharts) changedDefaults(dir string) [][2]*chartSide {
	mayAlterDefaults := func(name string) bool {
		mayHoldSwitch := path.Base(name) == "values.yaml" || (j.now.isTemplate(name) && policyWord.Match(j.old.text(name)))
		return mayHoldSwitch && slices.Contains(j.graph.family(dir), j.graph.ownerOf(name))
	}
	isInstalled := false
	for _, use := range j.now.usesOf(dir) {
		isInstalled = isInstalled || !use.IsRoot()
	}
	if len(j.now.Set) == 0 || isInstalled || !slices.ContainsFunc(j.changed, mayAlterDefaults) {
		return nil
	}

	var pair [2]*chartSide
	for i, s := range []*side{j.old, j.now} {
		pair[i] = &chartSide{
			ChartSettings: repo.ChartSettings{Values: s.ValuesWithoutSet()},
			whyUnread:     func(string) string { return "the values of --set hide a changed default" },
			isSecond:      true,
		}
	}
	return [][2]*chartSide{pair}
}

func (j *judgedCharts) reportVariant(v chartalone.Variant) {
	dir := j.origins[v.Release].dir
	if !reflect.DeepEqual(v.Policies.Old, v.Policies.Now) {
		j.findings[dir] = true
		isOwn := func(deny string) bool { return slices.Contains(j.graph.family(dir), j.graph.ownerOf(deny)) }
		j.compareUnderDefaultDeny(v.Policies, v.Files[0], v.Release.Namespace(), isOwn)
	}

	for i, file := range v.Files {
		v.Files[i] = j.now.Shown(file)
	}
	j.Variants = append(j.Variants, Variant{Variant: v, Chart: j.now.Shown(dir), ValuesFile: j.origins[v.Release].valuesFile})
}
