package target

import (
	"reflect"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
)

// FillConsensus gives the whole each direction of its first part in which all parts have the same verdict. If all have the same
// source, the whole gets its details too.
func FillConsensus(whole *gen.Explanation) {
	parts := whole.Parts
	if len(parts) == 0 {
		return
	}

	whole.Egress = agreed(parts, func(e gen.Explanation) *gen.DirectionVerdict { return e.Egress })
	whole.Ingress = agreed(parts, func(e gen.Explanation) *gen.DirectionVerdict { return e.Ingress })
	whole.PredictedEgress = agreed(parts, func(e gen.Explanation) *gen.DirectionVerdict { return e.PredictedEgress })
	whole.PredictedIngress = agreed(parts, func(e gen.Explanation) *gen.DirectionVerdict { return e.PredictedIngress })

	// A part shows only the first of its connections. The name tells whether that source is the whole question's.
	source := parts[0].From
	otherSource := func(e gen.Explanation) bool { return !reflect.DeepEqual(e.From, source) }
	if source.Name == whole.From.Name && !slices.ContainsFunc(parts, otherSource) {
		whole.From = source
	}
}

// agreed returns a direction of the first part, or nil unless all parts have its verdict there.
func agreed(parts []gen.Explanation, direction func(gen.Explanation) *gen.DirectionVerdict) *gen.DirectionVerdict {
	first := direction(parts[0])
	for _, part := range parts {
		if d := direction(part); d == nil || d.Verdict != first.Verdict {
			return nil
		}
	}
	return first
}
