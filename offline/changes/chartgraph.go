package changes

import (
	"bytes"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
)

// chartGraph holds the charts of both sides, each with the charts of the repository that it has as dependencies.
// All its paths are relative.
type chartGraph map[string][]string

func newChartGraph(sides ...*side) chartGraph {
	g := chartGraph{}
	for _, s := range sides {
		for name := range s.files {
			if dir := path.Dir(name); path.Base(name) == "Chart.yaml" && !s.Excludes(name) {
				g[dir] = sortedUnion(g[dir], s.DependenciesOf(dir))
			}
		}
	}
	return g
}

// family returns a chart, and all on which it depends.
func (g chartGraph) family(dir string) []string {
	all := []string{dir}
	for i := 0; i < len(all); i++ {
		for _, d := range g[all[i]] {
			if !slices.Contains(all, d) {
				all = append(all, d)
			}
		}
	}
	return all
}

// ownerOf returns the nearest chart around a file, or "".
func (g chartGraph) ownerOf(name string) string {
	for name != "." && name != "/" {
		name = path.Dir(name)
		if _, ok := g[name]; ok {
			return name
		}
	}
	return ""
}

// tops returns the charts that are no dependency of another.
func (g chartGraph) tops() map[string]bool {
	tops := map[string]bool{}
	for dir := range g {
		tops[dir] = true
	}
	for _, dependencies := range g {
		for _, d := range dependencies {
			delete(tops, d)
		}
	}
	return tops
}

// movedCharts returns the former folder of each new chart that has the name of a deleted one.
func (c *comparison) movedCharts(g chartGraph) map[string]string {
	dirs := slices.Sorted(maps.Keys(g))
	deleted := map[string]string{}
	for _, dir := range dirs {
		if !c.now.IsChart(dir) {
			deleted[c.old.ChartName(dir)] = dir
		}
	}

	moved := map[string]string{}
	for _, dir := range dirs {
		if c.old.IsChart(dir) {
			continue
		}
		if name := c.now.ChartName(dir); deleted[name] != "" {
			moved[dir] = deleted[name]
			delete(deleted, name)
		}
	}
	return moved
}

// changedCharts returns those with a changed file of their own.
func (c *comparison) changedCharts(g chartGraph) map[string]bool {
	changed := map[string]bool{}
	for _, name := range c.changed {
		changed[g.ownerOf(name)] = true
	}
	for _, dir := range slices.Sorted(maps.Keys(g)) {
		changed[dir] = changed[dir] || c.hasOtherChange(dir, c.old) || c.hasOtherChange(dir, c.now)
	}
	return changed
}

// hasOtherChange compares the files of a chart that the sides do not list: templates may have any name, and read any file.
func (c *comparison) hasOtherChange(dir string, on *side) (found bool) {
	_ = filepath.WalkDir(on.Path(dir), func(file string, e fs.DirEntry, err error) error { // the function returns no error
		name := on.Name(file)
		switch {
		case err != nil || name == dir:
		case e.IsDir() && (e.Name() == ".git" || on.IsChart(name)):
			return fs.SkipDir
		case e.IsDir() || on.files[name] || slices.Contains([]string{".md", ".png", ".jpg", ".svg"}, path.Ext(name)):
		case !bytes.Equal(c.old.text(name), c.now.text(name)):
			found = true
			return fs.SkipAll
		}
		return nil
	})
	return found
}
