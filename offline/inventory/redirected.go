package inventory

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// withRedirected pairs the halves of calls that were translated after the client's policy had judged them.
// A missing egress row alone proves nothing, because a node's history may be lost. So the client must also have
// called a host port, node port or load balancer that leads to the port of the server.
//
// Before 0.8.0, the backend of a Service may have seen a node or a forwarded client. It sees the pod now, so that half is added.
func (inv *Inventory) withRedirected(all []*traffic.Connection) []*traffic.Connection {
	if inv == nil {
		return all
	}

	addresses := inv.exposedAddresses()
	var calls []*traffic.Connection
	arrivals := map[*history.End][]*traffic.Connection{} // by the pod that made them; nil: no pod did
	known := map[history.Key]bool{}
	for _, c := range all {
		known[c.Key] = true
		fromPod, toPod := c.From.Namespace() != "", c.To.Namespace() != ""
		switch {
		case fromPod && toPod && c.Outcomes[types.Egress] == "":
			arrivals[c.From] = append(arrivals[c.From], c)
		case !c.Passed():
		case toPod && (c.From.Forwarded || c.From.Is(labels.NameRemoteNode)):
			arrivals[nil] = append(arrivals[nil], c)
		case fromPod && (isNode(c.To) || addresses[c.Example.ToAddr.String()] != nil) && !toPod:
			calls = append(calls, c)
		}
	}

	for _, call := range calls {
		for _, c := range arrivals[call.From] {
			c.Redirected = c.Redirected || inv.isHostPortOf(call, c) || inv.isFrontendOf(call, c, addresses)
		}

		for _, c := range arrivals[nil] {
			key := c.Key
			key.From = call.From
			if !known[key] && inv.isFrontendOf(call, c, addresses) {
				known[key] = true
				all = append(all, arrivalOf(call, c))
			}
		}
	}
	return all
}

// arrivalOf returns an arrival with the client and the times of a call.
func arrivalOf(call, arrival *traffic.Connection) *traffic.Connection {
	c := &traffic.Connection{Row: arrival.Row, Outcomes: arrival.Outcomes, Redirected: true, Inferred: true}
	c.From = call.From
	c.Example.FromAddr, c.Example.FromPod = call.Example.FromAddr, call.Example.FromPod
	c.First, c.Last = call.First, call.Last
	c.Days = call.Days
	c.Open, c.OpenDirect = false, false
	return c
}

func isNode(e *history.End) bool { return slices.ContainsFunc(history.NodeEntities, e.Is) }

// exposedAddresses returns the Services, as namespace/name, at each external IP and load balancer that nodes translate.
func (inv *Inventory) exposedAddresses() map[string][]string {
	services := map[string][]string{}
	for namespace, all := range inv.services {
		for _, s := range all {
			addrs := slices.Clone(s.Spec.ExternalIPs)
			for _, ingress := range s.Status.LoadBalancer.Ingress {
				if ingress.IPMode == nil || *ingress.IPMode != corev1.LoadBalancerIPModeProxy {
					addrs = append(addrs, ingress.IP)
				}
			}
			for _, addr := range addrs {
				services[addr] = append(services[addr], namespace+"/"+s.Name)
			}
		}
	}
	return services
}

func sameProtocol(a, b *traffic.Connection) bool { return a.IPv6 == b.IPv6 && a.Protocol == b.Protocol }

// isHostPortOf reports whether the destination of a call is a host port of the server and port of an arrival.
func (inv *Inventory) isHostPortOf(call, arrival *traffic.Connection) bool {
	isCalled := func(p corev1.ContainerPort) bool { return p.HostPort == int32(call.Port) }
	return sameProtocol(call, arrival) && call.To.Is(labels.NameRemoteNode) && inv.serverOf(arrival).declares(arrival.Port, isCalled)
}

// isFrontendOf is the same for the exposed addresses and node ports of its Services.
func (inv *Inventory) isFrontendOf(call, arrival *traffic.Connection, addresses map[string][]string) bool {
	if !sameProtocol(call, arrival) {
		return false
	}

	namespace := arrival.To.Namespace()
	for i := range inv.services[namespace] {
		s := &inv.services[namespace][i]
		if !isExposed(s) {
			continue
		}

		name := namespace + "/" + s.Name
		for _, p := range s.Spec.Ports {
			atNodePort := p.NodePort == int32(call.Port) && isNode(call.To)
			atAddress := p.Port == int32(call.Port) && slices.Contains(addresses[call.Example.ToAddr.String()], name)
			switch {
			case !atNodePort && !atAddress:
			case len(s.Spec.Selector) == 0 && slices.Contains(inv.backends[name], arrival.Example.ToAddr):
				return true // the ports are in its slices
			case selects(s, arrival.To) && inv.serverOf(arrival).resolves(cmp.Or(p.TargetPort, intstr.FromInt32(p.Port)), arrival.Port):
				return true
			}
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
