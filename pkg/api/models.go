package api

import (
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

func changeModel(c PolicyChange) gen.PolicyChange {
	return gen.PolicyChange{Revision: c.Revision, Policies: v1.RefModels(c.Resources)}
}

func verdictModel(v types.Verdict) gen.Verdict {
	if v == types.Allow {
		return gen.VerdictAllow
	}
	return gen.VerdictDeny
}

func policyModel(p *types.Policy) gen.Policy {
	out := gen.Policy{Ref: v1.RefModel(p.Resource), Subject: p.Subject.String(), IsolatesIngress: p.IsolatesIngress,
		IsolatesEgress: p.IsolatesEgress, Rules: []gen.PolicyRule{}}
	for _, r := range p.Rules {
		rule := gen.PolicyRule{Section: r.Ref.Section, Index: r.Ref.Index, Line: r.Ref.Line, Log: r.Ref.Log,
			Direction: gen.Direction(r.Direction.String()), Verdict: verdictModel(r.Verdict)}
		rule.Peers = texts(r.Peers, peerText)
		rule.Ports = texts(r.Ports, types.Port.String)
		if r.L7 != nil {
			rule.Requests = r.L7.String()
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}

// texts keeps the difference between nil (no restriction) and empty (nothing).
func texts[T any](in []T, text func(T) string) *[]string {
	if in == nil {
		return nil
	}
	out := make([]string, len(in))
	for i, v := range in {
		out[i] = text(v)
	}
	return &out
}

func peerText(p types.Peer) string {
	switch {
	case p.Labels != nil:
		if p.Labels.IsEmpty() {
			return "every identity"
		}
		return p.Labels.String()
	case p.CIDR != nil:
		s := p.CIDR.Prefix.String()
		if len(p.CIDR.Except) > 0 {
			except := make([]string, len(p.CIDR.Except))
			for i, e := range p.CIDR.Except {
				except[i] = e.String()
			}
			s += " except " + strings.Join(except, ", ")
		}
		if p.CIDR.Pods {
			s += " (pods too)"
		}
		return s
	}
	return "entity " + p.Entity
}

func sourceModel(f source.Folder) gen.Source {
	out := gen.Source{Path: f.Path, State: gen.SourceState(f.State), Since: f.Since, Text: f.Text, Files: []gen.SourceFile{}}
	for _, one := range f.Files {
		out.Files = append(out.Files, gen.SourceFile{Path: one.Path, State: gen.SourceState(one.State), Since: one.Since, Text: one.Text,
			LastGood: one.LastGood, Sha256: one.Sum, Keeps: one.Kept})
	}
	return out
}
