package routerpod

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
)

const codeRouterPod = "router-pod"

// ChainedStep admits the local routers in chained mode, where pkg/node/cluster plans no routes for them.
// A failure is only a warning, so that it does not keep the agent from starting.
func (t *Tracker) ChainedStep() upkeep.Step {
	ensure := func(ctx context.Context) (result upkeep.Result, _ error) {
		warn := func(subject, text, next string) {
			result.Warnings = append(result.Warnings, health.Warning{
				Code:    codeRouterPod,
				Subject: subject,
				Breaks:  health.BreaksPods,
				Text:    text,
				Next:    next,
			})
		}

		links := map[netip.Prefix]int{}
		for _, p := range t.Placements() {
			if p.Link != 0 {
				links[p.Prefix] = p.Link
			}
			if p.Conflict != "" {
				warn(p.Prefix.String(), fmt.Sprintf("the prefix %s of the router %s/%s is refused: %s", p.Prefix, p.Namespace, p.Name, p.Conflict),
					"change the prefix in the setting router-pods")
			}
		}

		repaired, err := t.Admit(ctx, links)
		if repaired {
			result.Note(upkeep.Route, "a map of router pods was changed")
		}
		if err != nil {
			warn("", "the data plane lacks the current router pods: "+err.Error(), "remove the cause; the agent tries again by itself")
		}
		return result, nil
	}
	return upkeep.Step{Name: "Router pods", Codes: []string{codeRouterPod}, Ensure: ensure}
}
