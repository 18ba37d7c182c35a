package repo

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"

	"github.com/weirnet/weir/offline/yamltext"
)

// Release is the use of a remote chart, with the values that the repository gives it.
type Release struct {
	Chart  string
	File   string
	Values map[string]any
	Err    error // why some values are missing
}

// Releases reads the values of the remote charts.
func (r *Result) Releases() (out []Release) {
	for _, key := range slices.Sorted(maps.Keys(r.releases)) {
		out = append(out, r.releases[key]())
	}
	return out
}

// Charts returns the names of the remote charts.
func (r *Result) Charts() (names []string) {
	for _, release := range r.Releases() {
		names = append(names, release.Chart)
	}
	return names
}

// scratch returns a copy of the cluster whose visits and gaps do not count.
func (c *cluster) scratch() *cluster {
	scratch := *c
	scratch.Coverage = newCoverage()
	scratch.gaps = nil
	return &scratch
}

// noteRelease gives read a copy of the cluster, because what it visits must not count as compared.
func (c *cluster) noteRelease(file, name string, read func(*cluster) (chart string, values map[string]any, err error)) {
	c.releases[file+"/"+name] = func() Release {
		chart, values, err := read(c.scratch())
		return Release{Chart: chart, File: c.shown(file), Values: values, Err: err}
	}
}

// remoteValues merges the files that a remote chart gets, for its OpaqueInput. One that is excluded or wrong stays
// unvisited, so that its changes are judged as those of any unread file.
func (c *cluster) remoteValues(dir string, names ...string) (all map[string]any) {
	for _, name := range names {
		file := filepath.Join(dir, name)
		text, err := c.read(file)
		if err != nil || c.excluded(file) {
			continue
		}
		if values, err := parseValues(text); err == nil {
			all = mergeValues(all, values)
			c.Visited[file] = true
		}
	}
	return all
}

// referencedValues returns those that a remote source takes from other sources. Its further files are remote too.
func (c *cluster) referencedValues(o *object, s argoSource) map[string]any {
	s.Helm.ValueFiles = slices.DeleteFunc(slices.Clone(s.Helm.ValueFiles), func(name string) bool { return !strings.HasPrefix(name, "$") })
	return c.remoteValues(c.dir, c.argoValueFiles(o, s, c.dir)...)
}

func (c *cluster) noteFluxRelease(o *object) {
	c.noteRelease(o.file, o.Name(), func(c *cluster) (string, map[string]any, error) {
		var spec struct {
			Values     map[string]any
			ValuesFrom []reference
		}
		malformed := decode(yamltext.Field(o.Node, "spec"), &spec)

		values, err := c.releaseValues(o, spec.ValuesFrom, spec.Values)
		for _, g := range c.gaps {
			err = errors.Join(err, fmt.Errorf("the %s are missing or encrypted", g.Text))
		}
		return c.fluxChartName(o), values, errors.Join(malformed, err)
	})
}

// fluxChartName returns the name of the chart that a HelmRelease installs, or else that of its source.
func (c *cluster) fluxChartName(o *object) string {
	if chart := o.Text("spec", "chart", "spec", "chart"); chart != "" {
		return chart
	}

	kind, name := o.Text("spec", "chartRef", "kind"), o.Text("spec", "chartRef", "name")
	if source := c.find(kind, o.Text("spec", "chartRef", "namespace"), name); source != nil && kind == "OCIRepository" {
		return path.Base(source.Text("spec", "url"))
	}
	return name
}

func (c *cluster) noteArgoRelease(o *object, s argoSource) {
	c.noteRelease(o.file, o.Name()+"/"+s.Chart, func(c *cluster) (string, map[string]any, error) {
		values, err := c.argoValues(o, s, filepath.Dir(o.file))
		return path.Base(s.Chart), values, err
	})
}

func (c *cluster) noteKustomizeRelease(file string, h types.HelmChart) {
	c.noteRelease(file, h.Name+"/"+h.ReleaseName, func(c *cluster) (_ string, values map[string]any, err error) {
		if h.ValuesFile != "" && h.ValuesMerge != "replace" {
			values, err = c.readValues(filepath.Dir(file), h.ValuesFile)
		}
		more, failed := c.readValues(filepath.Dir(file), h.AdditionalValuesFiles...)
		return h.Name, kustomizeValues(h, values, more), errors.Join(err, failed)
	})
}

func (c *cluster) noteDependency(dir, chart string, values map[string]any) {
	c.noteRelease(filepath.Join(dir, "Chart.yaml"), chart, func(*cluster) (string, map[string]any, error) { return chart, values, nil })
}

// Renders reports whether a release of the chart in a folder works.
func (r *Result) Renders(chart string) bool {
	for _, u := range r.ChartUses {
		if u.Chart == chart && u.Works() && !slices.ContainsFunc(r.Gaps, func(g Gap) bool { return g.Chart == chart }) {
			return true
		}
	}
	return false
}
