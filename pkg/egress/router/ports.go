package router

import (
	"context"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codePorts = "egress-ports"

	checkPortsEvery = 3 * time.Second
	// A gateway spends at most one part in so many on reading its connections.
	portsPauseFactor = 50
)

// WatchPorts warns of flows that get no source port, until ctx ends. Netfilter drops them after its last rule,
// and has only one counter for all causes. So its connections are read whenever that grows.
func (r *Router) WatchPorts(ctx context.Context) {
	before, _ := nfct.FailedInserts() // EndConnections warns if the kernel cannot be asked
	var warned time.Time
	for wait.Sleep(ctx, checkPortsEvery) {
		if time.Since(warned) > streakEnds {
			r.cfg.Warnings.Replace(codePorts)
		}

		now, err := nfct.FailedInserts()
		if err != nil || now == before {
			continue
		}
		failed := now - before
		before = now
		if s := r.wanted.Load(); s == nil || len(s.Translations) == 0 {
			continue
		}

		begin := time.Now()
		if full, _ := kernel.FullRanges(); len(full) > 0 {
			r.withoutPort.Add(uint64(failed))
			r.cfg.Warnings.Replace(codePorts, portWarnings(full)...)
			warned = time.Now()
		}
		wait.Sleep(ctx, portsPauseFactor*time.Since(begin))
	}
}

func portWarnings(full []kernel.PortRange) (all []health.Warning) {
	for _, r := range full {
		all = append(all, health.Warning{
			Code:    codePorts,
			Subject: fmt.Sprint(r.Address, " to ", r.To),
			Breaks:  health.BreaksPods,
			Text:    fmt.Sprintf("this gateway drops new flows to %s, because the %d source ports of %s for them have run out", r.To, r.Size, r.Address),
			Next:    "let the pods reuse their connections, or spread them over more addresses with egressGateways",
		})
	}
	return all
}
