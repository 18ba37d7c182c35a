package repo

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
)

// Choice says how an environment differs from the chosen one. Paths are relative, so that they hold for both sides.
type Choice struct {
	Root, Values, Destination string
	Files                     []string // of a root of plain files; nil for any other root
	ChartValues               []string // in place of Values: files that only the chart in their folder gets
	Unset                     []string // the entries of Options.Set that are left out
}

// String returns the name of the environment.
func (h Choice) String() string {
	parts := append([]string{cmp.Or(h.Values, h.Root)}, h.ChartValues...)
	if h.Destination != "" {
		parts = append(parts, "cluster "+h.Destination)
	}
	for _, entry := range h.Unset {
		parts = append(parts, "without set "+entry)
	}
	return strings.TrimPrefix(strings.Join(parts, ", "), ", ")
}

// Candidate is a folder that may be the root of an environment.
type Candidate struct {
	Dir     string
	Plain   bool     // neither a chart nor a kustomization
	IsChart bool     // and no kustomization
	Files   []string // of a plain one
	Named   []string // its own files, and all that its kustomizations name
}

// Candidates returns the possible roots without rendering them.
func (f *Folder) Candidates() (all []Candidate) {
	for _, r := range f.tree.candidates(f.inventory()) {
		c := Candidate{Dir: f.Name(r.dir), Plain: r.plain, Named: f.names(slices.Sorted(maps.Keys(r.named)))}
		if r.plain {
			c.Files = f.names(r.paths)
		} else {
			c.IsChart = IsChart(r.dir) && KustomizationIn(r.dir) == ""
		}
		all = append(all, c)
	}
	return all
}

// Deployers returns the files and charts that seem to hold objects of Flux or Argo CD.
func (f *Folder) Deployers() []string {
	return f.names(slices.Sorted(maps.Keys(f.inventory().deployers)))
}

// Render returns what another environment deploys. The result is empty if the folder lacks its root or its values.
func (f *Folder) Render(h Choice) (*Result, error) {
	has := func(name string) bool { return exists(f.Path(name)) }
	lacksChartValues := len(h.ChartValues) > 0 && !slices.ContainsFunc(h.ChartValues, has)
	if !has(h.Root) || !has(h.Values) || lacksChartValues {
		return &Result{}, nil
	}
	return Guarded(h.String(), func() *Result { return f.renderChoice(h) })
}

func (f *Folder) renderChoice(h Choice) *Result {
	t := f.treeFor(h)
	c, err := f.deployChoice(t, h)
	if err != nil {
		c = t.deploy()
		c.fail(f.Path(cmp.Or(h.Values, h.Root)), 0, err)
	}
	if names := c.destinationNames(); t.Destination == "" && len(names) > 1 {
		return &Result{OtherDestinations: names}
	}

	for _, name := range t.OwnValues {
		c.Visited[f.Path(name)] = true
	}
	c.applyKyverno()
	r := c.result()
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g Gap) bool { return g.Cause == Unused })

	hasItsPods := slices.ContainsFunc(c.objects, func(o *object) bool { return o.IsWorkload() && (h.Root == "" || f.visited[o.file]) })
	r.Partial = r.Partial || !hasItsPods // a root with none of the chosen workloads may share its cluster with others
	return r
}

// treeFor returns a tree with the options of a choice. Its values replace the last of the chosen
// ones, because those before it are usually common to all environments.
func (f *Folder) treeFor(h Choice) *tree {
	t := *f.tree
	t.Set = slices.DeleteFunc(slices.Clone(t.Set), func(entry string) bool { return slices.Contains(h.Unset, entry) })
	t.chartValues = map[string]string{}
	for _, name := range h.ChartValues {
		t.chartValues[f.Path(path.Dir(name))] = path.Base(name)
	}

	if h.Root != "" || len(h.ChartValues) > 0 {
		t.OwnValues = nil
	}
	if h.Values != "" {
		t.OwnValues = append(slices.Clone(t.OwnValues[:max(0, len(t.OwnValues)-1)]), h.Values)
	}
	if h.Destination != "" {
		t.Destination = h.Destination
		t.ClusterLabels = nil
	}
	return &t
}

func (f *Folder) deployChoice(t *tree, h Choice) (_ *cluster, err error) {
	if t.values, err = t.givenValues(); err != nil {
		return nil, err
	}
	if h.Root == "" {
		return t.choose(f.inventory())
	}

	r := &root{dir: f.Path(h.Root), plain: h.Files != nil}
	for _, name := range h.Files {
		r.paths = append(r.paths, f.Path(name))
	}
	if !r.plain && (IsChart(r.dir) || KustomizationIn(r.dir) != "") {
		r.paths = []string{r.dir}
	}
	return t.deploy(r), nil
}
