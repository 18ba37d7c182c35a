package upkeep

import (
	"context"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/health"
)

// Bandwidth warns of a token bucket on the link of a pod, which a chained bandwidth
// plugin has made. Such a limit does not work between pods of the same node, because
// their packets bypass it.
func Bandwidth() Step {
	const code = "bandwidth-plugin"
	return Step{Name: "Bandwidth of pods", Topic: TopicNetwork, Codes: []string{code}, Ensure: func(context.Context) (r Result, err error) {
		qdiscs, err := nldump.Qdiscs(nil)
		if err != nil {
			return r, fmt.Errorf("list the queueing disciplines of links: %w", err)
		}
		qdiscs = slices.DeleteFunc(qdiscs, func(q netlink.Qdisc) bool { return q.Type() != "tbf" })
		if len(qdiscs) == 0 {
			return r, nil // without a list of all links, for which ADDs would wait
		}
		hosts, err := link.List()
		if err != nil {
			return r, err
		}
		names := map[int]string{}
		for _, h := range hosts {
			names[h.Index] = h.Name
		}
		for _, q := range qdiscs {
			name := names[q.Attrs().LinkIndex]
			if name == "" {
				continue
			}
			r.Warnings = append(r.Warnings, health.Warning{Code: code, Subject: name, Breaks: health.BreaksPods,
				Text: "link " + name + " has the token bucket of a chained bandwidth plugin, whose limit does not work between pods of this node",
				Next: "remove the bandwidth plugin from the CNI configuration; Weir itself limits bandwidth, by the capability bandwidth of weir-cni or by the pod's annotations kubernetes.io/ingress-bandwidth and kubernetes.io/egress-bandwidth"})
		}
		return r, nil
	}}
}
