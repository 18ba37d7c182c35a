package ui

import (
	"strings"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// response describes a connection by its flow: that of the first end that denies it, or else
// that of the last end at which a rule allows it.
func (r *reading) response(e explain.Explanation) *flowv1.ExplainResponse {
	j := e.Egress
	if j == nil || (j.Verdict == types.Allow && e.Ingress != nil && e.Ingress.Rule.Ref.Kind != types.KindNotIsolated) {
		j = e.Ingress
	}

	ref := j.Rule.Ref
	f := flow.Flow{
		Type:        flow.Verdict,
		Verdict:     j.Verdict,
		Direction:   j.Direction,
		Protocol:    e.Proto,
		Ref:         &ref,
		Source:      r.peer(e.From),
		Destination: r.peer(e.To),
	}
	if e.Proto.IsICMP() {
		f.ICMPType = uint8(e.Port)
	} else {
		f.Destination.Port = e.Port
	}
	if j.Verdict == types.Deny {
		f.Reason = drop.Policy
	} else if j.Proxy != nil {
		f.Flags = flow.Proxied
	}

	rule := wire.Rule(ref)
	if ref.Kind == types.KindPolicy {
		rule.Policies = append(rule.Policies, r.policyWithText(ref.Resource))
	}
	for _, isolating := range ref.Isolated {
		rule.Policies = append(rule.Policies, r.policyWithText(isolating))
	}

	out := &flowv1.ExplainResponse{
		Event:      wire.JSON(&f),
		Rules:      []*flowv1.Rule{rule},
		Now:        strings.ToValidUTF8(e.String(), "?"),
		VerdictNow: j.Verdict.String(),
		Judgements: wire.Judgements(e),
	}
	for _, c := range j.Changes {
		out.Changes = append(out.Changes, wire.Printable(c.String()))
	}
	return out
}

func (r *reading) peer(p explain.Peer) flow.Peer {
	if ends, isEntity := r.Cluster.Entity(p.Name); isEntity {
		return flow.Peer{End: &flow.End{Identity: ends[0].Identity, Labels: ends[0].Labels}}
	}

	known := r.Cluster.End(p.Addr)
	end := &flow.End{Identity: known.Identity, Labels: known.Labels, Names: p.Names}
	if end.Namespace() == "" {
		return flow.Peer{End: end, Addr: p.Addr}
	}
	end.Pod = known.Name
	return flow.Peer{End: end} // the addresses of pods are made up
}

// policyWithText adds the document that begins at the policy's line, if that is in a file.
func (r *reading) policyWithText(at types.Resource) *flowv1.Policy {
	p := &flowv1.Policy{Kind: at.Kind, Namespace: at.Namespace, Name: at.Name, File: wire.Printable(at.File), Line: uint32(at.Line)}
	if document, ok := k8s.TextAt([]byte(r.texts[at.File]), at.Line); ok {
		p.Yaml = strings.ToValidUTF8(document, "?")
		p.YamlLine = p.Line
	}
	return p
}
