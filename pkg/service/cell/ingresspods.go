package cell

import (
	"context"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const codeIngressPods = "ingress-pods"

// checkIngressPods warns of each entry that selects no pod with an identity of its own.
func (c Config) checkIngressPods(ctx context.Context, m struct {
	cell.In
	Tables   *tables.Tables
	Warnings *health.Registry
}) error {
	entries, err := k8s.ParseIngressPods(c.IngressPods)
	for again := len(entries) > 0; again; again = wait.Sleep(ctx, 3*time.Second) {
		var warnings []health.Warning
		for _, e := range entries {
			if problem := ingressPodsProblem(m.Tables, e); problem != "" {
				warnings = append(warnings, health.Warning{
					Code:    codeIngressPods,
					Subject: e.String(),
					Text:    "the entry " + e.String() + " of ingress-pods matches " + problem + ", so it adds nobody to the entity ingress",
					Next:    "kubectl -n " + e.Namespace + " get pods --show-labels",
				})
			}
		}
		m.Warnings.Replace(codeIngressPods, warnings...)
	}
	return err
}

func ingressPodsProblem(t *tables.Tables, e k8s.IngressPods) string {
	problem := "no pod"
	for pod := range t.PodsOf(t.DB.ReadTxn(), e.Namespace) {
		if pod.Ended() || !e.Matches(pod.Labels.Map()) {
			continue
		}
		if !pod.HostNetwork {
			return ""
		}
		problem = "only pods with hostNetwork"
	}
	return problem
}
