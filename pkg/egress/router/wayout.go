package router

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
)

// wayOut is how a gateway sends the packets of an exit in one family.
type wayOut struct {
	link.Address      // a moving one has the device of its network, or none
	bound        bool // its packets may leave only by that device
	destinations []netip.Prefix
}

// findWays gives an exit its ways in the families that pods have, and says why this node must drop some packets.
func (h host) findWays(e *exit, n network, steering *kernel.Steering) {
	isRouted := false
	for _, ipv6 := range []bool{false, true} {
		w := wayOut{destinations: e.Policy.DestinationsIn(ipv6)}
		if len(w.destinations) == 0 || !n.hasFamily(ipv6) {
			continue
		}

		var err error
		if w.Address, err = h.source(e.Exit, ipv6); err != nil {
			e.sourceProblem = cmp.Or(e.sourceProblem, err.Error())
			continue
		}

		if !ipv6 && !e.Address.Is4() {
			e.choice = h.choiceOn(w.Device.Name)
		}

		followsRules := steering.Add(w.Addr, h.rules)
		missedRule := ""
		if !followsRules {
			missedRule = h.missedRule(w)
		}

		w.bound = e.Interface != "" || (e.Policy.Failover != egress.FailoverAddress && h.needsOwnDevice(w))
		if astray := h.steerToDevice(w, followsRules, steering); astray.IsValid() {
			detour := fmt.Sprintf("the route to %s does not lead through %s", astray, w.Device.Name)
			switch {
			case w.bound:
				e.sourceProblem = cmp.Or(e.sourceProblem, missedRule, detour)
			case !followsRules: // the kernel does not tell where the rules lead for an address that no device has
				e.detour = detour
			}
		}
		isRouted = isRouted || followsRules || slices.ContainsFunc(w.destinations, h.hasRoute)

		e.missedRule = cmp.Or(e.missedRule, missedRule)
		e.ways = append(e.ways, w)
		e.sources = append(e.sources, w.Addr)
	}

	if len(e.ways) > 0 && !isRouted {
		e.sourceProblem = cmp.Or(e.sourceProblem, e.missedRule, "it has no route to any of the destinations")
	}
}

// hasRoute reports whether the node can send to some part of a destination.
func (h host) hasRoute(to netip.Prefix) bool {
	leadsThere := func(r kernel.DeviceRoute) bool { return r.To.Overlaps(to) }
	return h.deviceTo(sample(to)) != "" ||
		slices.ContainsFunc(h.addresses, func(a link.Address) bool { return slices.ContainsFunc(h.routesOf(a.Device), leadsThere) })
}

// isUplink reports whether the node's usual way to the internet is the device of an address.
func (h host) isUplink(a link.Address) bool {
	return h.deviceTo(sample(netip.PrefixFrom(a.Addr, 0).Masked())) == a.Device.Name
}

// needsOwnDevice reports whether an address is valid only behind its own device. That of the uplink follows the node's
// routes, unless the uplink is a VPN, whose packets would leave unencrypted when its route goes.
func (h host) needsOwnDevice(w wayOut) bool {
	isRuledElsewhere := func(p netip.Prefix) bool {
		return cmp.Or(h.ruledDevice(w.Addr, sample(p)), w.Device.Name) != w.Device.Name
	}
	if h.holdsOnly(w.Device) || slices.ContainsFunc(w.destinations, isRuledElsewhere) {
		return false
	}
	return w.Device.L3 || !h.isUplink(w.Address)
}

