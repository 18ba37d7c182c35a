package importer

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// ranges says which addresses a peer may have. It does not change.
type ranges struct {
	pods, nodes *netipx.IPSet // by its WeirPeer
	others      []holder
	unrouted    []unrouted
}

// unrouted is a pod prefix of a refused node.
type unrouted struct {
	prefix netip.Prefix
	node   meshapi.Refusal
}

// holder is another cluster with the addresses and pod prefixes of its nodes.
type holder struct {
	name string
	has  *netipx.IPSet
	// yields settles the case that both peers have a copy with one address, which they may have
	// written at the same time. Otherwise each would withdraw its copy, and then write it again.
	yields bool
}

func setOf(prefixes []netip.Prefix) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, p := range prefixes {
		b.AddPrefix(p)
	}
	set, _ := b.IPSet() // it leaves invalid prefixes out
	return set
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// rangesOf returns the ranges of a peer. Call it with the lock.
func (m *importer) rangesOf(peer *meshapi.WeirPeer) ranges {
	var local []netip.Prefix
	pools := usesPools(&m.agents)
	for name, n := range m.nodes.rows {
		local = append(local, v1alpha1.Prefixes(podCIDRs(n.value, &m.agents, name, pools))...)
		for _, a := range slices.Concat(n.value.internal, n.value.external) {
			local = append(local, single(a))
		}
	}

	r := ranges{
		pods:   setOf(v1alpha1.Prefixes(peer.Spec.PodCIDRs)),
		nodes:  setOf(v1alpha1.Prefixes(peer.Spec.NodeCIDRs)),
		others: []holder{{name: "this cluster", has: setOf(local)}},
	}

	copied := map[string][]netip.Prefix{}
	for _, n := range m.nodeCopies.values() {
		if n.Spec.Peer != peer.Name {
			copied[n.Spec.Peer] = append(copied[n.Spec.Peer], n.Spec.Prefixes()...)
		}
	}
	for _, name := range sortedKeys(copied) {
		r.others = append(r.others, holder{name: "the peer " + name, has: setOf(copied[name]), yields: name > peer.Name})
	}
	return r
}

// checkFree says which other cluster has a part of a prefix. held means that the peer has it too.
func (r ranges) checkFree(p netip.Prefix, held bool) error {
	for _, other := range r.others {
		if (!held || !other.yields) && other.has.OverlapsPrefix(p) {
			return fmt.Errorf("%s overlaps the addresses of %s; clusters of a mesh need separate addresses", p, other.name)
		}
	}
	return nil
}

// checkBackend implements meshapi.View.CheckAddress.
func (r ranges) checkBackend(a netip.Addr) error {
	if !a.IsGlobalUnicast() || (!r.pods.Contains(a) && !r.nodes.Contains(a)) {
		return fmt.Errorf("%s is outside the podCIDRs and nodeCIDRs of the WeirPeer", a)
	}
	if err := r.checkFree(single(a), false); err != nil {
		return err
	}

	for _, u := range r.unrouted {
		if u.prefix.Contains(a) {
			return fmt.Errorf("%s is on the node %s, which is refused: %s", a, u.node.Name, u.node.Reason)
		}
	}
	return nil
}

func usesPools(agents *table[agent]) bool {
	return slices.ContainsFunc(agents.values(), func(a agent) bool { return a.pooled })
}

// podCIDRs returns the prefixes of a node. In a cluster with pools, spec.podCIDRs of a Node may be
// set although nobody uses it, so it counts only once the node's agent has asked for no pool.
func podCIDRs(n node, agents *table[agent], key string, pools bool) []string {
	if a, known := agents.rows[key]; a.value.pooled || (pools && !known) {
		return a.value.podCIDRs
	}
	return n.podCIDRs
}
