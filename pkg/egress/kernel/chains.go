package kernel

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
)

// The reasons for which packets are dropped. They are the comments of the rules that count them.
const (
	DropNoGateway      = "no-gateway"      // on the pod's node: no node can send the packet
	DropWrongWay       = "wrong-way"       // the packet missed its route or its translation
	DropStrayReply     = "stray-reply"     // no connection expects the packet
	DropUnknownAddress = "unknown-address" // on a gateway: it lacks the address, or has another version of the policy
	DropWrongInterface = "wrong-interface" // on a gateway: its route avoids the device of the address
	DropUntranslated   = "untranslated"    // on a gateway: conntrack refuses the packet, or it is for the cluster
	DropUnselected     = "unselected"      // on a gateway: another pod would leave with an egress address
	DropNoPort         = "no-port"         // on a gateway: all ports to a destination are taken; see FullRanges
	DropForged         = "forged"          // something other than a node's device sends to the port
)

// lookups has a lookup in a set for each family.
type lookups map[nft.Family]nft.Exprs

// builder adds the content of the table to a transaction.
type builder struct {
	*nft.Batch
	*State
	own, nodes, inside, pools, selected lookups
	pods                                []lookups // of each group
}

func (s *State) fill(batch *nft.Batch) {
	b := builder{Batch: batch, State: s}
	b.addSets()
	b.arrive()
	b.choose()
	b.steer()
	b.input()
	b.deliver()
	b.output()
	b.answer()
	b.translate()
	b.guard()
}

func (b *builder) addSets() {
	b.own = b.addressSets("own", b.Network.Own, len(b.Network.Own))
	b.nodes = b.addressSets("nodes", b.Network.Nodes, len(b.Network.Nodes))
	b.inside = b.PrefixSets(table, "inside", b.Network.Inside.Prefixes())
	b.pools = b.PrefixSets(table, "pools", b.Network.Pools)

	b.selected = b.addressSets(selectedSet, b.podSets()[selectedSet], maxPods)
	for _, g := range b.Groups {
		b.pods = append(b.pods, b.addressSets(g.setName(), g.Pods, maxPods))
	}
}

// eachFamily adds a set, and calls add with its lookup for each family that it has.
func (b *builder) eachFamily(name string, addresses []netip.Addr, add func(f nft.Family, lookup nft.Exprs)) {
	sets := b.addressSets(name, addresses, len(addresses))
	for _, f := range nft.Families {
		if ofFamily(addresses, f.Bits()).IsValid() {
			add(f, sets[f])
		}
	}
}

// addressSets have a fixed size. The kernel would resize others in the background, and a listing
// could miss elements meanwhile.
func (b *builder) addressSets(name string, addresses []netip.Addr, size int) lookups {
	sets := lookups{}
	for _, f := range nft.Families {
		set := addressSet(name, f)
		set.Size = uint32(size)
		sets[f] = b.Set(set, f.Elements(addresses))
	}
	return sets
}

// arrive admits the packets of the device whose MAC is known. It runs before conntrack.
func (b *builder) arrive() {
	c := b.BaseChain(table, "arrive", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -300)
	for _, f := range nft.Families {
		b.Append(c, "", toUDPPort(b.Network.Port), destination(f), b.own[f], nft.NoTrack, nft.Accept)
	}
	b.Append(c, "", notFromDevice, nft.Accept)

	b.Append(c, "", toMAC(replyMAC), makeUnicast, nft.Accept)
	b.eachSource(c, func(add addRule, t Translation, _ netip.Addr) {
		add("", setZone(t.MAC), makeUnicast, nft.Accept)
	})
	b.Append(c, DropUnknownAddress, drop)
}

// choose sets the marks for the routing rules. It runs after the translation of destinations.
func (b *builder) choose() {
	c := b.BaseChain(table, "choose", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -90)

	b.countReplies(c)
	b.Append(c, "", fromDevice, isReply, hasConnectionMark(ofLocalPod), nft.Accept)
	b.Append(c, DropStrayReply, fromDevice, toMAC(replyMAC), drop)

	if len(b.Translations) > 0 {
		for _, w := range b.Steering.ways { // its mark leads back too
			b.Append(c, "", inFamily(nft.FamilyOf(w.addresses[0])), hasMark(w.mark), isReply, hasConnectionMark(ofRemotePod), notFromDevice, nft.Accept)
		}
		b.Append(c, "", isReply, hasConnectionMark(ofRemotePod), notFromDevice, setMark(markReturn), nft.Accept)
		b.eachFamily("moving", b.movingAddresses(), func(f nft.Family, moving nft.Exprs) {
			b.Append(c, "", destination(f), moving, nft.Drop)
		})

		// With the mark, a reverse path filter finds the route back into the device. No outside destination is in that table.
		for _, f := range nft.Families {
			b.Append(c, "", fromDevice, isOriginal, destination(f), b.inside[f].Missing(), setConnectionMark(ofRemotePod), setMark(markReturn), nft.Accept)
		}
	}
	b.Append(c, DropUntranslated, fromDevice, drop)

	if len(b.Groups) > 0 {
		b.exempt(c)
	}
}

