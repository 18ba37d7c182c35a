package mesh

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/util/spell"
)

// addDoubts notes what the operator has found out about the backends of a copy.
func (s *Service) addDoubts(slice discoveryv1.EndpointSlice) {
	var byReason map[string][]string
	if err := json.Unmarshal([]byte(slice.Annotations[servicemark.DoubtsAnnotation]), &byReason); err != nil {
		return // most copies have no such annotation
	}
	s.doubts = slices.AppendSeq(s.doubts, maps.Keys(byReason))
}

// doubtedBackends returns one warning for each reason, because a failed node affects many Services.
func doubtedBackends(shared []Service, peer string) (warnings []string) {
	affected := map[string][]string{}
	for _, s := range shared {
		for _, reason := range s.doubts {
			affected[reason] = append(affected[reason], s.Name)
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(affected)) {
		names := spell.FirstFew(slices.Compact(affected[reason]), 5)
		warnings = append(warnings, fmt.Sprintf("backends of %s in %s are only a last resort, because %s", names, peer, reason))
	}
	return warnings
}
