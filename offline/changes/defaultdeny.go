package changes

import (
	"maps"
	"reflect"
	"regexp"
	"slices"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// selectsAllPods saves opening each chart of a collection. It passes over the peers of rules, which lie deeper.
var selectsAllPods = regexp.MustCompile(`(?m)(^ {2,4}|[{,] *)(pod|endpoint)Selector:\s*(matchLabels:\s*)?(\{\s*\}|policyTypes:)`)

// mayDenyByDefault holds for each policy of Calico, because one without a selector is for all pods.
func mayDenyByDefault(template []byte) bool {
	return yamltext.Contains(template, "NetworkPolicy") && (yamltext.Contains(template, "projectcalico.org/v") || selectsAllPods.Match(template))
}

// findDefaultDenies returns those in the templates of all charts, also if their values switch them off.
func (j *judgedCharts) findDefaultDenies() (all []chartalone.DefaultDeny) {
	dirs := map[string]bool{}
	for name := range j.now.files {
		if text := j.now.text(name); mayDenyByDefault(text) && j.now.isTemplate(name) {
			dirs[j.now.chartOf(name)] = true
		}
	}

	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		if repo.IsExample(dir) || j.now.Excludes(dir) {
			continue
		}

		// A chart that cannot be opened gives no evidence.
		in, err := j.now.LoadAlone(dir)
		if err != nil {
			continue
		}
		in = j.now.Configure(in, repo.ChartSettings{})
		if ch, err := j.parser.Open(in); err == nil {
			all = append(all, ch.DefaultDenies()...)
		}
	}
	return all
}

// compareUnderDefaultDeny adds a second comparison for a chart of a collection. On its own, a chart's first policy for
// a pod can only deny. If another chart has isolated that pod, the same policy opens it.
// isIncluded tells the files of the default denies that the first comparison has.
func (j *judgedCharts) compareUnderDefaultDeny(deployed chartalone.Rendering, file, namespace string, isIncluded func(string) bool) {
	isKnown := slices.ContainsFunc(j.Alone, func(a Alone) bool { return reflect.DeepEqual(a.Without, &deployed) })
	if file == "" || isKnown {
		return
	}

	done := map[string]bool{} // directions
	for _, deny := range j.denies() {
		if done[deny.Direction] || isIncluded(deny.File) {
			continue
		}

		if denied, applies := deployed.Under(deny, namespace); applies {
			done[deny.Direction] = true
			j.Alone = append(j.Alone, Alone{
				Rendering: denied,
				File:      j.now.Shown(file),
				Reason:    "another chart denies by default",
				Namespace: namespace,
				Without:   &deployed,
			})
		}
	}
}
