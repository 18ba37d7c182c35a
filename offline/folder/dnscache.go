package folder

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/standin"
)

// usualDNSCaches has the address of NodeLocal DNSCache by its name, as a chart or in the labels of its pods.
var usualDNSCaches = map[string]netip.Addr{
	"node-local-dns": netip.MustParseAddr("169.254.20.10"),
	"nodelocaldns":   netip.MustParseAddr("169.254.25.10"), // as Kubespray installs it
}

// dnsCache returns the addresses of NodeLocal DNSCache if the input installs it.
func (s *Snapshot) dnsCache(workloads []*template, charts []func() []string) []netip.Addr {
	for _, w := range workloads {
		for _, d := range w.daemons {
			if addrs := standin.LocalIPs(d.Args); len(addrs) > 0 {
				return addrs
			}
		}
	}

	// A remote chart and a bare pod come without their arguments.
	var names []string
	for _, list := range charts {
		names = append(names, list()...)
	}
	for _, key := range s.PodOrder {
		if pod := s.Pods[key]; pod.HostNetwork {
			names = slices.AppendSeq(names, maps.Values(pod.Labels.Map()))
		}
	}
	i := slices.IndexFunc(names, func(name string) bool { return usualDNSCaches[name].IsValid() })
	if i < 0 {
		return nil
	}

	addrs := []netip.Addr{usualDNSCaches[names[i]]}
	if dns := s.References.Services["kube-system/kube-dns"]; dns != nil {
		addrs = append(addrs, dns.ClusterIPs...)
	}
	return addrs
}
