package service

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

const (
	maxWarnings = 5  // as many of one code as weir status shows
	maxNames    = 20 // in the last of them
)

// warningsOf returns a warning for each Service with a cluster IP and a problem, refusals first. If
// these are too many, the last warning names the rest. Services without a cluster IP are often in
// a folder only for its policies.
func warningsOf(plan []loadbalancer.Service) []health.Warning {
	var all, mild []health.Warning
	for _, s := range plan {
		if len(s.Problems) == 0 || (!hasClusterIP(s.Service) && !s.OfPod) {
			continue
		}

		w := health.Warning{Subject: s.Key(), Text: "Service " + s.Key() + ": ", Next: "weir service get " + s.Key()}
		if len(s.Refusals) > 0 {
			w.Text += s.Refusals[0]
			w.Breaks = health.BreaksPods
			all = append(all, w)
		} else {
			w.Text += s.Problems[0]
			mild = append(mild, w)
		}
	}

	all = append(all, mild...)
	if len(all) <= maxWarnings {
		return all
	}

	rest := all[maxWarnings-1:]
	var names []string
	for _, w := range rest[:min(len(rest), maxNames)] {
		names = append(names, w.Subject)
	}
	if len(rest) > maxNames {
		names = append(names, "...")
	}
	return append(all[:maxWarnings-1], health.Warning{
		Breaks: rest[0].Breaks,
		Text:   fmt.Sprintf("%d other Services have problems: %s", len(rest), strings.Join(names, ", ")),
		Next:   "weir service list",
	})
}
