package budget

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sort"

	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	// widestRules is the number of lines for each identity up to which a pod is protected.
	// A rule for the world on all ports of TCP and UDP has 32.
	widestRules = 64
	// leastShare keeps ordinary policies in force on a node with tiny maps.
	leastShare = 1024
)

// Limits are those of a node. With the zero value, nothing is shared and nothing is closed.
type Limits struct {
	Lines     int // of one policy map
	Prefixes  int // of the ipcache
	ShareFrom int // see policy.Names.Leaders
}

// Objects has the translations of some policies, by their resource ids.
type Objects map[string][]*types.Policy

// Excess returns the ids of the policies that must be closed. podPrefixes are those of the whole cluster.
func (l Limits) Excess(all Objects, podPrefixes []netip.Prefix) (closed []string) {
	if l.FitsAnywhere(all) {
		return nil
	}

	b := budget{Limits: l, meter: newMeter(l.ShareFrom, podPrefixes), room: l.room(linesPerIdentity(all)), kept: maps.Clone(all)}
	if b.cost(all).isWithin(b.room) {
		return nil
	}

	for _, ids := range b.namespacesByCost() {
		excess := b.trim(ids)
		if len(excess) == 0 {
			break
		}
		closed = append(closed, excess...)
	}
	slices.Sort(closed)
	return closed
}

// FitsAnywhere reports whether the policies fit whatever the pod prefixes are.
func (l Limits) FitsAnywhere(all Objects) bool {
	atMost := upperBound(all)
	return l.Lines == 0 || atMost.isWithin(l.share()) || atMost.isWithin(l.room(linesPerIdentity(all)))
}

// room is what all policies may take together. The rest of the maps is for the pods and their rules.
func (l Limits) room(linesPerIdentity int) cost {
	return cost{identities: l.Lines / 8 * 7 / max(linesPerIdentity, 1), prefixes: l.Prefixes / 4 * 3}
}

// share is what a namespace may always add.
func (l Limits) share() cost {
	room := l.room(widestRules)
	return cost{identities: max(room.identities, leastShare), prefixes: max(room.prefixes/8, leastShare)}
}

// budget is one run of Excess.
type budget struct {
	Limits
	meter
	room cost
	kept Objects
}

// namespacesByCost returns the ids of the policies of each namespace, the most expensive namespace first.
func (b *budget) namespacesByCost() (ids [][]string) {
	byNamespace := map[string]Objects{}
	for id, policies := range b.kept {
		if namespace := namespaceOf(policies); namespace != "" {
			if byNamespace[namespace] == nil {
				byNamespace[namespace] = Objects{}
			}
			byNamespace[namespace][id] = policies
		}
	}

	for _, namespace := range slices.Backward(b.cheapestFirst(byNamespace)) {
		ids = append(ids, slices.Collect(maps.Keys(byNamespace[namespace])))
	}
	return ids
}

// cheapestFirst sorts the names of some groups of policies by what each group would cost alone.
func (b *budget) cheapestFirst(groups map[string]Objects) []string {
	share := b.share()
	parts := map[string]float64{}
	for name, group := range groups {
		c := b.cost(group)
		parts[name] = max(float64(c.identities)/float64(share.identities), float64(c.prefixes)/float64(share.prefixes))
	}
	return slices.SortedFunc(maps.Keys(groups), func(x, y string) int { return cmp.Or(cmp.Compare(parts[x], parts[y]), cmp.Compare(x, y)) })
}

// trim removes the policies of one namespace that do not fit, and returns their ids.
func (b *budget) trim(ids []string) []string {
	own := map[string]Objects{}
	for _, id := range ids {
		if single := (Objects{id: b.kept[id]}); upperBound(single) != (cost{}) {
			own[id] = single
			delete(b.kept, id)
		}
	}
	ids = b.cheapestFirst(own)

	with := func(count int) Objects {
		trial := maps.Clone(b.kept)
		for _, id := range ids[:count] {
			maps.Copy(trial, own[id])
		}
		return trial
	}

	others, share := b.cost(b.kept), b.share()
	allowed := cost{
		identities: max(b.room.identities, others.identities+share.identities),
		prefixes:   max(b.room.prefixes, others.prefixes+share.prefixes),
	}
	fitting := sort.Search(len(ids), func(i int) bool { return !b.cost(with(i + 1)).isWithin(allowed) })

	b.kept = with(fitting)
	return ids[fitting:]
}

// namespaceOf returns "" for a clusterwide policy.
func namespaceOf(policies []*types.Policy) string {
	if len(policies) == 0 {
		return ""
	}
	return policies[0].Resource.Namespace
}
