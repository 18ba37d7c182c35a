package simulate

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
)

// pairs compares the connections between groups. A verdict can differ only if one of the
// two ends is touched, and most edits touch few.
func (d *differ) pairs() {
	all, sources := d.those(func(g *group) bool { return g.source }), d.sources()
	touched := slices.DeleteFunc(slices.Clone(sources), func(g *group) bool { return !d.touched(g, types.Egress) })
	index := newSourceIndex(sources)
	for _, to := range d.those((*group).isDestination) {
		var candidates []*group
		if to.chosen {
			candidates = all
		} else if d.touched(to, types.Ingress) {
			candidates = index.narrow(sources, to)
		} else {
			candidates = index.narrow(touched, to)
		}
		for _, from := range candidates {
			if !from.isOnly(to.names) && !d.skips(from, to) {
				d.compare(from, to)
			}
		}
		d.finish(to)
	}
}

// linksOf returns the link of each family. Both addresses of a pod usually have the same class.
func linksOf(from, to [families]*class) [families]link {
	first := linkOf(from[ipv4], to[ipv4])
	if from[ipv4] == from[ipv6] && to[ipv4] == to[ipv6] {
		return [families]link{first, first}
	}
	return [families]link{first, linkOf(from[ipv6], to[ipv6])}
}

// sourceIndex finds the sources that a selector matches in either cluster.
type sourceIndex struct {
	sources    []*group
	bySelector map[int][]int // positions in sources
	nodes      []int         // and entities; the local node needs no rule
}

func newSourceIndex(sources []*group) sourceIndex {
	x := sourceIndex{sources: sources, bySelector: map[int][]int{}}
	for i, g := range sources {
		var selectors []int
		for _, c := range slices.Concat(g.classes[0][:], g.classes[1][:]) {
			if c == nil {
				continue
			}
			selectors = append(selectors, c.selectors...)
			if c.stranger != nil {
				selectors = append(selectors, c.stranger.selectors...)
			}
			if !c.Pod && !c.Labels.HasWorld() {
				x.nodes = append(x.nodes, i)
			}
		}
		for _, n := range sortedSet(selectors) {
			x.bySelector[n] = append(x.bySelector[n], i)
		}
	}
	x.nodes = sortedSet(x.nodes)
	return x
}

// narrow returns the candidates, or a shorter list that also holds every source whose
// verdict may differ: a pod that denies by default in both clusters admits only nodes and
// the peers of its rules.
func (x sourceIndex) narrow(candidates []*group, to *group) []*group {
	found := slices.Clone(x.nodes)
	for _, classes := range to.classes {
		own := cmp.Or(classes[:]...)
		if own == nil { // a table has only one cluster
			continue
		}
		rules := own.rules[types.Ingress]
		if rules == nil || rules.policy.Ingress.Default.Verdict != types.Deny {
			return candidates
		}
		for _, use := range rules.selectors {
			if len(x.bySelector[use.selector]) >= len(candidates) {
				return candidates
			}
			found = append(found, x.bySelector[use.selector]...)
		}
	}
	var out []*group
	for _, i := range sortedSet(found) {
		out = append(out, x.sources[i])
	}
	if len(out) < len(candidates) {
		return out
	}
	return candidates
}

// skips counts a pair inside the cluster as not asked if the list of changes is full.
func (d *differ) skips(from, to *group) bool {
	if d.listed < d.most || from.outside || to.outside {
		return false
	}
	d.NotAsked += len(from.names) * len(to.names)
	return true
}

// touched reports whether the rules of a group differ in a direction, or whether an
// unchanged rule of another end may treat the group differently.
func (d *differ) touched(g *group, dir types.Direction) bool {
	for f := range families {
		old, now := g.classes[0][f], g.classes[1][f]
		if old != nil && now != nil && (!d.samePeer(old, now) || old.judged() != now.judged() || old.judged() && old.rules[dir].meaning != now.rules[dir].meaning) {
			return true
		}
	}
	return false
}

func (d *differ) samePeer(old, now *class) bool {
	alsoIn := func(cluster int, c *class) []int {
		return slices.DeleteFunc(slices.Clone(c.selectors), func(n int) bool { return !d.clusters[cluster].used[n] })
	}
	return old.traits == now.traits && slices.Equal(alsoIn(1, old), alsoIn(0, now)) &&
		(old.stranger == nil || d.samePeer(old.stranger, now.stranger)) &&
		(old.seen[0] == nil || d.samePeer(old.seen[0], now.seen[0]) && d.samePeer(old.seen[1], now.seen[1]))
}

func (d *differ) compare(from, to *group) {
	d.compared++
	found := d.found
	before, after := linksOf(from.classes[0], to.classes[0]), linksOf(from.classes[1], to.classes[1])

	// One entry has both families of such a pair, so it needs the rules only once.
	alike := !from.outside && !to.outside && before[ipv4] == before[ipv6] && after[ipv4] == after[ipv6]
	for f := range families {
		for i := range found {
			found[i][f].reset()
		}
		was, is := before[f], after[f]
		if !to.destination[f] || !was.judged() || !is.judged() {
			continue
		}
		if to.classes[0][f] == absent && d.clusters[1].seenBy(from.classes[1][f].End, to.classes[1][f].End).Identity == identity.ReservedHost {
			continue // every pod admits its own node
		}
		for i := range found {
			found[i][f].asked = true
		}
		if was.shape() == is.shape() {
			continue
		}
		for i, t := range d.flip(was, is, f)[:len(found)] {
			found[i][f].turn = t
			blamed := f == ipv6 && alike && found[i][ipv4].turn == t
			if t != nil && !blamed {
				found[i][f].blame(was.egress, is.egress)
				found[i][f].blame(was.ingress, is.ingress)
			}
		}
	}
	for i := range found {
		if found[i][ipv4].turn != nil || found[i][ipv6].turn != nil {
			d.record(from, to, &found[i])
		}
	}
}

type flipKey struct {
	was, is [2]int // shapes
	family  family
}

type keyedFlips struct {
	key   flipKey
	flips *flips
}

// flips holds the ports of each shift; nil means none.
type flips [len(shifts)]*turn

// flip compares two links on all ports.
func (d *differ) flip(was, is link, f family) *flips {
	key := flipKey{was.shape(), is.shape(), f}
	if last := &d.lastFlip[f]; last.flips == nil || last.key != key {
		if d.flips[key] == nil {
			d.flips[key] = d.newFlips(was, is, f)
		}
		last.key, last.flips = key, d.flips[key]
	}
	return d.lastFlip[f].flips
}

func (d *differ) newFlips(was, is link, f family) *flips {
	cuts, asked := append(was.cuts(), is.cuts()...), map[portKey]bool{}
	for _, p := range d.Ports {
		cuts, asked[f.key(p)] = append(cuts, f.key(p), f.key(p)+1), true
	}
	var ports [len(shifts)]PortSet
	for r := range cutAt(cuts) {
		if i := shiftOf(was, is, f, r.first); i >= 0 && (d.Ports == nil || asked[r.first]) {
			ports[i].add(r)
		}
	}
	out := new(flips)
	for i, set := range ports {
		s := shifts[i]
		if was.egress == unconnected {
			s.old = "no pod"
		}
		if set.ranges != nil {
			out[i] = d.turn(s.old, s.now, s.opens, set)
		}
	}
	return out
}
