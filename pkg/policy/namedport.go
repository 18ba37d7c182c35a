package policy

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// portPeer holds the pods of one identity and the numbers that they give to port names.
type portPeer struct {
	addrs []netip.Addr // sorted
	names map[types.NamedPort]portNumbers
}

// portNumbers holds the numbers that the pods of one identity give to a port name.
type portNumbers struct {
	all    []uint16 // sorted
	agreed bool     // all pods have the name, with the same number
}

// applyPods changes the pods, and the tables of the identities they belong to.
func (x *Index) applyPods(e Events, names map[types.NamedPort]bool) {
	if len(e.Pods)+len(e.GonePods) == 0 {
		return
	}
	edits := pageEdits{x, map[netip.Addr]*page{}}
	moved := map[identity.NumericIdentity]map[netip.Addr]bool{} // the changed addresses of each identity, and whether the identity has them now
	move := func(a netip.Addr, r podRow, here bool) {
		for _, id := range [2]identity.NumericIdentity{r.id, cmp.Or(r.also, r.id)} {
			if moved[id] == nil {
				moved[id] = map[netip.Addr]bool{}
			}
			moved[id][a] = here
		}
		for name := range r.ports {
			names[name] = true
		}
	}
	for _, a := range e.GonePods {
		on := edits.of(a.Unmap())
		if i, was := on.find(a); was {
			move(a.Unmap(), on.rows[i], false)
			on.rows = slices.Delete(on.rows, i, i+1)
		}
	}
	shared := map[identity.NumericIdentity]types.NamedPorts{}
	for _, a := range slices.SortedFunc(maps.Keys(e.Pods), netip.Addr.Compare) {
		p, on := e.Pods[a], edits.of(a.Unmap())
		now := podRow{ports: x.sharePorts(p, shared), id: p.Identity, also: p.Also, last: a.As16()[15]}
		switch i, was := on.find(a); {
		case !was:
			on.rows = slices.Insert(on.rows, i, now)
		case on.rows[i].id == now.id && on.rows[i].also == now.also && maps.Equal(on.rows[i].ports, now.ports):
			continue
		default:
			move(a.Unmap(), on.rows[i], false)
			on.rows[i] = now
		}
		move(a.Unmap(), now, true)
	}
	edits.commit()
	peers := tablesOf(x).peers.Txn()
	for id, addrs := range moved {
		old, _ := peers.Get(idKey(id))
		next := x.tabulate(old.moved(addrs))
		if len(next.addrs) == 0 {
			peers.Delete(idKey(id))
			continue
		}
		peers.Insert(idKey(id), next)
		// If one pod lacks a port name, the number depends on the address, not on the
		// identity alone.
		for name, n := range next.names {
			if old == nil || n.agreed != old.names[name].agreed {
				names[name] = true
			}
		}
	}
	tablesOf(x).peers = peers.Commit()
}

// sharePorts returns the named ports of a pod without those of number 0. The pods of an identity
// mostly have the same ports, so they get one map. last has that of the identity's last pod in
// this batch.
func (x *Index) sharePorts(p Pod, last map[identity.NumericIdentity]types.NamedPorts) types.NamedPorts {
	if len(p.NamedPorts) == 0 {
		return nil
	}
	ports := last[p.Identity]
	if peer, ok := tablesOf(x).peers.Get(idKey(p.Identity)); ok && ports == nil {
		ports = x.pod(peer.addrs[0]).NamedPorts
	}
	if !maps.Equal(ports, p.NamedPorts) {
		ports = maps.Clone(p.NamedPorts)
		maps.DeleteFunc(ports, func(_ types.NamedPort, number uint16) bool { return number == 0 })
	}
	last[p.Identity] = ports
	return ports
}

