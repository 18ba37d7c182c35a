package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
)

const codePodCIDRs = "pod-cidrs"

// hostAddresses are the sorted addresses of nodes and API servers. Pods share a range that has one
// of them with other hosts, such as databases, which would be unknown-pod for ever.
type hostAddresses []netip.Addr

// hostAddressesOf leaves out the first two addresses of a node's own pod prefix, which a Node may list.
func hostAddressesOf(rows []*workload.Node) (out hostAddresses) {
	for _, n := range rows {
		for _, a := range n.Addresses {
			if !slices.ContainsFunc(n.PodCIDRs, func(p netip.Prefix) bool { return a == p.Addr() || a == workload.DefaultGateway(p) }) {
				out = append(out, a)
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// firstIn returns the zero value if no address is in the prefix.
func (h hostAddresses) firstIn(p netip.Prefix) netip.Addr {
	if i, _ := slices.BinarySearchFunc(h, p.Masked().Addr(), netip.Addr.Compare); i < len(h) && p.Contains(h[i]) {
		return h[i]
	}
	return netip.Addr{}
}

// checkPodCIDRs returns the setting, or a warning instead. One shared prefix voids all: the others
// are probably subnets of the same network that have no node at present.
func (h hostAddresses) checkPodCIDRs(setting []netip.Prefix) ([]netip.Prefix, []health.Warning) {
	for _, p := range setting {
		if a := h.firstIn(p); a.IsValid() {
			return nil, []health.Warning{{
				Code: codePodCIDRs,
				Text: fmt.Sprintf("pod-cidrs is ignored, because pods share %s with other hosts, such as the node or API server %s", p, a),
				Next: "remove pod-cidrs (in the chart: podCIDRs), or keep only prefixes that nothing but pods can use",
			}}
		}
	}
	return setting, nil
}

// mayShareRange reports whether a pod outside the prefixes of Nodes may have other hosts in its range.
// In a cloud it may even in a subnet without nodes, unless the plugin makes an overlay.
func (h hostAddresses) mayShareRange(pod netip.Addr, rows []*workload.Node) bool {
	network := netip.PrefixFrom(pod, 16) // the sizes of a VPC
	if pod.Is6() {
		network = netip.PrefixFrom(pod, 56)
	}
	if h.firstIn(network).IsValid() {
		return true
	}

	inCloud := func(n *workload.Node) bool { return n.Labels["topology.kubernetes.io/region"] != "" }
	hasOverlay := func(n *workload.Node) bool {
		return len(n.Tunnels) > 0 || n.Labels["kubernetes.azure.com/podnetwork-type"] == "overlay"
	}
	return slices.ContainsFunc(rows, inCloud) && !slices.ContainsFunc(rows, hasOverlay)
}
