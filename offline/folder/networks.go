package folder

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
)

// furtherNetworks describes the networks that pods ask Multus for, by namespace/name.
func furtherNetworks(snap *Snapshot) map[string]source.Problem {
	found := map[string]source.Problem{}
	for key, pod := range snap.Pods {
		var asked []string
		for _, annotation := range objects.NetworkAnnotations {
			if text := pod.Annotations[annotation]; text != "" {
				asked = append(asked, fmt.Sprintf("%s: %q", annotation, text))
			}
		}

		if len(asked) > 0 {
			place := snap.Places[key]
			found[key] = source.Problem{File: place.File, Line: place.Line, Text: strings.Join(asked, ", ")}
		}
	}
	return found
}
