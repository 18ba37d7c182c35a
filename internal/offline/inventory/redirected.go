package inventory

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/traffic"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// markRedirected pairs the halves of calls that were translated after they had left the client's node.
// A missing egress row alone proves nothing, because a node's history may be lost. So the client must also have
// called a host port, node port or load balancer that leads to the port of the server.
func (inv *Inventory) markRedirected(all []*traffic.Connection) {
	if inv == nil {
		return
	}

	client := func(c *traffic.Connection) history.Key {
		return history.Key{From: c.From, IPv6: c.IPv6, Protocol: c.Protocol}
	}
	balancers := inv.balancerAddresses()
	calls := map[history.Key][]*traffic.Connection{}
	for _, c := range all {
		mayBeFrontend := c.To.Is(labels.NameRemoteNode) || c.Example.Service != "" || balancers[c.Example.ToAddr.String()] != nil
		if mayBeFrontend && c.From.Namespace() != "" && c.To.Namespace() == "" && c.Passed() {
			calls[client(c)] = append(calls[client(c)], c)
		}
	}

	for _, c := range all {
		if c.Outcomes[types.Egress] == "" && c.To.Namespace() != "" {
			c.Redirected = slices.ContainsFunc(calls[client(c)], func(call *traffic.Connection) bool { return inv.leadsTo(call, c, balancers) })
		}
	}
}

// balancerAddresses returns the Services, as namespace/name, at each load balancer address.
// A record does not name a Service there that has no selector.
func (inv *Inventory) balancerAddresses() map[string][]string {
	services := map[string][]string{}
	for namespace, all := range inv.services {
		for _, s := range all {
			for _, ingress := range s.Status.LoadBalancer.Ingress {
				services[ingress.IP] = append(services[ingress.IP], namespace+"/"+s.Name)
			}
		}
	}
	return services
}

// leadsTo reports whether the destination of a call is a frontend of the server and port of an arrival.
func (inv *Inventory) leadsTo(call, arrival *traffic.Connection, balancers map[string][]string) bool {
	server := inv.serverOf(arrival)
	atNode := call.To.Is(labels.NameRemoteNode)

	isHostPort := func(p corev1.ContainerPort) bool { return p.HostPort == int32(call.Port) }
	if atNode && server.declares(arrival.Port, isHostPort) {
		return true
	}

	for _, s := range inv.services[arrival.To.Namespace()] {
		name := arrival.To.Namespace() + "/" + s.Name
		isCalled := call.Example.Service == name || slices.Contains(balancers[call.Example.ToAddr.String()], name)
		if len(s.Spec.Selector) == 0 && isCalled && slices.Contains(inv.backends[name], arrival.Example.ToAddr) {
			return true // the ports are in its slices
		}

		matches := func(p corev1.ServicePort) bool {
			isFrontend := (atNode && p.NodePort == int32(call.Port)) || (isCalled && p.Port == int32(call.Port))
			return isFrontend && server.resolves(cmp.Or(p.TargetPort, intstr.FromInt32(p.Port)), arrival.Port)
		}
		if slices.ContainsFunc(s.Spec.Ports, matches) && selects(&s, arrival.To) {
			return true
		}
	}
	return false
}

// serverOf takes the pod itself if its owner is of an unknown kind.
func (inv *Inventory) serverOf(c *traffic.Connection) owner {
	server, known := inv.ownerOf(c.To)
	if known {
		return server
	}

	namespace := c.To.Namespace()
	for _, p := range inv.pods[namespace] {
		if namespace+"/"+p.Name == c.Example.ToPod {
			server.pod = p.spec
		}
	}
	return server
}
