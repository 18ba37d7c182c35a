package suggest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

func portOf(served inventory.ServedPort) port {
	return port{proto: served.Protocol, number: served.Port}
}

// backend is a port of a present pod behind a Service.
type backend struct {
	pod *pod
	inventory.ServedPort
}

// findBackends lists one pod for each workload and port of a Service.
func (m *maker) findBackends() {
	for _, id := range slices.Sorted(maps.Keys(m.groups)) {
		for _, p := range m.groups[id].pods {
			for _, served := range p.served {
				listed := slices.ContainsFunc(m.backends[served.Service], func(b backend) bool {
					return b.pod.workload == p.workload && b.ServicePort == served.ServicePort && portOf(b.ServedPort) == portOf(served)
				})
				if !listed {
					m.backends[served.Service] = append(m.backends[served.Service], backend{p, served})
				}
			}
		}
	}
}

// toOtherBackends repeats a call of a Service for the other workloads that it selects, because the next call may get any.
func (m *maker) toOtherBackends(f flow, service string) (flows []flow) {
	backends := m.backends[service]
	called := slices.IndexFunc(backends, func(b backend) bool { return b.pod.workload.id == f.to.id && portOf(b.ServedPort) == f.port })
	if called < 0 {
		return nil
	}

	for _, b := range backends {
		if b.pod.workload.id == f.to.id || b.ServicePort != backends[called].ServicePort || b.Protocol != f.port.proto {
			continue
		}

		other := f
		other.to = new(*f.to)
		other.to.pod, other.port = b.pod, portOf(b.ServedPort)
		other.to.takeSelector()
		other.onlyEgress = m.isolatedBy(b.pod.workload, types.Ingress) != nil
		flows = append(flows, other)
	}
	return flows
}

// declaredFlows returns the calls that are rare but certain, unless they were recorded. They come from the cluster's
// objects, so they count even if --keep-label limits the input to the recent flows.
// It warns of the ports of Services that stay closed.
func (m *maker) declaredFlows(s subject) (flows []flow) {
	if !s.judged[types.Ingress] {
		return nil
	}

	var ports []inventory.ServedPort
	for _, p := range s.workload.pods {
		ports = append(ports, p.served...)
	}
	if m.opts.DNS && m.servesDNS(s) {
		for _, p := range dnsPorts {
			ports = append(ports, inventory.ServedPort{
				Port:     p.number,
				Protocol: p.proto,
				Clients:  []string{labels.NameRemoteNode},
				Reason:   "nodes ask the cluster's DNS too",
			})
		}
	}

	own := m.isolatedBy(s.workload, types.Ingress)
	for _, served := range ports {
		p := portOf(served)
		isCall := func(f flow) bool { return f.port.covers(p) || (p.isDNS() && f.port.isDNS()) }
		isDeclaredCall := func(f flow) bool { return isCall(f) && slices.Contains(served.Clients, f.from.entity) }
		isDeclared := func(o inventory.ServedPort) bool { return portOf(o) == p && o.Clients != nil }

		switch {
		case served.Clients == nil:
			hasRule := slices.ContainsFunc(s.ingress, isCall) || slices.ContainsFunc(ports, isDeclared) || m.growth.allowsPort(s.workload, p)
			if !hasRule && own == nil && !m.isCoarse(s.namespace) {
				m.warnOf(s.workload, warnings.UncalledPort, fmt.Sprintf("%d/%s of %s", served.ServicePort, served.Protocol, served.Service),
					"%s: the port %d/%s of the Service %s has no recorded call, so it gets no rule; if it has clients, let them call and suggest again",
					s.workload, served.ServicePort, served.Protocol, served.Service)
			}
		case own == nil:
			for _, entity := range served.Clients {
				flows = append(flows, flow{from: &end{entity: entity}, to: &end{}, port: p, seen: &evidence{notes: []string{served.Reason}}})
			}
		case !slices.ContainsFunc(s.ingress, isDeclaredCall):
			m.warnOf(s.workload, warnings.DeclaredButIsolated, fmt.Sprintf("%s on %s", strings.Join(served.Clients, " and "), p),
				"%s: %s, but %s isolates the pods already, so no rule is added; check that it allows %s on %s",
				s.workload, served.Reason, own.Resource, strings.Join(served.Clients, " and "), p)
		}
	}
	return flows
}

// forEverybody allows declared calls in a NetworkPolicy, which cannot name their clients. Its rule has no peers.
func forEverybody(declared []flow) rule {
	r := rule{ports: portsOf(declared)}
	var seen *evidence
	for _, f := range declared {
		seen = seen.with(f.seen)
	}
	r.comment = strings.Join(seen.notes, "\n") + "\na NetworkPolicy cannot name nodes, so everybody is allowed"
	return r
}

// declaredAnnotation returns the annotations of a policy with declared calls.
func declaredAnnotation(declared []flow) map[string]string {
	var ports []string
	for _, p := range portsOf(declared) {
		ports = append(ports, p.String())
	}

	if ports == nil {
		return nil
	}
	return map[string]string{inventory.DeclaredPorts: strings.Join(ports, ",")}
}

func portsOf(flows []flow) (ports []port) {
	for _, f := range flows {
		ports = append(ports, f.port)
	}
	slices.SortFunc(ports, port.compare)
	return slices.Compact(ports)
}
