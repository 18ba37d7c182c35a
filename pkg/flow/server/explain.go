package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/why"
)

// maxTexts is the number of isolating policies whose YAML an explanation holds.
const maxTexts = 10

// Explain gives the reasons for the verdict of a flow of the history.
func (s *Server) Explain(ctx context.Context, r *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
	if len(r.History) > 0 {
		return s.reviewHistory(r.History)
	}
	if r.Event != "" {
		return s.explainEvent(r)
	}
	named, err := flow.CompileFilters([]flow.Filter{{"uuid": {r.Uuid}}}, nil)
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	f, err := s.Flows.Open(ring.Query{Wanted: func(f *flow.Flow) bool { return f.HasPeers() && named(f) }}).Next(ctx)
	if errors.Is(err, io.EOF) {
		err = connect.NewError(connect.CodeNotFound, errors.New("the flow is not in the buffer any more, after newer flows or a restart of its agent; open its connection on the map"))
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
	if !f.OfConnection() {
		out.Advice = f.Reason.Explain()
		return out, nil
	}
	e := flow.ToEvent(&f)
	if ping, ok := f.Protocol.ICMPType("EchoRequest"); ok && f.Closed != nil {
		e.IcmpType = uint8(ping)
	}
	_, err = s.judgeAgain(&e, r.Draft, out)
	return out, err
}

// explainEvent explains a connection that is in no ring. If its verdict still holds, the present rule stands for the recorded one.
func (s *Server) explainEvent(r *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
	var e gen.Event
	if err := json.Unmarshal([]byte(r.Event), &e); err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("reading the event: %w; give a line of weir observe -o json", err))
	}
	out := &flowv1.ExplainResponse{Event: r.Event}
	a, err := s.judgeAgain(&e, r.Draft, out)
	subject, j := judged(a, e.Direction)
	if subject.JudgedOn != "" && !r.AnyNode {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("the node %s judges this connection; ask there, or set any_node", subject.JudgedOn))
	}
	if j != nil && out.VerdictNow == string(e.Verdict) {
		out.Rules = append(out.Rules, s.rule(new(j.Decider())))
	}
	return out, err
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

// judgeAgain adds the verdicts of the present policies. It fails only for a wrong draft.
func (s *Server) judgeAgain(e *gen.Event, draft string, out *flowv1.ExplainResponse) (a target.Answer, err error) {
	if e.Type == gen.EventL7 && e.Reason != drop.Policy.String() {
		return a, nil // it may have passed by a header or a query, which flows lack
	}
	var result target.Result
	q, err := questionOf(e)
	if err == nil {
		result, err = s.Agent.Explain(q)
	}
	if err != nil {
		out.Now = "The connection cannot be judged again: " + wire.Printable(err.Error())
		return a, nil
	}
	a = result.Answers[0]
	out.Now, out.Judgements, out.Advice = strings.ToValidUTF8(a.Text(), "?"), wire.Judgements(a.Explanation), a.To.Unnamed
	_, j := judged(a, e.Direction)
	if j == nil {
		return a, nil
	}
	out.VerdictNow = j.Verdict.String()
	for _, c := range j.Changes {
		out.Changes = append(out.Changes, wire.Printable(c.String()))
	}
	if draft != "" {
		if out.DraftVerdict, err = explain.WithDraft(a.Explanation, draft, e.Destination.Names); err != nil {
			return a, connect.NewError(connect.CodeInvalidArgument, err)
		}
	}
	return a, nil
}

// judged returns the end whose policy judges a direction, and its judgement or nil.
func judged(a target.Answer, d gen.Direction) (target.End, *explain.Judgement) {
	if d == gen.DirectionEgress {
		return a.From, a.Explanation.Egress
	}
	return a.To, a.Explanation.Ingress
}

func questionOf(e *gen.Event) (q why.Question, err error) {
	side := func(p gen.EventPeer) why.Side {
		namespace, name, _ := strings.Cut(p.Pod, "/")
		addr, _ := netip.ParseAddr(p.IP) // the Explainer reports it
		return why.Side{Namespace: namespace, Name: name, Addr: addr}
	}
	q = why.Question{Flow: e, From: side(e.Source), To: side(e.Destination), Port: e.Destination.Port}
	if q.Proto, err = types.ParseProto(e.Proto); err != nil {
		return q, err
	}
	q.Request, err = explain.RequestOf(e.L7)
	return q, err
}