// moved returns the addresses after the changes.
func (p *portPeer) moved(changes map[netip.Addr]bool) []netip.Addr {
	var out []netip.Addr
	if p != nil {
		for _, a := range p.addrs {
			if _, changed := changes[a]; !changed {
				out = append(out, a)
			}
		}
	}
	for a, here := range changes {
		if here {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Clone(out) // without spare room
}

func (x *Index) tabulate(addrs []netip.Addr) *portPeer {
	out, givers := map[types.NamedPort]portNumbers{}, map[types.NamedPort]int{}
	for _, a := range addrs {
		for name, number := range x.pod(a).NamedPorts {
			n := out[name]
			if i, found := slices.BinarySearch(n.all, number); !found {
				n.all = slices.Insert(n.all, i, number)
			}
			out[name] = n
			givers[name]++
		}
	}
	for name, n := range out {
		n.agreed = len(n.all) == 1 && givers[name] == len(addrs)
		out[name] = n
	}
	return &portPeer{addrs, out}
}

// pod is the pod at an address, or the zero Pod.
func (x *Index) pod(a netip.Addr) Pod {
	p, _ := x.Pod(a)
	return p
}

// eachPeer calls emit with the identities of the pods that a peer selects. The peer must
// not be a block.
func (x *Index) eachPeer(p types.Peer, emit func(identity.NumericIdentity, *portPeer)) {
	ids, all := x.Matches(p)
	if all {
		for key, peer := range tablesOf(x).peers.All {
			emit(identity.NumericIdentity(binary.BigEndian.Uint32(key)), peer)
		}
	}
	for _, id := range ids {
		if peer, ok := tablesOf(x).peers.Get(idKey(id)); ok {
			emit(id, peer)
		}
	}
}

// eachNamed calls emit with every identity and port number that a named port of the
// destination can mean, among the pods that the peer selects. If exact is false, the
// identity also has pods for which the name has another number or none.
func (x *Index) eachNamed(p types.Peer, name types.NamedPort, emit func(id identity.NumericIdentity, number uint16, exact bool)) {
	if p.CIDR != nil {
		x.eachNamedInBlock(p, name, emit)
		return
	}
	x.eachPeer(p, func(id identity.NumericIdentity, peer *portPeer) { x.namedOf(id, peer, name, emit) })
}

// eachNamedAt does the same as eachNamed for some identities only, without looking at the
// others that the peer selects.
func (x *Index) eachNamedAt(p types.Peer, name types.NamedPort, ids []identity.NumericIdentity, emit func(id identity.NumericIdentity, number uint16, exact bool)) {
	if p.CIDR != nil {
		x.eachNamedInBlock(p, name, emit)
		return
	}
	for _, id := range x.podsOf(ids) {
		peer, ok := tablesOf(x).peers.Get(idKey(id))
		if k := x.get(id); ok && (IsWildcard(p) || k != nil && k.matches(p)) {
			x.namedOf(id, peer, name, emit)
		}
	}
}

// podsOf adds, for every prefix identity of a pod's address, the identity of that pod.
func (x *Index) podsOf(ids []identity.NumericIdentity) []identity.NumericIdentity {
	out := slices.Clone(ids)
	for _, id := range ids {
		if k := x.get(id); k != nil && k.prefix.IsValid() && k.prefix.IsSingleIP() {
			pod := x.pod(k.prefix.Addr())
			out = append(out, pod.Identity, cmp.Or(pod.Also, pod.Identity))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// namedOf does the same as eachNamed for the pods of one identity.
func (x *Index) namedOf(id identity.NumericIdentity, peer *portPeer, name types.NamedPort, emit func(id identity.NumericIdentity, number uint16, exact bool)) {
	n := peer.names[name]
	switch {
	case len(n.all) == 0:
		return
	case n.agreed:
		emit(id, n.all[0], true)
		return
	}
	apart := true
	for _, a := range peer.addrs {
		number, gives := x.pod(a).NamedPorts[name]
		if !gives {
			continue
		}
		if host, ok := tablesOf(x).hosts.Get(addrKey(a)); ok {
			emit(host, number, true)
		} else {
			apart = false
		}
	}
	if !apart {
		for _, number := range n.all {
			emit(id, number, false)
		}
	}
}

// eachNamedInBlock does the same as eachNamed for a CIDR peer. It uses the pods inside
// the block, each with the prefix identity of its own address.
func (x *Index) eachNamedInBlock(p types.Peer, name types.NamedPort, emit func(identity.NumericIdentity, uint16, bool)) {
	var ids []identity.NumericIdentity // identities in the block, filled when they are needed
	x.eachGiver(p.CIDR, name, func(a netip.Addr, number uint16) {
		if host, ok := tablesOf(x).hosts.Get(addrKey(a)); ok {
			emit(host, number, true)
			return
		}
		if ids == nil {
			ids, _ = x.Matches(p)
		}
		for _, id := range ids {
			if k := x.get(id); !k.world && k.prefix.Contains(a) {
				emit(id, number, false)
			}
		}
	})
}

// eachGiver calls emit with the pods in a block that have a port with the given name, and with
// the number of that port.
func (x *Index) eachGiver(c *types.CIDRPeer, name types.NamedPort, emit func(netip.Addr, uint16)) {
	block := labels.CanonicalPrefix(c.Prefix)
	if !c.Pods || !block.IsValid() {
		return
	}
	size := block.Addr().BitLen()
	inBlock(&tablesOf(x).named, nameKey(name), netip.PrefixFrom(block.Addr(), min(block.Bits(), size-8)), func(p *page) {
		for _, r := range p.rows {
			if number, gives := r.ports[name]; gives {
				if a := withLastByte(p.first, r.last); blockContains(c, netip.PrefixFrom(a, size)) {
					emit(a, number)
				}
			}
		}
	})
}

// HasPorts reports whether an egress rule has a port name.
func (n *Names) HasPorts() bool { return len(n.ports) > 0 }

// peersOf returns the rule's peers, with the wildcard for nil.
func peersOf(r *types.Rule) []types.Peer {
	if r.Peers == nil {
		return []types.Peer{{Entity: types.EntityAll}}
	}
	return r.Peers
}
