package egress

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
)

const (
	// Kind is the name of Cilium's kind.
	Kind = "CiliumEgressGatewayPolicy"
	// FailoverAnnotation has a value of Failover.
	FailoverAnnotation = "weir.net/failover"
)

// Failover says what happens when a gateway dies.
type Failover string

const (
	// FailoverNone keeps the first matching node by name as the gateway.
	FailoverNone Failover = ""
	// FailoverAddress moves the address, which is on no device, to a living node.
	FailoverAddress Failover = "address"
	// FailoverNode lets a living node send from its own address.
	FailoverNode Failover = "node"
)

// Policy is what a CiliumEgressGatewayPolicy says beside the labels of its pods. It never changes.
type Policy struct {
	// Nodes limits it to the pods on a node that one of them selects; empty: no limit.
	Nodes []labels.Selector

	Destinations []netip.Prefix // sorted
	Excluded     []netip.Prefix // sorted

	// Gateways share the pods. A refused policy has none, so its destinations are unreachable.
	Gateways []Gateway
	Failover Failover
}

// Refused reports whether the policy is the closed form of one with a mistake.
func (p *Policy) Refused() bool { return len(p.Gateways) == 0 }

// DestinationsIn returns those of one family.
func (p *Policy) DestinationsIn(ipv6 bool) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(p.Destinations), func(d netip.Prefix) bool { return d.Addr().Is6() != ipv6 })
}

// OpenFamily returns IPv4 or IPv6 if the policy takes all destinations of the other family, but none of all policies
// of its pods has one of this family.
func (p *Policy) OpenFamily(ofPods []*Policy) string {
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		takesOther := slices.ContainsFunc(p.DestinationsIn(!ipv6), func(d netip.Prefix) bool { return d.Bits() == 0 })
		if takesOther && !slices.ContainsFunc(ofPods, func(other *Policy) bool { return len(other.DestinationsIn(ipv6)) > 0 }) {
			return name
		}
	}
	return ""
}

// Gateway is the field egressGateway, or a member of egressGateways.
type Gateway struct {
	Nodes labels.Selector // for the labels that NodeLabels of pkg/policy/types returns
	Source
}

// Source says how a gateway finds the address from which it sends. At most one field is set.
// Without any, that is the first address of the device with the default route.
type Source struct {
	// Address is egressIP. The other family has the first address of the device that has this one.
	Address netip.Addr
	// Interface is a device, whose first address of each family is used.
	Interface string
}

// Describe names the source of packets to a destination, as far as that is known without the gateway.
func (s Source) Describe(destination netip.Addr) string {
	switch {
	case s.Interface != "":
		return "the address of " + s.Interface
	case !s.Address.IsValid():
		return "the address of its default route's device"
	case s.Address.Is4() == destination.Is4():
		return s.Address.String()
	}
	return "the address of the device with " + s.Address.String()
}
