package policy

import (
	"crypto/sha256"
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Prefixes returns every prefix in the policies, of blocks and excepts, and whether a
// block that matches pods uses it. It also returns the single addresses of pods that need
// a prefix identity of their own because of named ports.
func Prefixes(policies []*types.Policy, x *Index) map[netip.Prefix]bool {
	var n Names
	for _, p := range policies {
		n.Count(p, 1)
	}
	out := n.Prefixes()
	for p := range n.Apart(x) {
		out[p] = true
	}
	return out
}

// Names counts the prefixes and named ports in policies from which the result of Prefixes
// follows. So after a change of one policy, the others need not be read again. The zero
// value has no policies.
type Names struct {
	prefixes map[netip.Prefix]uses
	ports    map[string]*namedDestination
	lists    map[[sha256.Size]byte]countedList // by their key
	long     map[*types.Peer]countedList       // by the first peer of their rule

	listsChanged bool
}

// uses counts how often a prefix is used, and how often by blocks that match pods.
type uses struct{ all, pods int32 }

// namedDestination is a named port of the pods that a peer selects.
type namedDestination struct {
	peer types.Peer
	name types.NamedPort
	uses int
}

// Count adds a policy (by 1) or removes it (by -1). It returns the prefixes whose use has
// changed, and whether the result of Apart may have changed.
func (n *Names) Count(p *types.Policy, by int) (touched []netip.Prefix, apart bool) {
	if n.prefixes == nil {
		n.prefixes, n.ports = map[netip.Prefix]uses{}, map[string]*namedDestination{}
		n.lists, n.long = map[[sha256.Size]byte]countedList{}, map[*types.Peer]countedList{}
	}
	block := func(p netip.Prefix, pods bool) {
		if p = labels.CanonicalPrefix(p); p.IsValid() && n.prefix(p, pods, by) {
			touched = append(touched, p)
		}
	}
	for i := range p.Rules {
		r := &p.Rules[i]
		n.countList(r, by)
		for _, peer := range r.Peers {
			if peer.CIDR == nil {
				continue
			}
			block(peer.CIDR.Prefix, peer.CIDR.MatchesInside())
			for _, e := range peer.CIDR.Except {
				block(e, peer.CIDR.MatchesInside())
			}
		}
		if r.Direction != types.Egress {
			continue
		}
		for _, port := range r.Ports {
			if port.Name == "" {
				continue
			}
			for _, peer := range peersOf(r) {
				apart = n.port(peer, types.NamedPort{Name: port.Name, Proto: port.Proto}, by) || apart
			}
		}
	}
	return touched, apart
}

func (n *Names) prefix(p netip.Prefix, pods bool, by int) (changed bool) {
	before := n.prefixes[p]
	now := uses{before.all + int32(by), before.pods}
	if pods {
		now.pods += int32(by)
	}
	if n.prefixes[p] = now; now.all == 0 {
		delete(n.prefixes, p)
	}
	return (before.all > 0) != (now.all > 0) || (before.pods > 0) != (now.pods > 0)
}

// Prefix reports whether a policy uses a prefix, and whether a block that matches pods
// uses it.
func (n *Names) Prefix(p netip.Prefix) (pods, named bool) {
	u, named := n.prefixes[p]
	return u.pods > 0, named
}

func (n *Names) port(peer types.Peer, name types.NamedPort, by int) (changed bool) {
	key := PeerKey(peer) + " " + name.String()
	d := n.ports[key]
	if d == nil {
		d = &namedDestination{peer: peer, name: name}
		n.ports[key] = d
	}
	if d.uses += by; d.uses == 0 {
		delete(n.ports, key)
		return true
	}
	return by > 0 && d.uses == by
}

// Prefixes returns the prefixes in use, and for each whether a block that matches pods
// uses it.
func (n *Names) Prefixes() map[netip.Prefix]bool {
	out := make(map[netip.Prefix]bool, len(n.prefixes))
	for p, u := range n.prefixes {
		out[p] = u.pods > 0
	}
	return out
}

// Apart returns the single addresses of pods that need a prefix identity of their own
// because of named ports.
func (n *Names) Apart(x *Index) map[netip.Prefix]bool {
	out := map[netip.Prefix]bool{}
	for _, d := range n.ports {
		x.eachAmbiguous(d.peer, d.name, func(a netip.Addr) { out[netip.PrefixFrom(a, a.BitLen())] = true })
	}
	return out
}

// eachAmbiguous calls emit with the addresses of pods for which an identity is not
// enough. The peer selects such a pod and it has a port with this name, but another pod
// of the same identity has a different number or none.
func (x *Index) eachAmbiguous(p types.Peer, name types.NamedPort, emit func(netip.Addr)) {
	if p.CIDR != nil {
		x.eachGiver(p.CIDR, name, func(a netip.Addr, _ uint16) { emit(a) })
		return
	}
	x.eachPeer(p, func(_ identity.NumericIdentity, peer *portPeer) {
		n := peer.names[name]
		if len(n.all) == 0 || n.agreed {
			return
		}
		for _, a := range peer.addrs {
			if _, gives := x.pod(a).NamedPorts[name]; gives {
				emit(a)
			}
		}
	})
}
