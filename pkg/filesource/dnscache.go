package filesource

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// usualDNSCaches has the address of NodeLocal DNSCache by its name, as a chart or in the labels of its pods.
var usualDNSCaches = map[string]netip.Addr{
	"node-local-dns": netip.MustParseAddr("169.254.20.10"),
	"nodelocaldns":   netip.MustParseAddr("169.254.25.10"), // as Kubespray installs it
}

// dnsCache returns the addresses of NodeLocal DNSCache if the input installs it.
func (s *Snapshot) dnsCache(workloads []*template, charts []func() []string) []netip.Addr {
	for _, w := range workloads {
		if len(w.dnsCache) > 0 {
			return w.dnsCache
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

// localIPs returns the addresses in the flag -localip of a DaemonSet.
func localIPs(d k8s.Document) (addrs []netip.Addr) {
	type container struct {
		k8s.Partial
		Args []string `json:"args"`
	}
	var daemonSet struct {
		k8s.Partial
		Spec struct {
			k8s.Partial
			Template struct {
				k8s.Partial
				Spec struct {
					k8s.Partial
					Containers []container `json:"containers"`
				} `json:"spec"`
			} `json:"template"`
		} `json:"spec"`
	}
	_ = d.Decode(&daemonSet) // the API server would refuse it too

	for _, c := range daemonSet.Spec.Template.Spec.Containers {
		_, rest, _ := strings.Cut(strings.Join(c.Args, " "), "-localip")
		list, _, _ := strings.Cut(strings.TrimLeft(rest, " ="), " ")
		for text := range strings.SplitSeq(list, ",") {
			if a, err := netip.ParseAddr(text); err == nil {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs
}
