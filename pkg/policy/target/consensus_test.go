package target

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

func TestTheWholeHasOnlyTheDirectionsInWhichAllPartsAgree(t *testing.T) {
	allow := &gen.DirectionVerdict{Verdict: gen.VerdictAllow, Rule: gen.Rule{Text: "first"}}
	alsoAllow := &gen.DirectionVerdict{Verdict: gen.VerdictAllow, Rule: gen.Rule{Text: "second"}}
	deny := &gen.DirectionVerdict{Verdict: gen.VerdictDeny}

	for name, c := range map[string]struct {
		parts []gen.Explanation
		want  gen.Explanation
	}{
		"one part": {
			parts: []gen.Explanation{{Egress: allow, Ingress: deny}},
			want:  gen.Explanation{Egress: allow, Ingress: deny},
		},
		"one backend denies": {
			parts: []gen.Explanation{{Egress: allow, Ingress: allow}, {Egress: alsoAllow, Ingress: deny}},
			want:  gen.Explanation{Egress: allow},
		},
		"another node judges one backend": {
			parts: []gen.Explanation{{Ingress: allow}, {PredictedIngress: allow}},
		},
		"other nodes judge all backends": {
			parts: []gen.Explanation{{PredictedIngress: deny}, {PredictedIngress: deny}},
			want:  gen.Explanation{PredictedIngress: deny},
		},
	} {
		whole := gen.Explanation{Parts: c.parts}
		FillConsensus(&whole)
		c.want.Parts = c.parts
		require.Equal(t, c.want, whole, name)
	}
}

func TestTheWholeHasTheDetailsOfASingleSource(t *testing.T) {
	pod := gen.Peer{Name: "shop/web-1", Address: "10.0.0.1"}
	for asked, want := range map[string]gen.Peer{"shop/web-1": pod, "shop/deploy/web": {Name: "shop/deploy/web"}} {
		whole := gen.Explanation{From: gen.Peer{Name: asked}, Parts: []gen.Explanation{{From: pod}, {From: pod}}}
		FillConsensus(&whole)
		require.Equal(t, want, whole.From)
	}
}
