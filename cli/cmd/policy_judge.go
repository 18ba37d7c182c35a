package cmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/weirnet/weir/offline/casefile"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/types"
)

// kernelJudge is a *trial.Judge, which exists only on Linux.
type kernelJudge interface {
	Take(context.Context, *simulate.Cluster) error
	Ask(from, to simulate.End, proto types.Proto, port uint16) (egress, ingress simulate.Side, err error)
}

// by chooses what judges the cells of policy cases: the resolver or the kernel.
func (r *testRun) by(ctx context.Context) func(*simulate.Cluster) (casefile.Ask, error) {
	if r.judge == nil {
		return casefile.ByMapState
	}
	return func(c *simulate.Cluster) (casefile.Ask, error) {
		if err := r.judge.Take(ctx, c); err != nil {
			return nil, fmt.Errorf("filling the kernel's maps: %w", err)
		}
		return r.judge.Ask, nil
	}
}

// askKernel sends the packets of answers through the kernel's programs and describes
// the first verdict that differs.
func (r *testRun) askKernel(c *simulate.Cluster, answers []target.Answer) string {
	for _, answer := range answers {
		if answer.Explanation.Request != nil || answer.Explanation.To.Names != nil {
			r.unjudged = ", except for requests and DNS names, which need the proxy"
		}
		if !answer.Judged() || answer.Explanation.To.Names != nil { // only the proxy writes names
			continue
		}
		e := answer.Explanation
		from, to := c.End(e.From.Addr), c.End(e.To.Addr)
		if from.Cluster != to.Cluster && (e.From.Identity != from.Identity || e.To.Identity != to.Identity) {
			r.unjudged = cmp.Or(r.unjudged, ", except for ends that another cluster takes for outside addresses")
			continue
		}
		if e.Egress != nil && !from.Pod || e.Ingress != nil && !to.Pod {
			r.unjudged = cmp.Or(r.unjudged, ", except for host policies, which need an agent")
		}
		egress, ingress, err := r.judge.Ask(from, to, e.Proto, e.Port)
		if err != nil {
			return answer.Family + ": the kernel: " + err.Error()
		}
		var differ []string
		for _, side := range []struct {
			want *explain.Judgement
			got  simulate.Side
		}{{e.Egress, egress}, {e.Ingress, ingress}} {
			if side.want != nil && side.got.Judged && (side.got.Verdict != side.want.Rule.Entry.Verdict || side.got.Rule.Key() != side.want.Rule.Ref.Key()) {
				differ = append(differ, fmt.Sprintf("%s: the kernel says %s by %s", side.want.Direction, side.got.Verdict, side.got.Rule))
			}
		}
		if differ != nil {
			return answer.Family + ": " + strings.Join(differ, "; ")
		}
	}
	return ""
}
