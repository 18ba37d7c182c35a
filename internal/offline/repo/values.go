package repo

import (
	"fmt"
	"path/filepath"

	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/strvals"
)

// flagValues returns the values that the user gives to every chart.
func flagValues(o Options) (map[string]any, error) {
	all := map[string]any{}
	for _, file := range o.ValueFiles {
		values, err := chartutil.ReadValuesFile(file)
		if err != nil {
			return nil, fmt.Errorf("--values %s: %w", file, err)
		}
		all = mergeValues(all, values)
	}
	for _, set := range o.Set {
		if err := strvals.ParseInto(set, all); err != nil {
			return nil, fmt.Errorf("--set: %w; give KEY=VALUE", err)
		}
	}
	return all, nil
}

// readValues merges files of values below a folder.
func (c *cluster) readValues(dir string, names ...string) (map[string]any, error) {
	all := map[string]any{}
	for _, name := range names {
		if remoteBase.MatchString(name) {
			return nil, fmt.Errorf("%s is not fetched, so copy it into the repository", name)
		}
		file := filepath.Join(dir, name)
		text, err := c.read(file)
		if err != nil {
			return nil, err
		}
		values, err := chartutil.ReadValues(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.shown(file), err)
		}
		c.visited[file], all = true, mergeValues(all, values)
	}
	return all, nil
}

// mergeValues returns new values, in which later layers win. A null stays, because it removes
// a default of the chart.
func mergeValues(layers ...map[string]any) map[string]any {
	out := map[string]any{}
	for _, layer := range layers {
		for key, value := range layer {
			if table, ok := value.(map[string]any); ok {
				below, _ := out[key].(map[string]any)
				value = mergeValues(below, table)
			}
			out[key] = value
		}
	}
	return out
}
