package probe

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/version"
)

// Matrix sends packets for the whole matrix of a lab while following the events of its
// agents. The denials of a node whose agent was stopped are not seen.
func Matrix(ctx context.Context, l *lab.Lab, timeout time.Duration) (_ *Outcome, err error) {
	targets := l.Targets()
	p := &Outcome{Results: l.Matrix(l.Sources(), targets)}
	agents := map[*lab.Lab]*client.Client{}
	for _, n := range l.Nodes() {
		if n.Record.AgentPID == 0 {
			p.Stopped = append(p.Stopped, n.Record.NodeName)
			continue
		}
		agents[n] = client.New(n.Socket(), version.String())
		defer agents[n].Close()
	}
	if p.Denials, err = SendAcross(ctx, slices.Collect(maps.Values(agents)), p.Results, lab.ProbeOptions{Timeout: timeout}); err != nil {
		return nil, err
	}
	for i, r := range p.Results {
		if to := l.NodeOf(r.To.Name); agents[to] != nil && to != l.NodeOf(r.From.Name) && (r.Proxied || lab.Letter(r, p.Denials[r.Flow]) == lab.CellEgress) {
			if err := p.askIngress(ctx, agents[to], r.Flow); err != nil {
				return nil, err
			}
			p.Results[i].Passed = r.Passed && p.Denials[r.Flow] == nil
		}
	}
	p.Tables = lab.Tables(p.Results, targets, p.Denials)
	return p, nil
}

// askIngress asks the destination's agent about a flow that another node has denied or
// redirected at egress. So the table does not depend on where the pods run.
func (p *Outcome) askIngress(ctx context.Context, agent *client.Client, f lab.Flow) error {
	e, err := agent.Why(ctx, f.Src.Addr().String(), f.Dst.Addr().String(), fmt.Sprint(f.Dst.Port()), f.Proto.String())
	if err == nil && e.Ingress != nil && e.Ingress.Verdict == gen.VerdictDeny {
		p.Denials[f] = append(p.Denials[f], lab.Denial{Direction: "ingress", Rule: e.Ingress.Rule.Text + " (by weir why: the packet did not leave its node)"})
	}
	return err
}
