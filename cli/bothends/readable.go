package bothends

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// Wording prints explanations for people. Their Text cannot change, because it is in the JSON, and older CLIs read it.
type Wording struct {
	Offline    bool // no agent has answered, so there is no "this node"
	OnTerminal bool // else each direction begins with "allow" or "deny", which scripts search for
}

// Text prints an explanation with all its parts.
func (w Wording) Text(e gen.Explanation) string {
	if len(e.Parts) == 0 {
		return w.explained(e).Text
	}

	var parts []whytext.Explained
	for _, part := range e.Parts {
		parts = append(parts, w.explained(part))
	}
	return whytext.Summary(Outline(&e).Question, string(e.Verdict), parts, e.Notes)
}

// explained prints the explanation of one connection. A text in an unknown form stays as it is.
func (w Wording) explained(e gen.Explanation) whytext.Explained {
	c := newConnection(e)
	if c.answer.Egress.Name == "" || c.answer.Ingress.Name == "" {
		return whytext.Explained{Verdict: string(e.Verdict), Text: e.Text, Names: e.Connections}
	}

	w.reword(&c.answer.Egress, egress, e.From, cmp.Or(e.Egress, e.PredictedEgress))
	w.reword(&c.answer.Ingress, ingress, e.To, cmp.Or(e.Ingress, e.PredictedIngress))
	c.fillAnswer()
	return c.answer.For(e.Connections)
}

// reword replaces the decision of one end.
func (w Wording) reword(end *whytext.End, d direction, peer gen.Peer, j *gen.DirectionVerdict) {
	if end.Decision == "" {
		end.Decision = w.withoutDecision(end.Reason, peer)
		return
	}

	if j != nil && j.Proxy == "" {
		if decision, policies := byDefault(d, j.Rule); decision != "" {
			end.Decision, end.Details = decision, append(policies, end.Details...)
		}
	}
	if !w.OnTerminal || j == nil {
		return
	}

	verdict, rest, _ := strings.Cut(end.Decision, " ")
	end.Decision = whytext.Participle(verdict) + " " + rest

	// The policies that isolate the end get a line each.
	var names, lines []string
	for _, p := range resourcesOf(j.Isolating) {
		names, lines = append(names, p.String()), append(lines, "isolated by "+p.String())
	}
	if at := slices.Index(end.Details, "isolated by "+strings.Join(names, ", ")); at >= 0 {
		end.Details = slices.Concat(end.Details[:at], lines, end.Details[at+1:])
	}
}

func resourcesOf(policies []gen.PolicyRef) (all []types.Resource) {
	for _, p := range policies {
		all = append(all, types.Resource{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, File: p.File, Line: p.Line})
	}
	return all
}

// withoutDecision says why an end has no verdict. Only offline is it certain that nobody else has one.
func (w Wording) withoutDecision(reason string, peer gen.Peer) string {
	isOutside := slices.ContainsFunc(peer.Labels, func(label string) bool { return strings.HasPrefix(label, "reserved:world") })
	switch {
	case reason != "":
		return "not checked, " + reason
	case !w.Offline:
		return "not checked, because it is not a pod of this node"
	case isOutside:
		return "no policy applies, because it is outside the cluster"
	}
	return "no policy applies, because it is not a pod"
}

// byDefault returns the decision if no rule has matched, and a line for each policy that isolates the end. Else it returns nothing.
//
// The API has no field for whether the end is a node, so the rule is compared with what it would be for a pod and for a node.
// What follows that text names another engine that enforces the rule.
func byDefault(d direction, rule gen.Rule) (decision string, policies []string) {
	isolating := resourcesOf(rule.Isolating)
	is := func(ref types.RuleRef) (engine string, ok bool) { return strings.CutPrefix(rule.Text, ref.String()) }

	if engine, ok := is(types.RuleRef{Kind: types.KindNotIsolated, Order: &types.Order{}}); ok {
		return "allow, because every tier has passed it on" + engine, nil
	}
	for _, subject := range []string{"pod", "node"} {
		if engine, ok := is(types.RuleRef{Kind: types.KindNotIsolated, Node: subject == "node"}); ok {
			return fmt.Sprintf("allow, because no %s policy selects this %s%s", d, subject, engine), nil
		}
		if engine, ok := is(types.RuleRef{Kind: types.KindDefaultDeny, Node: subject == "node", Isolated: isolating}); ok && len(isolating) > 0 {
			for _, p := range isolating {
				policies = append(policies, "the "+subject+" is selected by "+p.Placed()+engine)
			}
			return "deny, because no rule allows it (default deny)", policies
		}
	}
	return "", nil
}
