package changes

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
)

// checkUncovered names an interface that a pod gains where no verdict can show it, because the policies are elsewhere.
func (c *comparison) checkUncovered(input repo.OpaqueInput, old, now leaves) {
	if input.BesidePolicies {
		return
	}

	for _, path := range slices.Sorted(maps.Keys(now)) {
		switch {
		case now[path] == old[path] || !asksForInterface(path, now[path]):
		case c.policySpecs() == "":
			return
		case isNetworkAnnotation(path):
			c.notJudged(input.File, input.Line, input.Name+" asks for "+uncoveredNetwork)
		default:
			c.notJudged(input.File, input.Line, input.Name+" asks for hostNetwork, so no policy of the repository can select its pods")
		}
	}
}

// asksForInterface reports whether a field gives a pod an interface that no policy covers.
func asksForInterface(path, value string) bool {
	isHostNetwork := strings.HasSuffix(path, ".spec.hostNetwork") && value == "true"
	return isHostNetwork || (isNetworkAnnotation(path) && value != "")
}
