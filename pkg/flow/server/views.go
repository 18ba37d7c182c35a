package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/wire"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// GetStatus returns the first line of weir status.
func (s *Server) GetStatus(ctx context.Context, _ *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	status := s.Agent.Status(ctx)
	self := &flowv1.NodeStatus{Name: s.Flows.Status().Origin.String(), State: string(status.Verdict), Summary: wire.Printable(status.Summary)}
	return &flowv1.GetStatusResponse{Nodes: []*flowv1.NodeStatus{self}}, nil
}

// GetMap counts the flows of the history.
func (s *Server) GetMap(ctx context.Context, r *flowv1.GetMapRequest) (*flowv1.GetMapResponse, error) {
	wanted, err := wire.Compile(r.Filters, false)
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	edges, out := wire.Map{}, &flowv1.GetMapResponse{}
	q := ring.Query{Wanted: wanted}
	if r.Since != nil {
		q.Since = r.Since.AsTime()
	}
	err = s.Flows.Open(q).Each(ctx, func(f *flow.Flow) error { edges.AddFlow(f); return nil }, nil)
	edges.Fill(out)
	return out, err
}

// ListPolicies returns the policies in force, sorted by id.
func (s *Server) ListPolicies(_ context.Context, r *flowv1.ListPoliciesRequest) (*flowv1.ListPoliciesResponse, error) {
	var list, detailed []*flowv1.Policy
	rows := s.Agent.Endpoints()
	for _, p := range s.Agent.Policies() {
		m := policyOf(p.Resource)
		if r.Detail == m.Id || r.Detail == wire.AllPolicies {
			detailed = append(detailed, m)
		}
		for _, row := range rows {
			if p.Subject.Matches(row.Labels) {
				m.Pods = append(m.Pods, s.nameOf(row))
			}
		}
		if p.IsolatesEgress {
			m.Isolates = append(m.Isolates, "egress")
		}
		if p.IsolatesIngress {
			m.Isolates = append(m.Isolates, "ingress")
		}
		list = append(list, m)
	}
	s.addTexts(detailed...)
	return &flowv1.ListPoliciesResponse{Policies: wire.JoinPolicies(list)}, nil
}

func policyOf(r policytypes.Resource) *flowv1.Policy {
	return &flowv1.Policy{Id: r.ID(), Kind: r.Kind, Namespace: r.Namespace, Name: r.Name, File: wire.Printable(r.File), Line: uint32(r.Line)}
}

func (s *Server) policy(r policytypes.Resource, withText bool) *flowv1.Policy {
	m := policyOf(r)
	if withText {
		s.addTexts(m)
	}
	return m
}

// addTexts fills in the YAML. Of several messages for one policy, the first gets it.
func (s *Server) addTexts(policies ...*flowv1.Policy) {
	if len(policies) == 0 {
		return // the agent would wait for a scan of its files
	}

	byID := map[string]*flowv1.Policy{}
	for _, m := range slices.Backward(policies) {
		byID[m.Id] = m
	}

	s.Agent.EachPolicyText(slices.Collect(maps.Keys(byID)), func(id, text string, line int) {
		m := byID[id]
		m.Yaml = strings.ToValidUTF8(text, "?")
		if uint32(line) == m.Line {
			m.YamlLine = m.Line
		}
	})
}

func (s *Server) nameOf(row *endpoint.Row) string {
	if row.Pod.Known() {
		return wire.Printable(row.Pod.String())
	}
	return fmt.Sprintf("%s:%d", s.Flows.Status().Origin.Node, row.ID)
}

// ListEndpoints returns the endpoints of this node.
func (s *Server) ListEndpoints(_ context.Context, r *flowv1.ListEndpointsRequest) (*flowv1.ListEndpointsResponse, error) {
	out := &flowv1.ListEndpointsResponse{}
	for _, row := range s.Agent.Endpoints() {
		e := &flowv1.Endpoint{Name: s.nameOf(row), Node: s.Flows.Status().Origin.String(), Id: uint32(row.ID), State: fmt.Sprint(row.State), Reason: wire.Printable(row.Reason)}
		for _, a := range row.Addrs() {
			e.Addresses = append(e.Addresses, a.String())
		}
		if s.IsOpen != nil {
			e.Open = new(s.IsOpen(row))
		}
		if e.Name == r.Detail {
			e.Labels = row.Labels.Strings()
			for _, st := range s.Agent.Stations(row.ID) {
				e.Stations = append(e.Stations, &flowv1.Station{
					Name: st.Name, Started: timestamppb.New(st.Started), Micros: st.DurationMicros, Done: !st.Finished.IsZero(), Error: wire.Printable(st.Error)})
			}
		}
		out.Endpoints = append(out.Endpoints, e)
	}
	return out, nil
}
