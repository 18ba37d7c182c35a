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
func (e Explanation) String() string { return e.Outline().String() }

// Outline returns the pieces that String prints.
func (e Explanation) Outline() whytext.Answer {
	out := whytext.Answer{Question: fmt.Sprintf("%s -> %s %s", e.From.Name, e.To.Name, PortText(e.Proto, e.Port)), Verdict: e.Verdict.String()}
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
	out.Egress = e.Egress.outline(e.From)
	out.Ingress = e.Ingress.outline(e.To)
	if e.Egress != nil && e.Ingress != nil && e.Egress.Proxy != nil && e.Ingress.Proxy != nil && e.Egress.Proxy.Parser != e.Ingress.Proxy.Parser {
		out.Remarks = append(out.Remarks, fmt.Sprintf("the source has %s rules and the destination %s rules, and no traffic matches both", e.Egress.Proxy.Parser, e.Ingress.Proxy.Parser))
	}
	return out
}

func (j *Judgement) outline(end Peer) (out whytext.End) {
	out.Name = end.Name
	if j == nil {
		out.Reason = end.Reason
		return out
	}
	out.Denies = j.Verdict == types.Deny
	if j.Proxy != nil {
		j.Proxy.outline(&out)
	} else {
		out.Decision = fmt.Sprintf("%s by %s", j.Verdict, j.Rule.Ref)
	}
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
		out.Details = append(out.Details, fmt.Sprintf("isolated by %s", strings.Join(names, ", ")))
	}
	for _, c := range j.Changes {
		out.Changes = append(out.Changes, whytext.Change{Text: c.Text, Alone: c.Alone})
	}
	return out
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
