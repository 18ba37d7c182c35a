package repo

import (
	"io/fs"
	"path/filepath"
	"strings"

	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"sigs.k8s.io/yaml"
)

// library is a library chart of the repository.
type library struct{ dir, version string }

// localChart returns the folder of a dependency of the chart in dir, or "". A collection names its own library by the
// address at which it publishes it. Another major version shows that a namesake is meant.
func (t *tree) localChart(dir string, d *chart.Dependency) (found string) {
	if local, ok := strings.CutPrefix(d.Repository, "file://"); ok {
		return filepath.Join(dir, local)
	}

	major := func(version string) string {
		number, _, _ := strings.Cut(strings.TrimLeft(version, "v^~>= "), ".")
		return number
	}
	distance := func(other string) int { return strings.Count(relative(dir, other), "..") }
	for _, l := range t.librariesNamed(d.Name) {
		fits := major(d.Version) == major(l.version) || chartutil.IsCompatibleRange(d.Version, l.version)
		if fits && l.dir != dir && (found == "" || distance(l.dir) < distance(found)) {
			found = l.dir
		}
	}
	return found
}

// noteOtherVersion treats a published library as remote too if the repository has moved on from its version.
func (c *cluster) noteOtherVersion(dir string, d *chart.Dependency, local *chart.Chart) {
	if !strings.HasPrefix(d.Repository, "file://") && !chartutil.IsCompatibleRange(d.Version, local.Metadata.Version) {
		c.noteChartOfFile(filepath.Join(dir, "Chart.yaml"), "", d.Name, d.Version)
	}
}

// librariesNamed searches the folder that is read. For a single chart, that is the folder around it.
func (t *tree) librariesNamed(name string) []library {
	if t.libraries != nil {
		return t.libraries[name]
	}

	t.libraries = map[string][]library{}
	start := t.dir
	if IsChart(start) && start != t.top {
		start = filepath.Dir(start)
	}
	_ = filepath.WalkDir(start, func(dir string, e fs.DirEntry, err error) error { // the function returns no error
		switch {
		case err != nil || !e.IsDir():
			return nil
		case dir != start && e.Name()[0] == '.':
			return fs.SkipDir
		case !IsChart(dir):
			return nil
		}

		if metadata := t.metadataOf(dir, "Chart.yaml"); metadata.Type == "library" {
			t.libraries[metadata.Name] = append(t.libraries[metadata.Name], library{dir, metadata.Version})
		}
		return fs.SkipDir // a copy inside a chart serves only that chart
	})
	return t.libraries[name]
}

// metadataOf is empty for a missing or wrong file. Loading the chart reports that.
func (t *tree) metadataOf(dir, file string) (metadata chart.Metadata) {
	text, _ := t.read(filepath.Join(dir, file))
	_ = yaml.Unmarshal(text, &metadata)
	return metadata
}
