package filesource

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/workload"
)

var (
	// dnsCacheNames are those of NodeLocal DNSCache, as a chart and in the labels of its pods.
	dnsCacheNames = []string{"node-local-dns", "nodelocaldns"}
	// usualDNSCache is the address in Kubernetes' instructions.
	usualDNSCache = netip.MustParseAddr("169.254.20.10")
)

// dnsCache returns the addresses of NodeLocal DNSCache if the input installs it.
func (s *Snapshot) dnsCache(charts []func() []string) []netip.Addr {
	for _, object := range s.LeftOut {
		if object.Document.Kind != "DaemonSet" {
			continue
		}
		if addrs := localIPs(object.Document); len(addrs) > 0 {
			return addrs
		}
	}

	// A remote chart and the pods of a running cluster come without their arguments.
	isCache := func(name string) bool { return slices.Contains(dnsCacheNames, name) }
	found := slices.ContainsFunc(charts, func(list func() []string) bool { return slices.ContainsFunc(list(), isCache) })
	for _, pod := range s.Pods {
		found = found || (pod.HostNetwork && slices.ContainsFunc(pod.Labels, func(l workload.Label) bool { return isCache(l.Value) }))
	}
	if !found {
		return nil
	}

	addrs := []netip.Addr{usualDNSCache}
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
