package repo

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path"
	"slices"

	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/yamltext"
)

// IsChart reports whether a folder has a Chart.yaml.
func (f *Folder) IsChart(dir string) bool { return IsChart(f.Path(dir)) }

// ChartName is empty for a folder without a chart.
func (f *Folder) ChartName(dir string) string { return f.tree.chartName(f.Path(dir)) }

// DependenciesOf returns the charts of the repository that a chart uses directly.
func (f *Folder) DependenciesOf(dir string) (dirs []string) {
	var candidates []string
	entries, _ := os.ReadDir(f.Path(path.Join(dir, "charts"))) // most charts have none
	for _, e := range entries {
		candidates = append(candidates, path.Join(dir, "charts", e.Name()))
	}

	for _, name := range []string{"Chart.yaml", "requirements.yaml"} {
		for _, d := range f.tree.metadataOf(f.Path(dir), name).Dependencies {
			if local := f.tree.localChart(f.Path(dir), cmp.Or(d, &chart.Dependency{})); local != "" {
				candidates = append(candidates, f.Name(local))
			}
		}
	}

	for _, candidate := range candidates {
		if target, err := f.tree.resolve(f.Path(candidate)); err == nil && IsChart(target) {
			dirs = append(dirs, f.Name(target))
		}
	}
	return dirs
}

// GivenValues returns the values that the options give to every chart.
func (f *Folder) GivenValues() map[string]any { return f.tree.values }

// IsGivenValues reports whether a file goes into GivenValues.
func (f *Folder) IsGivenValues(name string) bool { return f.tree.isGivenValues(f.Path(name)) }

// ValuesChoices returns the files of values that a chart has beside its defaults.
func (f *Folder) ValuesChoices(dir string) []string {
	return f.names(f.tree.valuesChoices(f.Path(dir)))
}

// FitsChart reports whether a file looks like values for the chart in a folder.
func (f *Folder) FitsChart(name, dir string) bool { return f.tree.fitsChart(f.Path(name), f.Path(dir)) }

// LoadAlone returns all that the releases of a chart share. Call it inside Guarded.
func (f *Folder) LoadAlone(dir string) (chartalone.Input, error) {
	return f.tree.loadAlone(f.Path(dir))
}

// Configure adds the settings of one release to the result of LoadAlone.
func (f *Folder) Configure(in chartalone.Input, r ChartSettings) chartalone.Input {
	return f.tree.configure(in, r)
}

// RenderTemplates renders the wanted templates of a chart and its dependencies. The text values replaces
// the values of r, unless it is nil. Call it inside Guarded.
func (f *Folder) RenderTemplates(
	dir string, r ChartSettings, values []byte, wanted func(name string, text []byte) bool,
) (out []*yamltext.Object, err error) {
	if values != nil {
		if r.Values, err = parseValues(values); err != nil {
			return nil, err
		}
	}

	objects, err := f.tree.deploy().renderChart(f.Path(dir), r, func(ch *chart.Chart) { keepTemplates(ch, wanted) })
	for _, o := range objects {
		out = append(out, &o.Object)
	}
	return out, err
}

func keepTemplates(ch *chart.Chart, wanted func(name string, text []byte) bool) {
	ch.Templates = slices.DeleteFunc(slices.Clone(ch.Templates), func(t *common.File) bool { return !wanted(t.Name, t.Data) })
	for _, d := range ch.Dependencies() {
		keepTemplates(d, wanted)
	}
}

// ValuesWithoutSet is GivenValues without Options.Set.
func (f *Folder) ValuesWithoutSet() map[string]any { return f.tree.valuesWithoutSet() }

// RenderWith renders a release with further values, for chartalone.Input. Call it inside Guarded.
func (f *Folder) RenderWith(dir string, r ChartSettings, values map[string]any) (out chartalone.Objects, err error) {
	r.Values = mergeValues(r.Values, values)
	r.lenient = true
	c := f.tree.deploy()
	c.objects, err = c.renderChart(f.Path(dir), r, nil)
	if err != nil {
		return out, err
	}

	for _, o := range c.objects {
		if o.IsPolicy() {
			specs := []any{yamltext.PlainValue(yamltext.Field(o.Node, "spec")), yamltext.PlainValue(yamltext.Field(o.Node, "specs"))}
			text, _ := json.Marshal(specs) // without it, the rendering does not count
			out.Specs = append(out.Specs, string(text))
		}
	}
	out.Documents = c.documents()
	out.Partial = slices.ContainsFunc(c.gaps, func(g Gap) bool { return g.Cause != Unused && g.Cause != Noted })
	out.LeftOut = f.names(slices.Sorted(maps.Keys(c.failed)))
	return out, nil
}
