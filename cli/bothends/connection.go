package bothends

import (
	"cmp"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// connection is an agent's explanation while other nodes add to it. It gets its Text from conclude.
type connection struct {
	gen.Explanation
	answer whytext.Answer
}

// connectionsOf returns the parts, or else the whole.
func connectionsOf(whole gen.Explanation) (all []*connection) {
	if len(whole.Parts) == 0 {
		return []*connection{newConnection(whole)}
	}

	for _, part := range whole.Parts {
		all = append(all, newConnection(part))
	}
	return all
}

func newConnection(e gen.Explanation) *connection {
	outline := e.Outline
	e.Outline = nil
	e.Text = ""

	return &connection{Explanation: e, answer: whytext.Answer{
		Question:        outline.Question,
		Notes:           outline.Notes,
		Egress:          newParagraph(outline.Egress, cmp.Or(e.Egress, e.PredictedEgress)),
		Ingress:         newParagraph(outline.Ingress, cmp.Or(e.Ingress, e.PredictedIngress)),
		MayEndAtGateway: outline.MayEndAtGateway,
		Remarks:         outline.Remarks,
		OfCluster:       true,
	}}
}

func newParagraph(outline gen.DirectionOutline, j *gen.DirectionVerdict) whytext.End {
	paragraph := whytext.End{Judgement: whytext.Judgement(outline), Denies: denies(j)}
	if j != nil {
		for _, c := range j.Changes {
			paragraph.Changes = append(paragraph.Changes, whytext.Change{Text: c.Text, Alone: c.Alone})
		}
	}
	return paragraph
}
