package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/filter"
	"github.com/weirnet/weir/pkg/hubble/ring"
	"github.com/weirnet/weir/pkg/hubble/wire"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/why"
)

// maxTexts is the number of isolating policies whose YAML an explanation holds.
const maxTexts = 10

// Explain gives the reasons for the verdict of a flow of the history.
func (s *Server) Explain(ctx context.Context, r *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
	named, err := filter.Compile([]filter.Filter{{"uuid": {r.Uuid}}}, nil)
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	f, err := s.Flows.Open(ring.Query{Wanted: func(f *flow.Flow) bool { return f.HasPeers() && named(f) }}).Next(ctx)
	if errors.Is(err, io.EOF) {
		err = connect.NewError(connect.CodeNotFound, errors.New("the flow is not in the history any more; the setting flow-buffer makes the history longer"))
	}
	if err != nil {
		return nil, err
	}
	out := &flowv1.ExplainResponse{Event: wire.JSON(&f)}
	refs := []*policytypes.RuleRef{f.Ref}
	if f.Closed != nil {
		refs = []*policytypes.RuleRef{f.Closed.Egress.Ref, f.Closed.Ingress.Ref}
	}
	for _, ref := range refs {
		if ref != nil {
			out.Rules = append(out.Rules, s.rule(ref))
		}
	}
	if f.OfConnection() {
		s.judgeAgain(&f, out)
	} else {
		out.Advice = f.Reason.Explain()
	}
	return out, nil
}

func (s *Server) rule(ref *policytypes.RuleRef) *flowv1.Rule {
	m := wire.Rule(*ref)
	if ref.Kind == policytypes.KindPolicy {
		p := s.policy(ref.Resource, true)
		if !s.inPlace(ref) {
			p.YamlLine = 0
		}
		m.Policies = append(m.Policies, p)
	}
	for i, r := range ref.Isolated {
		m.Policies = append(m.Policies, s.policy(r, i < maxTexts))
	}
	return m
}

// inPlace reports whether a rule is still on the line that it had when it decided.
func (s *Server) inPlace(ref *policytypes.RuleRef) bool {
	same := func(r policytypes.Rule) bool { return r.Ref.Compare(*ref) == 0 && r.Ref.Line == ref.Line }
	return slices.ContainsFunc(s.Agent.Policies(), func(p *policytypes.Policy) bool {
		return p.Resource == ref.Resource && slices.ContainsFunc(p.Rules, same)
	})
}

// judgeAgain asks the present policies about the connection of a flow. Pods are asked for by
// name, because their addresses may have new owners.
func (s *Server) judgeAgain(f *flow.Flow, out *flowv1.ExplainResponse) {
	if f.L7 != nil || len(f.Destination.Names) > 0 {
		return // its verdict depends on more than addresses and ports
	}
	side := func(p flow.Peer) why.Side {
		namespace, name, _ := strings.Cut(p.Pod, "/")
		return why.Side{Namespace: namespace, Name: name, Addr: p.Addr}
	}
	q := why.Question{From: side(f.Source), To: side(f.Destination), Proto: f.Protocol}
	if f.Protocol.HasPorts() {
		q.Port = f.Destination.Port
	} else if f.Protocol.IsICMP() && f.Closed == nil {
		q.PortName = strconv.Itoa(int(f.ICMPType))
	}
	result, err := s.Agent.Explain(q)
	if err != nil {
		out.Now = "The connection cannot be judged again: " + wire.Printable(err.Error())
		return
	}
	e := result.Answers[0].Explanation
	out.Now = strings.ToValidUTF8(result.Answers[0].Text(), "?")
	out.Judgements = wire.Judgements(s.withDestination(result.Answers[0]))
	j := e.Ingress
	if f.Direction == policytypes.Egress {
		j = e.Egress
	}
	if j != nil {
		out.VerdictNow = j.Verdict.String()
		for _, c := range j.Changes {
			out.Changes = append(out.Changes, wire.Printable(c.String()))
		}
	}
}
