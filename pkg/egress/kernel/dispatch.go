package kernel

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// Each address and each route has chains of its own, to which a lookup leads. So a packet meets as many rules
// with fifty policies as with one.

// addRule appends a rule for certain packets.
type addRule func(comment string, parts ...nft.Exprs)

func (b *builder) rulesFor(c *nftables.Chain, packets nft.Exprs) addRule {
	return func(comment string, parts ...nft.Exprs) { b.Append(c, comment, packets, slices.Concat(parts...)) }
}

// branch is a chain that is made with its first rule.
type branch struct {
	name  string
	chain *nftables.Chain
}

func (b *builder) rulesIn(to *branch, f nft.Family) addRule {
	return func(comment string, parts ...nft.Exprs) {
		if to.chain == nil {
			to.chain = b.Chain(table, to.name)
		}
		b.rulesFor(to.chain, inFamily(f))(comment, parts...)
	}
}

// eachSource lets fill add rules for the packets that other nodes want sent from each address.
func (b *builder) eachSource(c *nftables.Chain, fill func(add addRule, t Translation, a netip.Addr)) {
	var jumps []nftables.SetElement
	for _, t := range b.Translations {
		own := &branch{name: fmt.Sprintf("%s_%x", c.Name, t.MAC[:])}
		for _, a := range t.Addresses {
			fill(b.rulesIn(own, nft.FamilyOf(a)), t, a)
		}
		if own.chain != nil {
			jumps = append(jumps, nftables.SetElement{Key: t.MAC[:], VerdictData: nft.JumpTo(own.chain)})
		}
	}

	b.Dispatch(c, slices.Concat(fromDevice, destinationMAC), jumps)
}

// routeMatch is one family of a group's route.
type routeMatch struct {
	Route
	family      nft.Family
	translation Translation
	address     netip.Addr // from which this node sends the packets; invalid: it does not
}

// loadAddress loads an address of a packet or of its connection.
type loadAddress func(nft.Family) nft.Exprs

// eachRoute lets fill add rules for the packets of each route of local pods. One of pods must load the pod's address.
func (b *builder) eachRoute(c *nftables.Chain, fill func(add addRule, r routeMatch), pods ...loadAddress) {
	b.eachRouteBy(c, destination, fill, pods...)
}

// eachRouteBy is eachRoute for packets whose outside address is not their destination.
func (b *builder) eachRouteBy(c *nftables.Chain, outside loadAddress, fill func(add addRule, r routeMatch), pods ...loadAddress) {
	for i, g := range b.Groups {
		name := fmt.Sprintf("%s_%d", c.Name, g.Table())
		targets := b.routeChains(name, g, fill)
		if len(targets) == 0 {
			continue
		}

		for _, f := range nft.Families {
			jump := b.DispatchRanges(table, name, f, targets)
			for _, pod := range pods {
				b.Append(c, "", pod(f), b.pods[i][f], outside(f), jump)
			}
		}
	}
}

// routeChains returns the destinations of each chain that has got a rule.
func (b *builder) routeChains(name string, g Group, fill func(addRule, routeMatch)) map[*nftables.Chain]*netipx.IPSet {
	targets := map[*nftables.Chain]*netipx.IPSet{}
	for i, r := range g.Routes {
		own := &branch{name: fmt.Sprintf("%s_%d", name, i)}
		for _, f := range nft.Families {
			match := routeMatch{Route: r, family: f}
			match.translation, match.address = b.ownSource(r, f.Bits())
			fill(b.rulesIn(own, f), match)
		}
		if own.chain != nil {
			targets[own.chain] = r.Destinations
		}
	}
	return targets
}