// exempt marks the packets of selected pods that must not take their pod's routes.
func (b *builder) exempt(c *nftables.Chain) {
	exempt := slices.Concat(hasMark(0), setMark(markExempt), nft.Accept)

	for _, f := range nft.Families {
		// rp_filter asks for the route of the answer, with this mark.
		b.Append(c, "", destination(f), b.selected[f], exempt)
		b.Append(c, "", source(f), b.selected[f].Missing(), nft.Accept)
		b.Append(c, "", destination(f), b.inside[f], exempt)
	}
	b.Append(c, "", isReply, exempt)

	b.eachRoute(c, func(add addRule, r routeMatch) {
		switch {
		case r.address.IsValid():
			add("", exempt)
		case !r.Path.Remote.IsValid(): // the unreachable route answers the pod
			add(DropNoGateway, hasMark(0), count)
		}
	}, source)
}

// input lets only nodes send to the device.
func (b *builder) input() {
	c := b.BaseChain(table, "input", nftables.ChainTypeFilter, nftables.ChainHookInput, -10)
	for _, f := range nft.Families {
		b.Append(c, "", toUDPPort(b.Network.Port), source(f), b.nodes[f], destination(f), b.own[f], nft.Accept)
	}
	b.Append(c, DropForged, toUDPPort(b.Network.Port), drop)
}

// deliver lets the pods of other nodes reach those addresses of a gateway that its Node object lacks.
// It runs after the translation of sources: a connection that began before its destination came to
// this node would have the egress address.
func (b *builder) deliver() {
	c := b.BaseChain(table, "deliver", nftables.ChainTypeFilter, nftables.ChainHookInput, 150)
	b.Append(c, "", notFromDevice, nft.Accept)

	if len(b.Translations) > 0 {
		loopback := netip.MustParsePrefix("127.0.0.0/8") // kube-proxy sets route_localnet
		b.Append(c, DropUntranslated, destination(nft.FamilyOf(loopback.Addr())).In(loopback), drop)

		pods := b.PrefixSets(table, "remote_pods", slices.Collect(maps.Keys(b.Network.Returns)))
		for _, f := range nft.Families {
			b.Append(c, "", isOriginal, hasConnectionMark(ofRemotePod), source(f), pods[f], nft.Accept)
		}
	}
	b.Append(c, DropUntranslated, drop)
}

// output keeps the outer packets from conntrack.
func (b *builder) output() {
	c := b.BaseChain(table, "output", nftables.ChainTypeFilter, nftables.ChainHookOutput, -300)
	b.Append(c, "", hasMark(tunnel.Mark), toUDPPort(b.Network.Port), nft.NoTrack)
}

// answer sends a gateway's own replies and ICMP errors into the device. It runs after conntrack.
func (b *builder) answer() {
	c := b.BaseChain(table, "answer", nftables.ChainTypeRoute, nftables.ChainHookOutput, -90)
	b.Append(c, "", isReply, hasConnectionMark(ofRemotePod), setMark(markReturn))
}

// translate runs before the masquerading of Weir and of other programs.
func (b *builder) translate() {
	c := b.BaseChain(table, "translate", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 98)
	send := func(add addRule, t Translation, a netip.Addr) {
		if !t.Moving { // node ports may give this address to their clients too
			for _, ports := range []nft.PortMapping{nft.EphemeralPorts, nft.RegisteredPorts, nft.ReservedPorts} {
				add("", setSourceAndPort(a, unix.IPPROTO_TCP, ports))
				add("", setSourceAndPort(a, unix.IPPROTO_UDP, ports))
			}
		}
		add("", setSource(a))
	}

	b.Append(c, "", hasMark(markBypassed), nft.Accept)
	for _, f := range nft.Families {
		b.Append(c, "", intoDevice, f.KeepSource(table))
		b.Append(c, "", destination(f), b.inside[f], nft.Accept)
	}
	b.eachSource(c, send)
	b.eachRoute(c, func(add addRule, r routeMatch) {
		if r.address.IsValid() {
			send(add, r.translation, r.address)
		}
	}, source)

	// Masquerading would choose an egress address for the other pods.
	unmasqueraded := b.PrefixSets(table, "unmasqueraded", b.Network.Unmasqueraded)
	for _, r := range b.Reserved {
		if f := nft.FamilyOf(r.Address); r.Substitute.IsValid() {
			others := slices.Concat(leavesBy(r.Device), source(f), b.pools[f], destination(f), unmasqueraded[f].Missing())
			send(b.rulesFor(c, others), Translation{}, r.Substitute)
		}
	}
}
