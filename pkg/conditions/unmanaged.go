package conditions

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
)

// kubeletPatience is how long a kubelet may take to report that a pod has ended.
const kubeletPatience = 15 * time.Second

// warnOfUnmanaged renews these warnings, unless the Pod objects may be out of date.
func (c *Conditions) warnOfUnmanaged(rows []*endpoint.Row, now time.Time) {
	if c.KubeletPods == nil || (c.HasOldPods != nil && c.HasOldPods()) {
		c.unmanaged = nil
		return
	}

	var warnings []health.Warning
	warnings, c.unmanaged = unmanaged(c.KubeletPods, rows, c.unmanaged, now)
	c.Warnings.Replace(codeUnmanaged, warnings...)
}

// unmanaged warns of running pods that have had no endpoint for kubeletPatience. It takes and returns the times since
// which pods have had none.
func unmanaged(pods iter.Seq[*workload.Pod], rows []*endpoint.Row, before map[endpoint.Pod]time.Time, now time.Time) (out []health.Warning, after map[endpoint.Pod]time.Time) {
	managed := make(map[endpoint.Pod]bool, len(rows))
	for _, r := range rows {
		managed[endpoint.Pod{Namespace: r.Pod.Namespace, Name: r.Pod.Name}] = true // a static pod and its mirror differ in UID
	}
	after = map[endpoint.Pod]time.Time{}
	for p := range pods {
		name := endpoint.Pod{Namespace: p.Namespace, Name: p.Name}
		if p.HostNetwork || p.Phase != "Running" || len(p.IPs) == 0 || managed[name] {
			continue
		}
		since, known := before[name]
		if !known {
			since = now
		}
		after[name] = since
		if now.Sub(since) >= kubeletPatience {
			out = append(out, health.Warning{Subject: name.String(), Breaks: health.BreaksEnforcement, Since: since,
				Text: fmt.Sprintf("pod %s runs on this node, but Weir did not connect it, so its policies are not enforced", name),
				Next: fmt.Sprintf("start the pod again: kubectl -n %s delete pod %s", p.Namespace, p.Name)})
		}
	}
	return out, after
}

// outsidePools warns of pods that have kept an address of a former prefix of the node.
func outsidePools(rows []*endpoint.Row, pools []netip.Prefix) (out []health.Warning) {
	if len(pools) == 0 {
		return nil
	}
	for _, r := range rows {
		outside := slices.DeleteFunc(r.Addrs(), func(a netip.Addr) bool {
			return slices.ContainsFunc(pools, func(p netip.Prefix) bool { return p.Contains(a) })
		})
		if len(outside) == 0 || !r.State.Alive() {
			continue
		}
		subject := fmt.Sprintf("endpoint %d", r.ID)
		if r.Pod.Known() {
			subject = r.Pod.String()
		}
		out = append(out, health.Warning{Subject: subject, Breaks: health.BreaksPods,
			Text: fmt.Sprintf("%s has the address %s, which is no longer in a pod prefix of this node, so other nodes cannot reach it", r.Who(), outside[0]),
			Next: "recreate the pod; on Kubernetes: weir check unmanaged --restart"})
	}
	return out
}
