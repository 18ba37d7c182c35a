package repo

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/strvals"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/weirnet/weir/offline/yamltext"
	input "github.com/weirnet/weir/pkg/source/manifest"
)

// givenValues returns the values that the user gives to every chart.
func (t *tree) givenValues() (map[string]any, error) {
	all, err := t.deploy().readValues(t.dir, t.OwnValues...)
	if err != nil {
		return nil, fmt.Errorf("values: %w; correct the file, or its name in the settings", err)
	}

	for _, file := range t.ValueFiles {
		text, err := input.ReadGiven(file, input.MaxValuesBytes)
		if err != nil {
			return nil, fmt.Errorf("--values %s: %w", file, err)
		}
		values, err := parseValues(text)
		if err != nil {
			return nil, fmt.Errorf("--values %s: %w", file, err)
		}
		all = mergeValues(all, values)
	}
	for _, set := range t.Set {
		if err := strvals.ParseInto(set, all); err != nil {
			return nil, fmt.Errorf("--set: %w; give KEY=VALUE", err)
		}
	}
	return all, nil
}

// valuesWithoutSet is givenValues without Options.Set.
func (t *tree) valuesWithoutSet() map[string]any {
	without := *t
	without.Set = nil
	values, _ := without.givenValues() // the same files were read before
	return values
}

// forcedSwitches returns the entries KEY=true of Options.Set, each with the value that a release would have had without it.
func (t *tree) forcedSwitches(release map[string]any) map[string]any {
	if len(t.Set) == 0 {
		return nil
	}

	own := common.Values(mergeValues(release, t.valuesWithoutSet()))
	forced := map[string]any{}
	for _, entry := range t.Set {
		if key, ok := strings.CutSuffix(entry, "=true"); ok {
			forced[entry], _ = own.PathValue(key) // nil stands for the chart's default
		}
	}
	return forced
}

// rootValues returns those that Choice.ChartValues gives to a chart.
func (c *cluster) rootValues(dir string) (map[string]any, error) {
	name := c.chartValues[dir]
	if name == "" || !exists(filepath.Join(dir, name)) {
		return nil, nil
	}
	return c.readValues(dir, name)
}

// isGivenValues reports whether givenValues reads a file.
func (t *tree) isGivenValues(file string) bool {
	return slices.ContainsFunc(t.OwnValues, func(name string) bool { return filepath.Join(t.dir, name) == file }) ||
		slices.ContainsFunc(t.ValueFiles, func(name string) bool {
			target, err := realPath(name)
			return err == nil && target == file
		})
}

// valuesChoices returns the files of values that a chart has beside its defaults.
func (t *tree) valuesChoices(dir string) (files []string) {
	entries, _ := os.ReadDir(dir) // rendering reports the error
	for _, e := range entries {
		name, file := e.Name(), filepath.Join(dir, e.Name())
		namesValues := strings.Contains(name, "values") && name != "values.yaml" && !strings.Contains(name, "schema")
		if namesValues && yamltext.HasExtension(name) && IsChart(dir) && !t.excluded(file) {
			files = append(files, file)
		}
	}
	return files
}

// fitsChart reports whether a file has no object, and mostly keys of a chart's defaults.
func (t *tree) fitsChart(file, chart string) bool {
	if !yamltext.HasExtension(file) || t.excluded(file) {
		return false
	}

	values, _ := t.deploy().readValues(file, ".") // a wrong file has no keys
	defaults, _ := t.deploy().readValues(chart, "values.yaml")
	known := 0
	for key := range values {
		if _, ok := defaults[key]; ok {
			known++
		}
	}
	return values["apiVersion"] == nil && 2*known > len(values)
}

// offerValues names the choices of a chart that is rendered with its defaults.
func (c *cluster) offerValues(dir string) {
	if len(c.OwnValues)+len(c.ValueFiles) == 0 {
		for _, file := range c.valuesChoices(dir) {
			c.gap(Unused, file, 0, "set by other values than a chart's defaults (choose a file with --values)")
		}
	}
}

// readValues merges files of values below a folder.
func (c *cluster) readValues(dir string, names ...string) (map[string]any, error) {
	return c.readValuesBy(parseValues, dir, names...)
}

func (c *cluster) readValuesBy(parse func([]byte) (map[string]any, error), dir string, names ...string) (map[string]any, error) {
	all := map[string]any{}
	for _, name := range names {
		text, err := c.readBesideChart(dir, name)
		if err != nil {
			return nil, err
		}
		values, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.shown(filepath.Join(dir, name)), err)
		}
		all = mergeValues(all, values)
	}
	return all, nil
}

// readBesideChart returns a file that a deployer gives to the chart in dir.
func (c *cluster) readBesideChart(dir, name string) ([]byte, error) {
	if local, ok := strings.CutPrefix(name, "secrets://"); ok && !remoteBase.MatchString(local) {
		return c.readEncrypted(filepath.Join(dir, local))
	}
	if remoteBase.MatchString(name) {
		return nil, fmt.Errorf("%s is not fetched, so copy it into the repository", name)
	}

	file := filepath.Join(dir, name)
	text, err := c.read(file)
	if err != nil {
		return nil, err
	}
	c.Visited[file] = true
	return text, nil
}

// withDefaults returns the chart as the deployer packs it.
func (r ChartSettings) withDefaults(ch *chart.Chart) *chart.Chart {
	if r.defaults == nil || ch == nil {
		return ch
	}

	packed := *ch
	packed.Values = mergeValues(r.defaults)
	return &packed
}

// readEncrypted returns values of the plugin helm-secrets as they are. A ciphertext of SOPS is no valid label, CIDR
// or port, so a policy that holds one is refused. The file does not count as visited, so that its changes are looked at.
func (c *cluster) readEncrypted(file string) ([]byte, error) {
	text, err := c.read(file)
	if err != nil {
		return nil, err
	}
	if yamltext.Contains(text, ",type:bool]") { // its ciphertext would always be true
		return nil, &fixableError{cause: c.shown(file) + " has an encrypted switch", fix: "move its booleans into a plain file of values"}
	}

	c.gap(Noted, file, 0, "values at secrets:// are not decrypted, so charts see their ciphertext")
	return text, nil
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

// kustomizeValues merges the values of an entry of helmCharts with those of its valuesFile and its additionalValuesFiles.
func kustomizeValues(h types.HelmChart, ofFile, additional map[string]any) map[string]any {
	switch h.ValuesMerge {
	case "replace":
		return mergeValues(h.ValuesInline, additional)
	case "merge":
		return mergeValues(h.ValuesInline, ofFile, additional)
	}
	return mergeValues(ofFile, h.ValuesInline, additional)
}

// withNullsAsText returns a copy in which each null of a mapping is the text "null".
// Such a null removes a default of a chart, so a comparison must not take it for a missing key.
func withNullsAsText(value any) any {
	switch v := value.(type) {
	case map[string]any:
		out := map[string]any{}
		for key, child := range v {
			if child == nil {
				child = "null"
			}
			out[key] = withNullsAsText(child)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, child := range v {
			out[i] = withNullsAsText(child)
		}
		return out
	}
	return value
}

// parseValues merges all documents of a file, as Helm 4 does.
func parseValues(text []byte) (map[string]any, error) {
	return loader.LoadValues(bytes.NewReader(yamltext.UTF8(text)))
}

// parseFirstDocument reads values as Flux does, also with Helm 4.
func parseFirstDocument(text []byte) (map[string]any, error) { return common.ReadValues(text) }
