package inventory

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// Connections returns those of a record as they will be when Weir chooses the backends in place of kube-proxy,
// and when each workload has the labels of its present template.
func (inv *Inventory) Connections(r *history.Record) []*traffic.Connection {
	rows := slices.Concat(r.Rows(), inv.otherBackends(r.Rows()), inv.otherOutsideBackends(r.Rows()))
	all := traffic.Join(append(rows, inv.relabelled(rows)...))
	all = inv.withRedirected(all)
	if !slices.ContainsFunc(r.Nodes, func(n history.Coverage) bool { return n.HidesClients }) {
		return all
	}

	served := map[history.Key]bool{}
	backend := func(c *traffic.Connection) history.Key {
		return history.Key{To: c.To, Protocol: c.Protocol, Port: c.Port}
	}
	for _, c := range all {
		if c.ViaService && c.From.Namespace() != "" {
			served[backend(c)] = true
		}
	}

	return slices.DeleteFunc(all, func(c *traffic.Connection) bool { // the same connections, as their backends saw them
		return (c.From.Forwarded || c.From.Is(labels.NameRemoteNode)) && served[backend(c)] && !inv.IsPublic(c.To, c.Port)
	})
}

// otherBackends repeats each row with a presumed backend for the other recorded workloads of its Service.
func (inv *Inventory) otherBackends(rows []*history.Row) (more []*history.Row) {
	if inv == nil {
		return nil
	}

	servers := map[history.Key]*history.Row{} // an example for each end that was reached
	for _, r := range rows {
		servers[history.Key{To: r.To, IPv6: r.IPv6}] = r
	}

	backends := map[string][]*history.Row{} // by Service
	for _, r := range servers {
		for _, s := range inv.selecting[r.To.Namespace()].ofEnd(r.To) {
			key := r.To.Namespace() + "/" + s.Name
			backends[key] = append(backends[key], r)
		}
	}

	for _, r := range rows {
		for _, b := range backends[r.Example.Service] {
			if r.Presumed && b.IPv6 == r.IPv6 && b.To.Workload != r.To.Workload {
				other := *r
				other.To = b.To
				other.Example.ToAddr, other.Example.ToPod = b.Example.ToAddr, b.Example.ToPod
				other.Open, other.OpenDirect = false, false
				other.Port = inv.portAt(b.To, r)
				more = append(more, &other)
			}
		}
	}
	return more
}

// serviceOf returns the zero value if a row has no known Service.
func (inv *Inventory) serviceOf(r *history.Row) corev1.Service { return inv.service(r.Example.Service) }

func (inv *Inventory) service(namespaceAndName string) corev1.Service {
	namespace, name, _ := strings.Cut(namespaceAndName, "/")
	if i := slices.IndexFunc(inv.services[namespace], func(s corev1.Service) bool { return s.Name == name }); i >= 0 {
		return inv.services[namespace][i]
	}
	return corev1.Service{}
}

// ServiceLacking returns the Service, as namespace/name, that has a cluster IP but not a port; "": there is none.
func (inv *Inventory) ServiceLacking(clusterIP netip.Addr, protocol string, port uint16) string {
	if inv == nil {
		return ""
	}

	isAsked := func(p corev1.ServicePort) bool {
		return uint16(p.Port) == port && string(cmp.Or(p.Protocol, corev1.ProtocolTCP)) == protocol
	}
	service := inv.serviceAt(clusterIP.String())
	if service == "" || slices.ContainsFunc(inv.service(service).Spec.Ports, isAsked) {
		return ""
	}
	return service
}

// IsGlobal reports whether a Service, given as namespace/name, has the backends of other clusters too.
func (inv *Inventory) IsGlobal(service string) bool {
	if inv == nil {
		return false
	}
	global, _ := meshapi.Sharing(inv.service(service).Annotations)
	return global
}

// portAt returns the port of a row at another backend, where a named port may have another number.
func (inv *Inventory) portAt(backend *history.End, r *history.Row) uint16 {
	recorded, _ := inv.ownerOf(r.To)
	other, _ := inv.ownerOf(backend)
	for _, p := range inv.serviceOf(r).Spec.Ports {
		for _, c := range other.containers() {
			i := slices.IndexFunc(c.Ports, func(named corev1.ContainerPort) bool {
				return named.Name != "" && named.Name == p.TargetPort.StrVal
			})
			if i >= 0 && recorded.resolves(p.TargetPort, r.Port) {
				return uint16(c.Ports[i].ContainerPort)
			}
		}
	}
	return r.Port
}

// otherOutsideBackends repeats each row with an outside backend for all addresses of its Service. The next call may get any.
func (inv *Inventory) otherOutsideBackends(rows []*history.Row) (more []*history.Row) {
	if inv == nil {
		return nil
	}

	rows = slices.DeleteFunc(slices.Clone(rows), func(r *history.Row) bool {
		return !r.To.Prefix.IsSingleIP() || r.Outcome == history.Denied || r.Example.Service == "" || len(inv.serviceOf(r).Spec.Selector) > 0
	})
	ends := map[netip.Addr]*history.End{}
	for _, r := range rows {
		ends[r.To.Prefix.Addr()] = r.To
	}

	for _, r := range rows {
		for _, addr := range inv.backends[r.Example.Service] {
			if addr.Is6() != r.IPv6 {
				continue
			}
			ends[addr] = cmp.Or(ends[addr], &history.End{Labels: r.To.Labels, Prefix: netip.PrefixFrom(addr, addr.BitLen())})

			other := *r
			other.To = ends[addr]
			other.Example.ToAddr = addr
			other.Open, other.OpenDirect = false, false
			more = append(more, &other)
		}
	}
	return more
}
