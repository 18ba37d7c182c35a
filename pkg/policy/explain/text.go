package explain

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// PortText prints a destination port for people: "80/TCP", "ICMP" for a ping, and
// any other type of ICMP by number and name.
func PortText(proto wtypes.Proto, port uint16) string {
	if proto.HasPorts() {
		return fmt.Sprintf("%d/%s", port, proto)
	}
	if ping, ok := proto.ICMPType("EchoRequest"); ok && port != uint16(ping) {
		return types.Port{Proto: proto, Port: port, ICMPType: true}.String()
	}
	return proto.String()
}

// String prints the explanation for people.
func (e Explanation) String() string { return e.Outline(whytext.Style{}).String() }

// Outline words the explanation.
func (e Explanation) Outline(style whytext.Style) whytext.Answer {
	out := whytext.Answer{
		Question: fmt.Sprintf("%s -> %s %s", e.From.Name, e.To.Name, PortText(e.Proto, e.Port)),
		Verdict:  e.Verdict.String(),
		Style:    style,
	}
	if e.Request != nil {
		out.Question += fmt.Sprintf(", %s", e.Request)
	}
	if e.To.Names != nil {
		out.Notes = append(out.Notes, fmt.Sprintf("the address counts as %s after a lookup through the DNS proxy", strings.Join(e.To.Names, " and ")))
	}
	if e.To.Unnamed != "" && e.Verdict == types.Deny {
		out.Notes = append(out.Notes, e.To.Unnamed)
	}
	if e.From.PrefixIdentity.IsForwarded() {
		out.Notes = append(out.Notes, "the address stands for all outside clients that another node forwards, so it passes only where every outside address would")
	}
	if e.From.Masqueraded {
		out.Notes = append(out.Notes, "the address is the node's own, but stands for a client that the node has masqueraded, so it counts as world")
	}
	out.Egress = e.Egress.outline(e.From, style)
	out.Ingress = e.Ingress.outline(e.To, style)
	if e.Egress != nil && e.Ingress != nil && e.Egress.Proxy != nil && e.Ingress.Proxy != nil && e.Egress.Proxy.Parser != e.Ingress.Proxy.Parser {
		out.Remarks = append(out.Remarks, fmt.Sprintf("the source has %s rules and the destination %s rules, and no traffic matches both", e.Egress.Proxy.Parser, e.Ingress.Proxy.Parser))
	}
	return out
}

func (j *Judgement) outline(end Peer, style whytext.Style) (out whytext.End) {
	out.Name = end.Name
	if j == nil {
		out.Reason = end.Reason
		return out
	}
	out.Denies = j.Verdict == types.Deny
	cause, details := j.cause(style)
	out.Decision, out.Details = style.Verdict(j.Verdict.String())+cause, details

	if end.Predicted != "" {
		out.Details = append(out.Details, fmt.Sprintf("judged from this node's copy of pods and policies; node %s enforces it, and was not asked for policies or settings of its own", end.Predicted))
	}
	if end.Audit && j.Verdict == types.Deny && !j.closed() && j.Rule.Ref.Engine == "" {
		remark := fmt.Sprintf("but let through, because %s is in audit mode", end.Name)
		if j.Rule.EngineDeniesToo {
			remark = fmt.Sprintf("%s is in audit mode, but %s blocks the connection too", end.Name, end.Policy.Subject.Engine.Name)
		}
		out.Audited = !j.Rule.EngineDeniesToo
		out.Details = append(out.Details, remark)
	}
	if end.Policy != nil && types.IsNode(end.Policy.Subject.Labels) && j.Verdict == types.Deny {
		out.Details = append(out.Details, "the built-in host rule still allows established TCP connections, and the agent's own connections to its stores")
	}
	for _, l := range j.Losers {
		if l.Entry.Verdict == types.Pass && !l.Skipped && l.Entry.Beats(j.Rule.Entry) {
			out.Details = append(out.Details, fmt.Sprintf("passed to the next tier by %s", l.Ref))
			continue
		}
		out.Details = append(out.Details, fmt.Sprintf("overridden: %s by %s, %s", l.Entry.Verdict, l.Ref, l.Why))
	}
	if j.Rule.Ref.Kind == types.KindPolicy && len(j.Isolating) > 0 {
		names := make([]string, len(j.Isolating))
		for i, r := range j.Isolating {
			names[i] = r.String()
		}
		if style.Wording != whytext.Terminal { // a terminal gets a line for each
			names = []string{strings.Join(names, ", ")}
		}
		for _, name := range names {
			out.Details = append(out.Details, "isolated by "+name)
		}
	}
	for _, c := range j.Changes {
		out.Changes = append(out.Changes, whytext.Change{Text: c.Text, Alone: c.Alone})
	}
	return out
}

// cause returns the words that follow the verdict of a direction, and the lines below them.
func (j *Judgement) cause(style whytext.Style) (cause string, details []string) {
	rule := j.Rule.Ref
	switch {
	case j.Proxy != nil:
		return j.Proxy.cause(), j.Proxy.details()

	case style.Wording == whytext.JSON: // it names a default like any other rule

	case rule.Kind == types.KindNotIsolated && rule.Order != nil:
		return ", because every tier has passed it on" + rule.EngineRemark(), nil

	case rule.Kind == types.KindNotIsolated:
		return fmt.Sprintf(", because no %s policy selects this %s%s", j.Direction, rule.Subject(), rule.EngineRemark()), nil

	case rule.Kind == types.KindDefaultDeny && rule.Order == nil:
		for _, policy := range rule.Isolated {
			details = append(details, "the "+rule.Subject()+" is selected by "+policy.Placed()+rule.EngineRemark())
		}
		return ", because no rule allows it (default deny)", details
	}
	return " by " + rule.String(), nil
}

func (p *Proxied) cause() string {
	switch {
	case p.Refusal != "":
		return fmt.Sprintf(" in the %s proxy, because %s", p.Parser, p.Refusal)
	case p.AllowedBy != nil:
		return fmt.Sprintf(" in the %s proxy by %s", p.Parser, p.AllowedBy)
	}
	return fmt.Sprintf(" as far as the %s rules say", p.Parser)
}

func (p *Proxied) details() (lines []string) {
	for _, r := range p.Rules {
		lines = append(lines, fmt.Sprintf("allowed: %s by %s", r.Requests, r.Ref))
	}
	for _, h := range p.Mismatches {
		lines = append(lines, fmt.Sprintf("header %s does not match: %s", h.Name, h.Mismatch))
	}
	return lines
}

// Outcome returns "allowed" or "denied", for a final verdict in a sentence.
func Outcome(v types.Verdict) string {
	if v == types.Allow {
		return "allowed"
	}
	return "denied"
}

func opposite(v types.Verdict) types.Verdict {
	if v == types.Deny {
		return types.Allow
	}
	return types.Deny
}
