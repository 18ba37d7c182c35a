package kernel

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
)

// guard drops the packets that would leave with a wrong address. It runs after all translations, and
// before conntrack keeps a new connection.
func (b *builder) guard() {
	c := b.BaseChain(table, "guard", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 150)
	b.Append(c, "", intoDevice, nft.Exprs{nft.JumpTo(b.guardDevice())})

	// Neither a process nor a masqueraded pod may write an outer header that a node would trust.
	b.Append(c, "", hasMark(tunnel.Mark), toUDPPort(b.Network.Port), nft.Accept)
	for _, f := range nft.Families {
		b.Append(c, DropForged, toUDPPort(b.Network.Port), source(f), b.nodes[f], destination(f), b.nodes[f], drop)
	}

	// A node that has lost an address would pass the replies on, and tell of the failure from its own.
	// Conntrack would also keep each as a connection, which takes the real one's port when the address returns.
	b.eachFamily("named", b.Named, func(f nft.Family, named nft.Exprs) {
		b.Append(c, DropStrayReply, destination(f), named, source(f), b.inside[f].Missing(), notToLoopback, drop)
	})

	// A reply that misses its route would come to the pod as an outside client's packet, or cause an ICMP error.
	b.Append(c, DropWrongWay, isReply, hasConnectionMark(ofRemotePod), drop)
	b.Append(c, DropWrongWay, isReply, hasConnectionMark(ofLocalPod), notToPod, drop)
	b.Append(c, "", isReply, nft.Accept)

	b.eachSource(c, func(add addRule, t Translation, a netip.Addr) { acceptTranslated(add, t, a, nil) })
	b.Append(c, DropUntranslated, fromDevice, drop)

	b.guardPods(c)
}

// acceptTranslated lets the packets with an egress address leave by its device.
func acceptTranslated(add addRule, t Translation, a netip.Addr, action nft.Exprs) {
	translated := source(nft.FamilyOf(a)).Is(a.AsSlice()...)
	add("", translated, leavesBy(t.Devices[a]), action, nft.Accept)
	if t.Devices[a] != "" {
		add(DropWrongInterface, translated, drop)
	}
}

// guardDevice returns the chain for the packets that go into the device.
func (b *builder) guardDevice() *nftables.Chain {
	syns := b.Chain(table, "guard_syn")
	for _, f := range nft.Families {
		b.Append(syns, "", lowerMSS(f, b.Network.MTU))
	}
	b.eachRoute(syns, countSYNs, source)

	// Until its sweep, a connection keeps the translation from the time when this node was its gateway.
	// On the new gateway, such a packet would take the connection's own port.
	c := b.Chain(table, "guard_device")
	for _, f := range nft.Families {
		b.Append(c, DropWrongWay, hasNewSource, isOriginal, source(f), b.selected[f].Missing(), drop)
	}
	b.Append(c, "", isSYN(), nft.Exprs{nft.JumpTo(syns)})
	b.Append(c, "", isOriginal, setConnectionMark(ofLocalPod))

	// With the tunnel's mark, the outer packet takes the route into WireGuard.
	b.Append(c, "", setWholeMark(tunnel.Mark), nft.Accept)
	return c
}

// guardPods adds the rules for the packets of local pods that do not go into the device.
func (b *builder) guardPods(c *nftables.Chain) {
	b.Append(c, "", hasMark(markBypassed), nft.Accept) // a reply whose request conntrack has not seen
	for _, f := range nft.Families {
		b.Append(c, "", destination(f), b.inside[f], nft.Accept)
	}

	// A packet without a connection has no original source.
	selected := b.Chain(table, "guard_selected")
	for _, f := range nft.Families {
		b.Append(c, "", originalSource(f), b.selected[f], nft.Exprs{nft.JumpTo(selected)})
		b.Append(c, "", source(f), b.selected[f], nft.Exprs{nft.JumpTo(selected)})
	}
	b.eachRoute(selected, func(add addRule, r routeMatch) {
		if r.address.IsValid() {
			countSYNs(add, r)
			acceptTranslated(add, r.translation, r.address, setConnectionMark(ofLocalPod))
		}
		add(DropWrongWay, drop)
	}, originalSource, source)

	// The policy of the connection has gone, or this node answers a reply with an ICMP error.
	b.Append(c, DropWrongWay, hasConnectionMark(ofLocalPod), drop)
	b.guardReserved(c)
}

// guardReserved drops the packets of other pods to which masquerading has given an egress address.
func (b *builder) guardReserved(c *nftables.Chain) {
	borrowed := b.Chain(table, "guard_reserved")
	var addresses []netip.Addr
	for i, r := range b.Reserved {
		f := nft.FamilyOf(r.Address)
		destinations := b.PrefixSets(table, fmt.Sprint("reserved_to_", i), r.Destinations.Prefixes())
		b.Append(borrowed, DropUnselected, source(f).Is(r.Address.AsSlice()...), destination(f), destinations[f], drop)
		addresses = append(addresses, r.Address)
	}

	b.eachFamily("reserved", addresses, func(f nft.Family, reserved nft.Exprs) {
		b.Append(c, "", source(f), reserved, originalSource(f), b.pools[f], nft.Exprs{nft.JumpTo(borrowed)})
	})
}
