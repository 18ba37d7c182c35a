package router

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/kernel"
)

// borrower says who else leaves with an egressIP.
type borrower int

const (
	nobody   borrower = iota
	hostOnly          // processes and hostNetwork pods, for which the kernel chooses it
	everybody
)

// reserve keeps the addresses of an exit from the gateway's other pods. It cannot do that for the address by which
// the node itself reaches the internet or the cluster.
func (l *layout) reserve(h host, e *exit) {
	if e.Policy.Failover == egress.FailoverAddress {
		return
	}
	if e.Address.IsValid() && !h.hasAddress(e.Address) { // a device may get it at any moment
		l.addReservation(kernel.Reservation{Address: e.Address}, e.Policy)
	}

	for _, w := range e.ways {
		r := kernel.Reservation{Address: w.Addr, Device: w.Device.Name}
		isNamed := w.Addr == e.Address
		isPreferred := h.isPreferred(w)
		if isNamed && isPreferred {
			r.Substitute = h.substitute(w.Address)
		}

		isNeeded := h.isUplink(w.Address) && (isPreferred || !isNamed) && !r.Substitute.IsValid()
		if isNeeded || slices.Contains(h.own, w.Addr) {
			if isNamed {
				e.borrower = everybody
			}
			continue
		}

		if r.Substitute.IsValid() && h.choosesSource(w) {
			e.borrower = hostOnly
		}
		l.addReservation(r, e.Policy)
	}
}

func (h host) hasAddress(wanted netip.Addr) bool {
	return slices.ContainsFunc(h.addresses, func(a link.Address) bool { return a.Addr == wanted })
}

func (h host) choosesSource(w wayOut) bool {
	return slices.ContainsFunc(w.destinations, func(p netip.Prefix) bool { return h.sourceTo(sample(p)) == w.Addr })
}

// isPreferred reports whether masquerading may choose an address. In IPv4 it takes the first of a network.
func (h host) isPreferred(w wayOut) bool {
	first := slices.IndexFunc(h.addresses, func(a link.Address) bool { return a.Device == w.Device && a.Addr.Is4() })
	return h.choosesSource(w) || (first >= 0 && h.addresses[first].Addr == w.Addr)
}

// substitute returns another address of the device that reaches the same hosts; invalid: there is none.
func (h host) substitute(of link.Address) netip.Addr {
	return h.first(func(a link.Address) bool {
		isOwn := slices.Contains(h.own, a.Addr)
		switch {
		case a.Device != of.Device || a.Addr.Is6() != of.Addr.Is6() || (!isOwn && slices.Contains(h.egressIPs, a.Addr)):
			return false
		case a.Addr.Is6():
			return a.Addr.IsPrivate() == of.Addr.IsPrivate()
		}
		return isOwn && a.Network.Contains(of.Addr) // in a cloud, a further address may have no public one
	}).Addr
}

// addReservation joins the destinations of the policies that have one address.
func (l *layout) addReservation(r kernel.Reservation, p *egress.Policy) {
	var destinations netipx.IPSetBuilder
	for _, prefix := range p.Destinations {
		destinations.AddPrefix(prefix)
	}
	for _, prefix := range p.Excluded {
		destinations.RemovePrefix(prefix)
	}

	earlier := l.reserved[r.Address]
	destinations.AddSet(earlier.Destinations)
	r.Destinations, _ = destinations.IPSet() // all are valid
	r.Substitute = cmp.Or(r.Substitute, earlier.Substitute)
	l.reserved[r.Address] = r
}