// steerToDevice makes the packets use the routes of their device where the node prefers another one, as with a second
// default route. It returns a destination for which that fails. It tries one address of each.
func (h host) steerToDevice(w wayOut, followsRules bool, steering *kernel.Steering) (astray netip.Prefix) {
	if w.Device.Name == "" || (!w.bound && !h.needsOwnDevice(w)) {
		return astray
	}

	for _, p := range w.destinations {
		routed := h.deviceTo(sample(p))
		if followsRules {
			routed = cmp.Or(h.ruledDevice(w.Addr, sample(p)), routed)
		}
		if routed == w.Device.Name {
			continue
		}

		routes := slices.DeleteFunc(slices.Clone(h.routesOf(w.Device)), func(r kernel.DeviceRoute) bool { return r.To.Addr().Is6() != w.Addr.Is6() })
		leadsThere := slices.ContainsFunc(routes, func(r kernel.DeviceRoute) bool { return r.To.Contains(sample(p)) })
		if !leadsThere || !steering.Bind(w.Addr, routes) {
			astray = cmp.Or(astray, p)
		}
	}
	return astray
}

// missedRule describes a routing rule for the source; empty: there is none. Forwarded packets
// miss it without a kernel.Steering.
func (h host) missedRule(w wayOut) string {
	for _, p := range w.destinations {
		if name := h.ruledDevice(w.Addr, sample(p)); name != "" {
			return fmt.Sprintf("the route to %s leads through %s only by a routing rule for the source %s", p, name, w.Addr)
		}
	}
	return ""
}

// first returns a matching address of the Node object, or else the first one in the kernel's order.
func (h host) first(match func(link.Address) bool) (found link.Address) {
	for _, a := range h.addresses {
		switch {
		case !match(a):
		case slices.Contains(h.own, a.Addr):
			return a
		default:
			found = cmp.Or(found, a)
		}
	}
	return found
}

func (h host) source(e *plan.Exit, ipv6 bool) (link.Address, error) {
	family, unspecified := "IPv4", netip.IPv4Unspecified()
	if ipv6 {
		family, unspecified = "IPv6", netip.IPv6Unspecified()
	}

	name := e.Interface
	switch {
	case e.Policy.Failover == egress.FailoverAddress:
		moving := h.first(func(a link.Address) bool { return a.Network.Contains(e.Address) })
		moving.Addr = e.Address
		return moving, nil
	case e.Address.IsValid():
		named := h.first(func(a link.Address) bool { return a.Addr == e.Address })
		if !named.Addr.IsValid() {
			return named, fmt.Errorf("no device has the address %s", e.Address)
		}
		if e.Address.Is6() == ipv6 {
			return named, nil
		}
		name = named.Device.Name
	case name == "":
		name = h.deviceTo(unspecified)
		if name == "" {
			return link.Address{}, fmt.Errorf("there is no default route of %s", family)
		}
	}

	found := h.defaultSource(name, ipv6)
	if !found.Addr.IsValid() {
		return found, fmt.Errorf("there is no device %s with an %s address", name, family)
	}
	return found, nil
}

// defaultSource returns the address of a device for the policies that name none; invalid: the device has none.
func (h host) defaultSource(name string, ipv6 bool) link.Address {
	if ipv6 { // the kernel lists the newest address first, so a further one would change the source
		return h.first(func(a link.Address) bool { return a.Device.Name == name && a.Addr.Is6() })
	}

	// The gateway keeps the egressIP of a policy from all other pods, if they can have a substitute.
	first := h.choiceOn(name).first
	if substitute := h.substitute(first); substitute.IsValid() && slices.Contains(h.egressIPs, first.Addr) {
		return h.first(func(a link.Address) bool { return a.Device == first.Device && a.Addr == substitute })
	}
	return first
}

// sourceChoice has the two IPv4 addresses of a device that a user may expect of a policy without an egressIP.
type sourceChoice struct {
	first  link.Address // in the kernel's order
	ofNode link.Address // which 0.6.0 chose; the first one, if the Node object has none of the device
}

func (h host) choiceOn(name string) sourceChoice {
	isCandidate := func(a link.Address) bool { return a.Device.Name == name && a.Addr.Is4() }
	i := slices.IndexFunc(h.addresses, isCandidate)
	if i < 0 {
		return sourceChoice{}
	}
	return sourceChoice{first: h.addresses[i], ofNode: h.first(isCandidate)}
}
