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
	DNSCache          []netip.Addr // the addresses of its DNS cache
	ReplacesKubeProxy bool         // so it translates the addresses of most load balancers itself
}

// Setup holds what files show of the nodes of a cluster.
type Setup struct {
	Node
	RunsWeir bool // and no other plugin that enforces policies
	Disabled bool // its agents extend no rule, because of their settings or their version
}

// Claim is a Frontend whose backends are not looked up yet.
type Claim struct {
	workload.Frontend
	Port     workload.ServicePort
	DNSCache bool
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

// Matters reports whether the result of Claims may depend on a Service.
func Matters(s *workload.Service) bool { return ServesDNS(s) || len(outsideAddresses(s)) > 0 }

func outsideAddresses(s *workload.Service) []netip.Addr {
	if s.Exposure == nil {
		return nil
	}
	return slices.Concat(s.Exposure.LoadBalancers, s.Exposure.ProxyAddresses, s.Exposure.ExternalIPs)
}

// Claims returns the addresses that stand for each Service, by its key. It does not read their slices.
func (n Node) Claims(services []*workload.Service) map[string][]Claim {
	contested := contestedFrontends(services)
	dns := n.ClusterDNS(services)

	claims := map[string][]Claim{}
	for _, s := range services {
		if len(s.Selector) == 0 || s.Problem != "" || s.Invalid != "" {
			continue
		}

		for _, port := range s.Ports {
			for _, addr := range n.loadBalancers(s) {
				if at := frontendOf(addr, port); !contested[at] {
					claims[s.Key()] = append(claims[s.Key()], Claim{Frontend: at, Port: port})
				}
			}

			// Another port of the cache's address is one of the node. Its DNS port bypasses kube-proxy, so nobody can contest it.
			if s == dns && port.Port == DNSPort {
				for _, addr := range n.DNSCache {
					claims[s.Key()] = append(claims[s.Key()], Claim{Frontend: frontendOf(addr, port), Port: port, DNSCache: true})
				}
			}
		}
	}
	return claims
}

func frontendOf(addr netip.Addr, port workload.ServicePort) workload.Frontend {
	return workload.Frontend{Addr: netip.AddrPortFrom(addr, port.Port), Proto: port.Proto}
}

// contestedFrontends returns those that several Services name. kube-proxy may lead them to the backends of any.
func contestedFrontends(services []*workload.Service) map[workload.Frontend]bool {
	owners := map[workload.Frontend]*workload.Service{}
	contested := map[workload.Frontend]bool{}
	for _, s := range services {
		for _, addr := range outsideAddresses(s) {
			for _, port := range s.Ports {
				at := frontendOf(addr, port)
				owners[at] = cmp.Or(owners[at], s)
				if owners[at] != s {
					contested[at] = true
				}
			}
		}
	}
	return contested
}

// loadBalancers leaves out the addresses that kube-proxy ignores. With k3s, such an address is that of a node,
// whose own ports would then be open.
func (n Node) loadBalancers(s *workload.Service) []netip.Addr {
	_, ofOtherProxy := s.Labels["service.kubernetes.io/service-proxy-name"]
	_, headless := s.Labels["service.kubernetes.io/headless"]
	if s.Exposure == nil || ofOtherProxy || headless {
		return nil
	}

	addrs := slices.Clone(s.Exposure.ProxyAddresses)
	if !n.ReplacesKubeProxy {
		addrs = append(addrs, s.Exposure.LoadBalancers...)
	}
	return slices.DeleteFunc(addrs, func(addr netip.Addr) bool {
		sameFamily := func(a netip.Addr) bool { return a.Is4() == addr.Is4() }
		lacksFamily := len(s.ClusterIPs) > 0 && !slices.ContainsFunc(s.ClusterIPs, sameFamily)
		return lacksFamily || workload.NoHostAddress(addr) != ""
	})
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

// Leads reports whether the claim can lead to a backend. A load balancer keeps the family of a packet, but a cache need not.
func (c Claim) Leads(backend netip.Addr) bool {
	return c.DNSCache || backend.Is4() == c.Addr.Addr().Is4()
}
