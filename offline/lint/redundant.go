package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
)

// redundant finds peers of a rule that another peer of the same list stands for
// already, whichever pods there are. What has a finding of its own is left out.
func (l *linter) redundant(p part) {
	for _, r := range p.rules {
		paths := make([]string, len(r.Peers))
		written := map[string]int{} // how many peers a field stands for
		for i := range r.Peers {
			paths[i] = p.peerPath(r, i)
			written[paths[i]]++
		}
		index := newPeerIndex(r.Peers)
		var blocks []overlap
		for i := range r.Peers {
			if paths[i] == p.rulePath(r) || written[paths[i]] > 1 {
				continue
			}
			j := index.swallower(i)
			if j < 0 || paths[j] == p.rulePath(r) || written[paths[j]] > 1 || l.reported(p, paths[i]) {
				continue
			}
			if r.Peers[i].CIDR != nil {
				blocks = append(blocks, overlap{paths[i], paths[j]})
			} else {
				l.reportOverlaps(p, overlap{paths[i], paths[j]})
			}
		}
		l.reportOverlaps(p, blocks...)
	}
}

// overlap holds the fields of a peer and of one that covers it.
type overlap struct{ inner, outer string }

// reportOverlaps reports each peer, or only the first of many CIDRs, because published lists overlap by the thousand.
func (l *linter) reportOverlaps(p part, all ...overlap) {
	const few = 10

	if len(all) > few {
		l.report(p, RedundantPeer, all[0].inner, "remove them, or accept a generated list with the annotation "+IgnoreAnnotation+": "+RedundantPeer.ID,
			"more than %d CIDRs of this rule lie inside others of it, such as this one inside %s", few, all[0].outer)
		return
	}
	for _, o := range all {
		l.report(p, RedundantPeer, o.inner, "remove this peer; if the rule should match fewer peers, remove "+o.outer,
			"%s already covers everything that this peer covers, so this peer adds nothing", o.outer)
	}
}

// reported reports whether the object has a finding at the field.
func (l *linter) reported(p part, path string) bool {
	return l.fields[field{p.object, path}]
}

// peerIndex finds the peers of a rule that may stand for another one.
type peerIndex struct {
	peers     []types.Peer
	byPrefix  map[netip.Prefix][]int
	byLabels  []int                 // the places of the peers that have a selector
	selectors *labels.SelectorIndex // of byLabels
}

func newPeerIndex(peers []types.Peer) *peerIndex {
	x := &peerIndex{peers: peers, byPrefix: map[netip.Prefix][]int{}}
	var selectors []labels.Selector
	for i, peer := range peers {
		switch {
		case peer.CIDR != nil:
			x.byPrefix[peer.CIDR.Prefix] = append(x.byPrefix[peer.CIDR.Prefix], i)
		case peer.Labels != nil:
			x.byLabels = append(x.byLabels, i)
			selectors = append(selectors, *peer.Labels)
		}
	}
	x.selectors = labels.NewSelectorIndex(selectors)
	return x
}

// swallower is the place of a peer that stands for all that the i-th does, or -1.
// Of two equal ones the first is it.
func (x *peerIndex) swallower(i int) int {
	a := x.peers[i]
	for _, j := range x.candidates(a) {
		if j != i && inPeer(a, x.peers[j]) && (j < i || !inPeer(x.peers[j], a)) {
			return j
		}
	}
	return -1
}

// candidates returns the places of the peers that may stand for all that one does: blocks with the narrowest first,
// and selectors in their order.
func (x *peerIndex) candidates(a types.Peer) (places []int) {
	if a.CIDR != nil {
		for bits := a.CIDR.Prefix.Bits(); bits >= 0; bits-- {
			places = append(places, x.byPrefix[netip.PrefixFrom(a.CIDR.Prefix.Addr(), bits).Masked()]...)
		}
		return places
	}
	if a.Labels == nil {
		return nil
	}

	for _, n := range x.selectors.WiderCandidates(*a.Labels) {
		places = append(places, x.byLabels[n])
	}
	return places
}

// inPeer reports whether b stands for all that a stands for.
func inPeer(a, b types.Peer) bool {
	switch {
	case a.Labels != nil && b.Labels != nil:
		have := a.Labels.Requirements()
		return !slices.ContainsFunc(b.Labels.Requirements(), func(asked labels.Requirement) bool {
			return !slices.ContainsFunc(have, func(r labels.Requirement) bool { return follows(r, asked) })
		})
	case a.CIDR != nil && b.CIDR != nil:
		return inBlock(a.CIDR, b.CIDR)
	}
	return false
}

func inBlock(a, b *types.CIDRPeer) bool {
	if a.MatchesInside() != b.MatchesInside() || b.Prefix.Bits() > a.Prefix.Bits() || !b.Prefix.Contains(a.Prefix.Addr()) {
		return false
	}
	return !slices.ContainsFunc(b.Except, func(out netip.Prefix) bool {
		return out.Overlaps(a.Prefix) && !slices.ContainsFunc(a.Except, func(also netip.Prefix) bool {
			return also.Bits() <= out.Bits() && also.Contains(out.Addr())
		})
	})
}

// follows reports whether every set of labels that has what r asks for has what
// asked asks for.
func follows(r, asked labels.Requirement) bool {
	if namespaceName(r.Key) != namespaceName(asked.Key) || r.Source != asked.Source {
		return false
	}
	all := func(values, of []string) bool {
		return !slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(of, v) })
	}
	none := func(values, of []string) bool {
		return !slices.ContainsFunc(values, func(v string) bool { return slices.Contains(of, v) })
	}
	switch asked.Operator {
	case labels.In:
		return r.Operator == labels.In && all(r.Values, asked.Values)
	case labels.Exists:
		return r.Operator == labels.Exists || r.Operator == labels.In
	case labels.NotIn:
		return r.Operator == labels.DoesNotExist || r.Operator == labels.In && none(r.Values, asked.Values) ||
			r.Operator == labels.NotIn && all(asked.Values, r.Values)
	case labels.DoesNotExist:
		return r.Operator == labels.DoesNotExist
	}
	return false
}

// namespaceName makes one key of the two that say a pod's namespace.
func namespaceName(key string) string {
	if key == labels.KeyNamespaceName {
		return labels.KeyPodNamespace
	}
	return key
}

// entities finds the same in a list of names of entities.
func (l *linter) entities(p part, list ciliumList) {
	for i, name := range list.entities {
		for j, by := range list.entities {
			if i == j || !inEntity(name, by) || j > i && inEntity(by, name) {
				continue
			}
			at := fmt.Sprintf("%s%sEntities[%d]", list.path, list.word, i)
			l.report(p, RedundantPeer, at, "remove "+name+"; if the rule should match fewer peers, remove "+by, "the entity %s includes %s", by, name)
			break
		}
	}
}

// inEntity reports whether the entity by includes the other.
func inEntity(name, by string) bool {
	world := strings.HasPrefix(name, api.EntityWorld)
	switch {
	case name == by:
		return true
	case name == api.EntityNone || name == api.EntityAll:
		return false
	case by == api.EntityWorld:
		return world
	}
	inCluster := !world && name != api.EntityClusterMesh
	return by == api.EntityAll || (inCluster && (by == api.EntityCluster || by == api.EntityClusterMesh))
}
