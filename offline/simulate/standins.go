package simulate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/service/standin"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// usualDNS stands in for the DNS Service, which few repositories hold.
var usualDNS = &workload.Service{
	Namespace: standin.DNSNamespace,
	Name:      "kube-dns",
	Selector:  map[string]string{"k8s-app": "kube-dns"},
	Ports: []workload.ServicePort{
		{NamedPort: workload.NamedPort{Name: "dns", Proto: wtypes.ProtoUDP, Port: standin.DNSPort}, Target: workload.PortRef{Number: standin.DNSPort}},
		{NamedPort: workload.NamedPort{Name: "dns-tcp", Proto: wtypes.ProtoTCP, Port: standin.DNSPort}, Target: workload.PortRef{Number: standin.DNSPort}},
	},
}

// StandIns returns the DNS caches, and what is known of the nodes. The
// cluster's own verdicts leave them out.
func (c *Cluster) StandIns() (*standin.Set, standin.Setup) {
	return c.world.standIns, c.world.setup
}

// StandIns returns the DNS caches.
func (s Sketch) StandIns() *standin.Set {
	services := slices.Collect(maps.Values(s.Services))
	if !slices.ContainsFunc(services, func(one *workload.Service) bool { return standin.ServesDNS(one) && !standin.IsUpstream(one) }) {
		services = append(services, usualDNS)
	}

	var frontends []*standin.Frontend
	claims := s.Setup.Claims(services)
	for _, service := range services {
		for _, claim := range claims[service.Key()] {
			frontends = append(frontends, &standin.Frontend{
				Frontend: claim.Frontend,
				Service:  service.Key(),
				Backends: s.backendsOf(service, claim),
			})
		}
	}
	return standin.NewSet(frontends)
}

func (s Sketch) backendsOf(service *workload.Service, claim standin.Claim) (out []standin.Backend) {
	isSelected := func(p SketchedPod) bool {
		return p.Namespace == service.Namespace && service.Selects(workload.LabelsOf(p.Labels))
	}
	for _, p := range s.Pods {
		if isSelected(p) {
			out = append(out, s.asBackends(p, claim)...)
		}
	}

	// The client may run on the node of such a pod, or on another one.
	for _, p := range s.HostPods {
		if !isSelected(p.SketchedPod) {
			continue
		}
		for _, b := range s.asBackends(p.SketchedPod, claim) {
			out = append(out,
				standin.Backend{Addr: b.Addr, Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost))},
				standin.Backend{Addr: b.Addr, Labels: labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))})
		}
	}

	if len(out) == 0 {
		server := SketchedPod{Namespace: service.Namespace, Labels: service.Selector, Ports: []Port{Port(claim.Port.NamedPort)}}
		return s.asBackends(server, claim)
	}
	return out
}

// asBackends returns a backend for each address of a pod to which a claim leads.
func (s Sketch) asBackends(p SketchedPod, claim standin.Claim) (out []standin.Backend) {
	b := standin.Backend{Labels: labels.PodLabels(labels.Pod{
		Namespace:       p.Namespace,
		ServiceAccount:  p.ServiceAccount,
		Cluster:         s.Cluster,
		Labels:          p.Labels,
		NamespaceLabels: s.Namespaces[p.Namespace],
	})}
	for _, port := range p.Ports {
		b.NamedPorts = append(b.NamedPorts, workload.NamedPort(port))
	}

	addrs := p.Addrs
	switch {
	case len(addrs) > 0:
	case claim.Addr.Addr().Is4():
		addrs = []netip.Addr{pool4.Addr()}
	default:
		addrs = []netip.Addr{pool6.Addr()}
	}

	port, hasPort := claim.Port.TargetIn(b.NamedPorts)
	for _, a := range addrs {
		if hasPort {
			b.Addr = netip.AddrPortFrom(a, port)
			out = append(out, b)
		}
	}
	return out
}
