package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/version"
)

// ProbeMatrix sends packets for the whole matrix of a lab while following the events of its
// agents. The denials of a node whose agent was stopped are not seen.
func ProbeMatrix(ctx context.Context, l *Lab, timeout time.Duration) (_ *Outcome, err error) {
	p := &Outcome{}
	agents := map[*Lab]*client.Client{}
	for _, n := range l.Nodes() {
		if n.Record.AgentPID == 0 {
			p.Stopped = append(p.Stopped, n.Record.NodeName)
			continue
		}
		agents[n] = client.New(n.Socket(), version.String())
	}
	targets, running := l.Targets(), slices.Collect(maps.Values(agents))
	if len(running) > 0 {
		services, err := frontends(ctx, running[0])
		if err != nil {
			return nil, err
		}
		targets = append(targets, services...)
	}
	p.Results = l.Matrix(l.Sources(), targets)
	if p.Denials, err = Send(ctx, running, p.Results, ProbeOptions{Timeout: timeout}); err != nil {
		return nil, err
	}
	for i, r := range p.Results {
		dst := cmp.Or(r.Backend, r.Flow.Dst)
		if to := nodeAt(l, dst.Addr()); agents[to] != nil && to != l.NodeOf(r.From.Name) && (r.Proxied || Letter(r, p.Denials[r.Flow]) == CellEgress) {
			if err := p.askIngress(ctx, agents[to], r.Flow, dst); err != nil {
				return nil, err
			}
			p.Results[i].Passed = r.Passed && p.Denials[r.Flow] == nil
		}
	}
	p.Tables = Tables(p.Results, targets, p.Denials)
	return p, nil
}

// frontends lists the ports of the Services that an agent balances.
func frontends(ctx context.Context, agent *client.Client) (out []Target, _ error) {
	services, err := agent.Services(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		for _, f := range s.Frontends {
			addr, badAddr := netip.ParseAddrPort(f.Address)
			proto, badProto := types.ParseProto(f.Proto)
			if err := errors.Join(badAddr, badProto); err != nil {
				return nil, fmt.Errorf("frontend of Service %s/%s: %w", s.Namespace, s.Name, err)
			}
			out = append(out, Target{Name: target.ServicePrefix + s.Namespace + "/" + s.Name, Addr: addr.Addr(), Port: Port{Proto: proto, Port: addr.Port()}})
		}
	}
	return out, nil
}

// nodeAt returns the node of the pod that has an address, or nil.
func nodeAt(l *Lab, a netip.Addr) *Lab {
	for _, p := range l.Record.Pods {
		if slices.Contains(p.Addresses, a) {
			return l.NodeOf(p.Key())
		}
	}
	return nil
}

// askIngress asks the destination's agent about a flow that another node has denied or
// redirected at egress. So the table does not depend on where the pods run.
func (p *Outcome) askIngress(ctx context.Context, agent *client.Client, f Flow, dst netip.AddrPort) error {
	e, err := agent.Why(ctx, f.Src.Addr().String(), dst.Addr().String(), fmt.Sprint(dst.Port()), f.Proto.String(), client.Request{})
	if err == nil && e.Ingress != nil && e.Ingress.Verdict == gen.VerdictDeny {
		p.Denials[f] = append(p.Denials[f], Denial{Direction: "ingress", Rule: e.Ingress.Rule.Text + " (by weir why: the packet did not leave its node)"})
	}
	return err
}
