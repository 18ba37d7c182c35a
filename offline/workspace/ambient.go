package workspace

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// AmbientWarning names the namespaces whose pods call each other through the tunnel of Istio's ambient mode.
// Policies see only the tunnel's port there, so the verdict for another port may not be what happens.
// Commands print it after their answer, whose first line scripts read.
func AmbientWarning(file string, sketch simulate.Sketch) []source.Problem {
	isAmbient := func(labels map[string]string) bool { return labels["istio.io/dataplane-mode"] == "ambient" }

	namespaces := map[string]bool{}
	for name, labels := range sketch.Namespaces {
		if isAmbient(labels) {
			namespaces[name] = true
		}
	}
	for _, pod := range sketch.Pods {
		if isAmbient(pod.Labels) {
			namespaces[pod.Namespace] = true
		}
	}
	if len(namespaces) == 0 {
		return nil
	}

	text := "the tunnel of Istio's ambient mode in " + spell.FirstFew(slices.Sorted(maps.Keys(namespaces)), 5) +
		" is not judged; policies see its calls on 15008/TCP, so check that port too"
	return []source.Problem{{File: file, Warning: true, Text: text}}
}
