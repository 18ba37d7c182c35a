package standin

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// A DNS cache stands for this port of a Service in this namespace.
const (
	DNSNamespace = "kube-system"
	DNSPort      = 53
)

// Node holds the facts of a node on which its frontends depend.
type Node struct {
	DNSCache []netip.Addr // the addresses of its DNS cache
}

// Setup holds what files show of the nodes of a cluster.
type Setup struct {
	Node
	RunsWeir bool // and no other plugin that enforces policies

	// NoTunnel says that Weir is chained or routes natively, so policies lack the addresses of forwarded clients.
	NoTunnel bool
}

// Claim is a Frontend whose backends are not looked up yet.
type Claim struct {
	workload.Frontend
	Port workload.ServicePort
}

// ServesDNS reports whether a DNS cache may stand for a Service.
func ServesDNS(s *workload.Service) bool {
	return s.Namespace == DNSNamespace && slices.ContainsFunc(s.Ports, func(p workload.ServicePort) bool { return p.Port == DNSPort })
}

// IsUpstream reports whether a Service for DNS is the cache's own way to the name servers.
func IsUpstream(s *workload.Service) bool { return strings.HasSuffix(s.Name, "-upstream") }

// LocalIPFlag gives NodeLocal DNSCache its addresses.
const LocalIPFlag = "-localip"

// LocalIPs returns the addresses that LocalIPFlag has among the arguments of a container.
func LocalIPs(args []string) (addrs []netip.Addr) {
	_, rest, _ := strings.Cut(strings.Join(args, " "), LocalIPFlag)
	list, _, _ := strings.Cut(strings.TrimLeft(rest, " ="), " ")
	for text := range strings.SplitSeq(list, ",") {
		if a, err := netip.ParseAddr(text); err == nil {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// IsNameServerPort reports whether a port of a backend is one that a DNS cache would serve in its place.
func IsNameServerPort(s *workload.Service, names policytypes.NamedPorts, proto types.Proto, port uint16) bool {
	return s.Namespace == DNSNamespace && slices.ContainsFunc(s.Ports, func(p workload.ServicePort) bool {
		named := names[policytypes.NamedPort{Name: p.Target.Name, Proto: proto}]
		return p.Port == DNSPort && p.Proto == proto && cmp.Or(named, p.Target.Number) == port
	})
}

// Claims returns the addresses of the cache, by the key of the Service that they stand for. It does not read its slices.
func (n Node) Claims(services []*workload.Service) map[string][]Claim {
	claims := map[string][]Claim{}
	s := n.ClusterDNS(services)
	if s == nil || len(s.Selector) == 0 || s.Problem != "" || s.Invalid != "" {
		return claims
	}

	for _, port := range s.Ports {
		if port.Port != DNSPort { // another port of the cache's address is one of the node
			continue
		}
		for _, addr := range n.DNSCache {
			at := workload.Frontend{Addr: netip.AddrPortFrom(addr, port.Port), Proto: port.Proto}
			claims[s.Key()] = append(claims[s.Key()], Claim{Frontend: at, Port: port})
		}
	}
	return claims
}

// ClusterDNS returns the Service for which the cache stands, or nil. With IPVS and with Kubespray, the
// cache does not have its cluster IP.
func (n Node) ClusterDNS(services []*workload.Service) *workload.Service {
	candidates := slices.DeleteFunc(slices.Clone(services), func(s *workload.Service) bool { return !ServesDNS(s) })
	if len(candidates) == 0 {
		return nil
	}

	rank := func(s *workload.Service) int {
		switch {
		case slices.ContainsFunc(s.ClusterIPs, func(a netip.Addr) bool { return slices.Contains(n.DNSCache, a) }):
			return 0
		case IsUpstream(s):
			return 3
		case s.Name == "kube-dns" || s.Selector["k8s-app"] == "kube-dns":
			return 1
		}
		return 2
	}
	return slices.MinFunc(candidates, func(a, b *workload.Service) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
}
