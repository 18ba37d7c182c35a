package simulate

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/target"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// catalog returns the Services and Ingresses with the pods that they may select.
func (s Sketch) catalog() target.Catalog {
	c := target.Catalog{Services: s.Services, Ingresses: s.Ingresses}
	if len(s.Services) == 0 {
		return c
	}
	add := func(p SketchedPod) {
		pod := target.Pod{Name: p.Key(), Labels: workload.LabelsOf(p.Labels)}
		for _, port := range p.Ports {
			pod.Ports = append(pod.Ports, workload.NamedPort(port))
		}
		c.AddPod(p.Namespace, pod)
	}
	for _, p := range s.Pods {
		add(p)
	}
	for _, p := range s.HostPods {
		add(p.SketchedPod)
	}
	return c
}

// Catalog returns the cluster's Services and Ingresses.
func (c *Cluster) Catalog() target.Catalog { return c.world.Catalog }

// FrontendAt returns the port of a Service that a pod reaches at an end.
func (c *Cluster) FrontendAt(to End, proto wtypes.Proto, port uint16) (Frontend, bool) {
	if to.Pod || to.Cluster != "" || slices.Contains(c.world.setup.DNSCache, to.Addr) {
		return Frontend{}, false
	}
	return c.frontends().At(workload.Frontend{Addr: netip.AddrPortFrom(to.Addr, port), Proto: proto}, identity.IsNode(to.Identity))
}

// stated returns the addresses that the sketch gives to pods and nodes.
func (s Sketch) stated() (out []netip.Addr) {
	for _, p := range s.Pods {
		out = append(out, p.Addrs...)
	}
	for _, p := range s.HostPods {
		out = append(out, p.Addrs...)
	}
	for _, h := range s.Hosts {
		if h.Labels != nil {
			out = append(out, h.Addrs...)
		}
	}
	return out
}

// Stated returns the addresses of pods and nodes that are not made up; some may be repeated.
func (c *Cluster) Stated() []netip.Addr { return c.world.Stated }
