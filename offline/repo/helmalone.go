package repo

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"

	"github.com/weirnet/weir/offline/chartalone"
)

// loadAlone fills in all that the releases of a chart share.
func (t *tree) loadAlone(dir string) (chartalone.Input, error) {
	files := &chartFiles{cluster: t.deploy(), paths: map[*common.File]string{}, lenient: true}
	ch, err := files.load(dir)

	// A dependency may be a link to a chart elsewhere, under whose name its changes are known.
	names := map[*common.File]string{}
	for template, file := range files.paths {
		target, err := t.resolve(filepath.Dir(file))
		if err != nil { // it is packed
			target = filepath.Dir(file)
		}
		names[template] = relative(t.dir, filepath.Join(target, filepath.Base(file)))
	}

	return chartalone.Input{
		Chart:        ch,
		Capabilities: t.capabilities(ChartSettings{}),
		FileOf:       func(template *common.File) string { return names[template] },
		Limit:        func(file string) func() { return limitTemplate("the template " + t.shown(filepath.Join(t.dir, file))) },
	}, err
}

// configure adds the settings of one release to a loaded chart.
func (t *tree) configure(in chartalone.Input, r ChartSettings) chartalone.Input {
	in.Chart = r.withDefaults(in.Chart)
	in.Values = r.Values
	in.Release = t.releaseOptions(r)
	in.Capabilities = t.capabilities(r)
	return in
}

// helmAlone renders each policy of a chart, also if the chart fails or switches it off. The pods come from an ordinary
// rendering, if that works.
func (c *cluster) helmAlone(dir string, r ChartSettings) ([]*object, error) {
	in, err := c.loadAlone(dir)
	if err != nil {
		return nil, err
	}
	ch, err := chartalone.NewParser().Open(c.configure(in, r))
	if err != nil {
		return nil, fmt.Errorf("helm: %w", err)
	}

	ordinary := c.deploy()
	objects, _ := ordinary.renderChart(dir, r, nil) // without them, pods are made from selectors
	objects = slices.DeleteFunc(objects, func(o *object) bool { return chartalone.IsPolicyKind(o.Kind()) })
	maps.Copy(c.Visited, ordinary.Visited)
	c.gaps = append(c.gaps, slices.DeleteFunc(ordinary.gaps, func(g Gap) bool { return g.Cause != Remote })...)

	for _, t := range ch.Policies() {
		file := filepath.Join(c.dir, t.File)
		if t.Err != nil {
			c.fail(file, 0, t.Err)
		}
		if len(t.Assumed) > 0 {
			c.gap(Noted, file, 0, path.Base(t.File)+" is rendered alone; assumed: "+strings.Join(t.Assumed, ", "))
		}

		template, _ := c.read(file) // only for the lines
		for _, policy := range t.Policies {
			text, _ := json.Marshal(policy) // it came from JSON
			parsed, err := parse(text, file)
			if err != nil {
				return nil, err
			}
			setLine(parsed[0].Node, lineOfKind(template, policy.Kind()))
			parsed[0].DefaultNamespace = r.namespace
			objects = append(objects, parsed[0])
		}
	}
	return objects, nil
}
