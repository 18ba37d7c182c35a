package simulate

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/workload"
)

// Frontend is an address and port at which Weir leads a pod to the backends of a Service.
type Frontend struct {
	workload.Frontend // a node port has no address
	Service           *workload.Service
	Port              workload.ServicePort
	IsClusterIP       bool
}

func (t Frontend) String() string {
	if t.IsNodePort() {
		return fmt.Sprintf("the node port %d", t.Addr.Port())
	}
	return "the address " + t.Addr.Addr().String()
}

// IsNodePort reports whether every node has the frontend.
func (t Frontend) IsNodePort() bool { return !t.Addr.Addr().IsValid() }

// Route names the port of the Service, as package target reads it.
func (t Frontend) Route() string {
	return target.ServicePrefix + t.Service.Key() + ":" + target.Port{Number: t.Port.Port, Proto: t.Proto}.String()
}

// Frontends holds the frontends of a cluster.
type Frontends map[workload.Frontend]Frontend

// NewFrontends gives an address that several Services name to its strongest use, and then to the first name.
func NewFrontends(services map[string]*workload.Service) Frontends {
	table := Frontends{}
	add := func(t Frontend, port uint16, addrs ...netip.Addr) {
		for _, addr := range addrs {
			t.Frontend = workload.Frontend{Addr: netip.AddrPortFrom(addr, port), Proto: t.Port.Proto}
			if _, taken := table[t.Frontend]; !taken && port != 0 {
				table[t.Frontend] = t
			}
		}
	}

	var exposed []Frontend
	for _, key := range slices.Sorted(maps.Keys(services)) {
		s := services[key]
		_, ofOtherProxy := s.Labels["service.kubernetes.io/service-proxy-name"]
		for i, p := range s.Ports {
			add(Frontend{Service: s, Port: p, IsClusterIP: true}, p.Port, s.ClusterIPs...)
			if s.Exposure == nil || s.Headless || ofOtherProxy {
				continue
			}

			t := Frontend{Service: s, Port: p}
			exposed = append(exposed, t)
			add(t, p.Port, s.Exposure.LoadBalancers...)
			if i < len(s.Exposure.NodePorts) {
				add(t, s.Exposure.NodePorts[i], netip.Addr{})
			}
		}
	}
	for _, t := range exposed {
		add(t, t.Port.Port, t.Service.Exposure.ExternalIPs...)
	}
	return table
}

// At returns the frontend that a pod reaches at an address, which may be a node's.
func (table Frontends) At(at workload.Frontend, isNode bool) (Frontend, bool) {
	addr := at.Addr.Addr()
	if t, found := table[workload.Frontend{Addr: netip.AddrPortFrom(netip.Addr{}, at.Addr.Port()), Proto: at.Proto}]; found && isNode {
		return t, t.serves(addr)
	}
	t, found := table[at]
	return t, found && t.serves(addr)
}

// serves reports whether the Service has the family of an address. One without cluster IPs may get any.
func (t Frontend) serves(addr netip.Addr) bool {
	sameFamily := func(a netip.Addr) bool { return a.Is4() == addr.Is4() }
	return len(t.Service.ClusterIPs) == 0 || slices.ContainsFunc(t.Service.ClusterIPs, sameFamily)
}

// Admits reports whether a client is sure to pass the loadBalancerSourceRanges. Whether an annotation inverts them depends on the agents' mode.
func (t Frontend) Admits(client netip.Addr) bool {
	e := t.Service.Exposure
	if t.IsClusterIP || len(e.SourceRanges) == 0 {
		return true
	}

	isAllowList := e.SourceRangesPolicy == "" || strings.EqualFold(e.SourceRangesPolicy, "allow")
	return isAllowList && slices.ContainsFunc(e.SourceRanges, func(p netip.Prefix) bool { return p.Contains(client) })
}

// Judge returns the verdict on a pod's call of the frontend, given those on one backend and on the called address.
func (t Frontend) Judge(e explain.Explanation, atAddress *explain.Judgement) explain.Explanation {
	if t.IsClusterIP {
		return e
	}
	return e.WithCalledAddress(atAddress)
}
