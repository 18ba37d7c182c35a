package adopt

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

var errNoLink = errors.New("no network namespace has its address")

func overlap(a, b []netip.Addr) bool {
	return slices.ContainsFunc(a, func(addr netip.Addr) bool { return slices.Contains(b, addr) })
}

// linkOf finds the link of one of the node's pods. It fails rather than guess.
func linkOf(pod *workload.Pod, pods []*workload.Pod, links []connections.Link) (connections.Link, error) {
	var veths, others []connections.Link
	for _, l := range links {
		switch {
		case !overlap(l.Addrs, pod.IPs):
		case l.Host.Index != 0:
			veths = append(veths, l)
		default:
			others = append(others, l)
		}
	}

	switch {
	case len(veths) > 1:
		return connections.Link{}, fmt.Errorf("its address is behind both %s and %s", veths[0].Host.Name, veths[1].Host.Name)
	case len(veths) == 0 && len(others) > 0:
		return connections.Link{}, fmt.Errorf("its link %s (%s) is not a veth that ends on this node", others[0].Pod.Name, others[0].Kind)
	case len(veths) == 0:
		return connections.Link{}, errNoLink
	}

	for _, other := range pods {
		if other != pod && overlap(other.IPs, veths[0].Addrs) {
			return connections.Link{}, fmt.Errorf("pod %s also claims an address behind %s", other.Key(), veths[0].Host.Name)
		}
	}
	return veths[0], nil
}

// requestFor takes the Pod's address of each family, or else the link's first one.
func requestFor(pod *workload.Pod, l connections.Link) creator.Request {
	r := creator.Request{
		Chained: true,
		Running: true,
		Wait:    true,

		ContainerID:        fmt.Sprintf("%s%d-%s", chained.AdoptedPrefix, l.Host.Index, pod.UID),
		NetNS:              l.Netns,
		ContainerInterface: l.Pod.Name,
		PeerIndex:          l.Pod.Index,
		MAC:                types.MAC(l.Pod.MAC),

		HostInterface: l.Host.Name,
		HostIfIndex:   l.Host.Index,
		HostMAC:       types.MAC(l.Host.MAC),

		PodNamespace: pod.Namespace,
		PodName:      pod.Name,
		PodUID:       pod.UID,
	}

	for _, addr := range l.Addrs {
		chosen := &r.IPv6
		if addr.Is4() {
			chosen = &r.IPv4
		}
		if !chosen.IsValid() || slices.Contains(pod.IPs, addr) {
			*chosen = addr
		}
	}
	return r
}
