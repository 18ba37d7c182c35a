package inventory

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// Examples makes up the connections of calls, so that policies can judge them.
type Examples struct {
	inventory *Inventory
	cluster   string
	ends      history.Set
	addrs     map[*history.End]netip.Addr
	last      netip.Addr
}

// NewExamples takes the name of the cluster.
func (inv *Inventory) NewExamples(cluster string) *Examples {
	unused := netip.MustParseAddr("0.2.0.0")
	return &Examples{inventory: inv, cluster: cmp.Or(cluster, "default"), addrs: map[*history.End]netip.Addr{}, last: unused}
}

// Of returns a connection to each workload and port that a call may reach. It has no From if the client is not known.
func (x *Examples) Of(call Call) (all []*traffic.Connection) {
	var row history.Row
	row.From = call.Controller
	if call.client.spec != nil {
		row.From = x.endOf(call.Client.Namespace, call.client)
	}
	row.Example = history.Example{FromAddr: x.addrOf(row.From), FromPod: call.Client.Namespace + "/" + call.Client.Name, Service: call.Service}

	if call.Host != "" {
		x.setOutside(&row, call)
		return []*traffic.Connection{{Row: row}}
	}
	for _, t := range call.targets {
		row.To = x.endOf(t.namespace, t.Member)
		row.Protocol, row.Port = t.protocol, t.port
		row.Example.ToAddr, row.Example.ToPod = x.addrOf(row.To), t.namespace+"/"+t.workload().Name
		all = append(all, &traffic.Connection{Row: row})
	}
	return all
}

// OfForwarded returns the connections of a call's outside clients in each family of its Service:
// as forwarded clients, and as the node that forwards them.
func (x *Examples) OfForwarded(call Call) (all []*traffic.Connection) {
	families := x.inventory.service(call.Service).Spec.IPFamilies
	if families == nil {
		families = []corev1.IPFamily{corev1.IPv4Protocol}
	}

	for _, family := range families {
		isIPv6 := family == corev1.IPv6Protocol
		world := labels.NameWorldIPv4
		if isIPv6 {
			world = labels.NameWorldIPv6
		}

		for _, from := range []*history.End{
			{Labels: []string{"reserved:" + world}, Forwarded: true, Anonymous: true},
			{Labels: []string{"reserved:" + labels.NameRemoteNode}},
		} {
			call.Controller = x.ends.Intern(from)
			for _, c := range x.Of(call) {
				c.Example.FromPod = ""
				if isIPv6 {
					c.IPv6 = true
					c.Example.FromAddr, c.Example.ToAddr = asIPv6(c.Example.FromAddr), asIPv6(c.Example.ToAddr)
				}
				all = append(all, c)
			}
		}
	}
	return all
}

func asIPv6(madeUp netip.Addr) netip.Addr { return netip.MustParseAddr("2001:db8::" + madeUp.String()) }

// LookupsFor returns the connections of a call's client to the cluster's name servers.
func (x *Examples) LookupsFor(call Call) []*traffic.Connection {
	const namespace = "kube-system"
	lookup := Call{Client: call.Client, client: call.client}
	for _, m := range x.inventory.members[namespace] {
		if m.Labels["k8s-app"] == "kube-dns" {
			lookup.targets = withTarget(lookup.targets, target{m, namespace, types.ProtoUDP, 53})
		}
	}
	return x.Of(lookup)
}

// OfRoutes returns the connections of the routes whose controller the record shows.
func (x *Examples) OfRoutes(recorded []*traffic.Connection) (all []*traffic.Connection) {
	for _, call := range x.inventory.RouteCalls(recorded) {
		if call.Controller != nil {
			all = append(all, x.Of(call)...)
		}
	}
	return all
}

func (x *Examples) setOutside(row *history.Row, call Call) {
	row.Protocol, row.Port = types.ProtoTCP, cmp.Or(call.Port, 443)

	addr, err := netip.ParseAddr(call.Host)
	if err != nil {
		row.To = x.ends.Intern(&history.End{Labels: []string{"reserved:" + labels.NameWorldIPv4}, Names: []string{call.Host}})
		row.Example.ToAddr = x.addrOf(row.To)
		return
	}

	row.To = x.ends.Intern(&history.End{Labels: []string{labels.WorldLabel(addr).String()}, Prefix: netip.PrefixFrom(addr, addr.BitLen())})
	row.Example.ToAddr = addr
	if addr.Is6() {
		row.IPv6 = true
		row.Example.FromAddr = asIPv6(row.Example.FromAddr)
	}
}

func (x *Examples) endOf(namespace string, m Member) *history.End {
	identity, _ := labels.DefaultFilter().Split(labels.PodLabels(labels.Pod{
		Namespace:       namespace,
		ServiceAccount:  cmp.Or(m.spec.ServiceAccountName, "default"),
		Cluster:         x.cluster,
		Labels:          m.Labels,
		NamespaceLabels: x.inventory.namespaces[namespace],
	}))
	return x.ends.Intern(&history.End{Labels: identity.Strings(), Workload: m.Owner})
}

func (x *Examples) addrOf(e *history.End) netip.Addr {
	if !x.addrs[e].IsValid() {
		x.last = x.last.Next()
		x.addrs[e] = x.last
	}
	return x.addrs[e]
}

// Unrecorded returns the calls of which no connection was recorded, whatever its outcome.
func Unrecorded(calls []Call, recorded []*traffic.Connection) []Call {
	byClient := map[history.Workload][]*traffic.Connection{}
	for _, c := range recorded {
		if client := c.Client(); client.Namespace != "" {
			byClient[client] = append(byClient[client], c)
		}
	}
	return slices.DeleteFunc(calls, func(call Call) bool { return slices.ContainsFunc(byClient[call.Client], call.isMadeBy) })
}

func (c Call) isMadeBy(recorded *traffic.Connection) bool {
	if c.Host == "" {
		return slices.ContainsFunc(c.targets, func(t target) bool { return t.port == recorded.Port && t.workload() == recorded.Server() })
	}

	isHost := slices.Contains(recorded.To.Names, c.Host) || recorded.Example.ToAddr.String() == c.Host
	return isHost && cmp.Or(c.Port, recorded.Port) == recorded.Port
}
