package repo

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/internal/offline/manifests"
)

// noteUncovered records the interfaces without a policy that workloads ask for, if a chart is rendered on its own.
func (c *cluster) noteUncovered() {
	if len(c.rootCharts) == 0 {
		return
	}

	for _, o := range c.objects {
		if !o.IsWorkload() {
			continue
		}

		asked := map[string]any{}
		for path, value := range leavesOf(manifests.PlainValue(o.Node)) {
			isHostNetwork := strings.HasSuffix(path, ".spec.hostNetwork") && value == "true"
			if isHostNetwork || (isNetworkAnnotation(path) && value != "") {
				asked[path] = value
			}
		}
		if len(asked) > 0 {
			c.opaque[o.id(c.Namespace)+" with its interfaces"] = opaqueInput{
				name:           o.Kind() + " " + o.Name(),
				file:           o.file,
				line:           o.Node.Line,
				content:        asked,
				why:            uncoveredPod,
				besidePolicies: len(c.judged) > 0,
			}
		}
	}
}

// checkUncovered names an interface that a pod gains where no verdict can show it, because the policies are elsewhere.
func (c *comparison) checkUncovered(input opaqueInput, old, now leaves) {
	if input.besidePolicies || c.policySpecs() == "" {
		return
	}

	for _, path := range slices.Sorted(maps.Keys(now)) {
		switch {
		case now[path] == old[path]:
		case isNetworkAnnotation(path):
			c.notJudged(input.file, input.line, input.name+" asks for "+uncoveredNetwork)
		default:
			c.notJudged(input.file, input.line, input.name+" asks for hostNetwork, so no policy of the repository can select its pods")
		}
	}
}
