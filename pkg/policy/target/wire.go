package target

import (
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// Explanations converts a result. A question about many ends gives one explanation with
// parts. Any other gives one for each family, or a single one if the families agree.
func Explanations(r Result, style whytext.Style) []gen.Explanation {
	if r.Many() {
		whole := wholeModel(r, r.Parts(), r.summary(style), style)
		FillConsensus(&whole)
		return []gen.Explanation{whole}
	}
	var out []gen.Explanation
	for _, a := range r.Answers {
		if m := answerModel(a, style); len(out) == 0 || out[0].Text != m.Text {
			out = append(out, m)
		}
	}
	if len(out) > 1 {
		for i := range out {
			out[i].Text = r.Answers[i].Family + " " + out[i].Text
		}
	}
	return out
}

// Ungrouped converts a result about many ends with one part for each connection, and only the first line of the text.
// Any other result gives the first of its Explanations. Each explanation has an outline.
func Ungrouped(r Result, style whytext.Style) gen.Explanation {
	if !r.Many() {
		families := Explanations(r, style)
		first := families[0]
		first.Outline = outlineModel(r.Answers[0].Outline(style))
		if len(families) > 1 {
			first.Outline.Question = r.Answers[0].Family + " " + first.Outline.Question
		}
		return first
	}

	var parts []Part
	for _, a := range r.Answers {
		parts = append(parts, Part{Answer: a, Connections: []string{a.Connection}})
	}

	question := r.From + " -> " + r.To
	whole := wholeModel(r, parts, question+": "+r.Verdict()+"\n", style)
	whole.Outline = &gen.Outline{Question: question}
	for i, a := range r.Answers {
		whole.Parts[i].Outline = outlineModel(a.Outline(style))
	}
	return whole
}

func outlineModel(o whytext.Answer) *gen.Outline {
	return &gen.Outline{
		Question:        o.Question,
		Notes:           o.Notes,
		Egress:          gen.DirectionOutline(o.Egress.Judgement),
		Ingress:         gen.DirectionOutline(o.Ingress.Judgement),
		MayEndAtGateway: o.MayEndAtGateway,
		Remarks:         o.Remarks,
	}
}

func wholeModel(r Result, parts []Part, text string, style whytext.Style) gen.Explanation {
	to, _, _ := strings.Cut(r.To, " ")
	first := r.Answers[0].Explanation
	whole := gen.Explanation{From: gen.Peer{Name: r.From}, To: gen.Peer{Name: to}, Port: first.Port, Proto: first.Proto.String(),
		Verdict: gen.Verdict(r.Verdict()), Notes: r.Notes, Text: text}
	for _, p := range parts {
		part := answerModel(p.Answer, style)
		part.Connections = p.Connections
		whole.Parts = append(whole.Parts, part)
	}
	return whole
}

func answerModel(a Answer, style whytext.Style) gen.Explanation {
	e := a.Explanation
	out := gen.Explanation{From: endModel(a.From), To: endModel(a.To), Port: e.Port, Proto: e.Proto.String(), Encryption: a.Encryption.String(),
		Via: a.Via, Doubt: a.Doubt, Verdict: gen.Verdict(a.Verdict()), Egress: judgementModel(e.Egress), Ingress: judgementModel(e.Ingress)}
	out.Text = a.Outline(style).String()
	out.Gateway = gen.EgressPath(a.Gateway)
	if a.From.Predicted != "" {
		out.Egress, out.PredictedEgress = nil, out.Egress
	}
	if a.To.Predicted != "" {
		out.Ingress, out.PredictedIngress = nil, out.Ingress
	}
	if out.Egress != nil && a.To.JudgedOn != "" {
		out.Egress.Headers, out.Egress.ChangesHeaders = e.ForwardedHeaders()
	}
	return out
}

func endModel(e End) gen.Peer {
	out := gen.Peer{Name: e.Name, Endpoint: e.Endpoint, Identity: uint32(e.Identity), PrefixIdentity: uint32(e.PrefixIdentity), Labels: e.Labels.Strings(), HostNetwork: e.Network != "", JudgedOn: e.JudgedOn}
	if e.Addr.IsValid() {
		out.Address = e.Addr.String()
	}
	return out
}

func judgementModel(j *explain.Judgement) *gen.DirectionVerdict {
	if j == nil {
		return nil
	}
	out := &gen.DirectionVerdict{Verdict: gen.Verdict(j.Verdict.String()), Rule: matchModel(j.Rule, ""), Isolating: v1.RefModels(j.Isolating)}
	if p := j.Proxy; p != nil {
		out.Proxy, out.Refusal = p.Parser.String(), p.Refusal
		for _, r := range p.Rules {
			out.Requests = append(out.Requests, gen.AllowedRequests{Rule: v1.RuleModel(0, r.Ref), Text: r.Requests})
		}
	}
	for _, l := range j.Losers {
		out.Losers = append(out.Losers, matchModel(l.Match, l.Why))
	}
	for _, c := range j.Changes {
		change := gen.VerdictChange{Kind: gen.VerdictChangeKind(c.Kind), Text: c.Text, Alone: c.Alone}
		if c.Rule != nil {
			change.Rule = v1.RuleModel(0, *c.Rule)
		}
		out.Changes = append(out.Changes, change)
	}
	return out
}

func matchModel(m policy.Match, why string) gen.Rule {
	r := v1.RuleModel(m.Entry.Rule, m.Ref)
	r.Says, r.Why = gen.RuleSays(m.Entry.Verdict.String()), why
	return r
}
