package simulate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Difference holds everything that two clusters judge differently. No list is nil.
type Difference struct {
	Changes    []Change          `json:"verdicts"`  // the most dangerous first
	Isolations []IsolationChange `json:"isolation"` // pods that policies isolate now, or no longer
	Routes     []RouteChange     `json:"backends"`
	Gone       []string          `json:"gone"`     // pods and hosts, or address families of them, that only the old cluster has
	Came       []string          `json:"came"`     // the same for the new cluster
	Exposed    []string          `json:"exposed"`  // those of Came that an outside address can reach
	Moved      []MovedPod        `json:"moved"`    // pods that use the network of their node in only one of the two
	NotAsked   int               `json:"notAsked"` // pairs inside the cluster that were not compared, because Changes was full
}

// Empty reports that there is no difference.
func (d Difference) Empty() bool {
	return len(d.Changes)+len(d.Isolations)+len(d.Routes)+len(d.Gone)+len(d.Came)+len(d.Moved)+d.NotAsked == 0
}

// Opens reports whether a connection becomes allowed, a pod loses its isolation, a new pod
// is open to the outside, or the comparison is incomplete.
func (d Difference) Opens() bool {
	return d.NotAsked+len(d.Exposed) > 0 ||
		slices.ContainsFunc(d.Changes, func(c Change) bool { return c.Risk != Closed }) ||
		slices.ContainsFunc(d.Isolations, func(i IsolationChange) bool { return !i.Isolated }) ||
		slices.ContainsFunc(d.Moved, func(p MovedPod) bool { return p.HostNetwork })
}

// MovedPod is a pod that now uses the network of its node, where no policy selects it,
// or no longer does.
type MovedPod struct {
	Pod         string `json:"pod"`
	HostNetwork bool   `json:"hostNetwork"` // now
}

// IsolationChange is a pod that policies isolate in a direction in only one of
// the two clusters.
type IsolationChange struct {
	Pod       string   `json:"pod"`
	Direction string   `json:"direction"`
	Isolated  bool     `json:"isolated"` // now
	By        []string `json:"by"`       // the policies that do, or that did, with their places
}

// maxListed is the number of listed sources at which Diff stops comparing pairs inside the
// cluster. It bounds the memory.
const maxListed = 5_000_000

// Diff compares two clusters on all ports: the connections among the ends that both have,
// and between them and all outside addresses. It fails only if the destination of the query
// is a Service or an Ingress that has backends in neither cluster.
func Diff(old, now *Cluster, q Query) (Difference, error) { return newDiffer(old, now, q).run() }

// differ makes a Difference. Cluster 0 is the old one.
type differ struct {
	*grouping
	Difference
	collector
	flips    map[flipKey][2]*turn
	most     int // listed sources
	compared int // pairs of groups
}

func newDiffer(old, now *Cluster, q Query) *differ {
	return &differ{grouping: newGrouping(q, false, old, now), collector: newCollector(), flips: map[flipKey][2]*turn{}, most: maxListed,
		Difference: Difference{Isolations: []IsolationChange{}, Routes: []RouteChange{},
			Gone: []string{}, Came: []string{}, Exposed: []string{}, Moved: []MovedPod{}}}
}

func (d *differ) run() (Difference, error) {
	d.members()
	d.pairs()
	err := d.routes()
	d.Changes = d.changes(d.clusters)
	return d.Difference, err
}

// members compares the pods and hosts themselves.
func (d *differ) members() {
	old, now := d.clusters[0], d.clusters[1]
	outside := d.those(func(g *group) bool { return g.outside })
	came := func(name string, ends []End) {
		d.Came = append(d.Came, name)
		if slices.ContainsFunc(ends, func(e End) bool { return reaches(outside, now.classOf(e), e.family()) }) {
			d.Exposed = append(d.Exposed, name)
		}
	}
	for _, name := range slices.Concat(old.Names(), old.HostPods()) {
		_, was := old.HostPod(name)
		_, is := now.HostPod(name)
		ends, own := now.Ends(name)
		switch {
		case !d.concerns(name):
		case !is && !own:
			d.Gone = append(d.Gone, name)
		case was != is:
			d.Moved = append(d.Moved, MovedPod{name, is})
		default:
			for f := range families {
				in := func(e End) bool { return e.family() == f }
				if had, i := slices.ContainsFunc(old.byName[name], in), slices.IndexFunc(ends, in); had && i < 0 {
					d.Gone = append(d.Gone, fmt.Sprintf("%s (%s)", name, f))
				} else if !had && i >= 0 {
					came(fmt.Sprintf("%s (%s)", name, f), ends[i:i+1])
				}
			}
		}
	}
	for _, name := range slices.Concat(now.Names(), now.HostPods()) {
		_, host := old.HostPod(name)
		if _, own := old.Ends(name); d.concerns(name) && !host && !own {
			came(name, now.byName[name])
		}
	}
	for _, g := range d.groups {
		d.isolation(g)
	}
}

// concerns reports whether the query names a pod or host, or names no end at all.
func (d *differ) concerns(name string) bool {
	named := func(e End) bool { return e.Name == d.Pod || e.Name == d.To }
	return d.Pod == "" && d.To == "" || named(End{Name: name}) ||
		slices.ContainsFunc(d.clusters, func(c *classifier) bool { return slices.ContainsFunc(c.hostPods[name], named) })
}

// reaches reports whether one of the sources reaches a class of the new cluster on any port.
func reaches(sources []*group, to *class, f family) bool {
	return slices.ContainsFunc(sources, func(from *group) bool {
		l := linkOf(from.classes[1][f], to)
		return l.judged() && slices.ContainsFunc(append(l.cuts(), otherPorts), func(k portKey) bool { return l.allows(f, k) })
	})
}

func (d *differ) isolation(g *group) {
	old, now := cmp.Or(g.classes[0][:]...), cmp.Or(g.classes[1][:]...)
	if !old.Pod || !now.Pod {
		return
	}
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		was, is := old.rules[dir].policy.Direction(dir).Isolating, now.rules[dir].policy.Direction(dir).Isolating
		if (len(was) > 0) == (len(is) > 0) {
			continue
		}
		var by []string
		for _, r := range slices.Concat(was, is) {
			by = append(by, r.Placed())
		}
		for _, name := range g.names {
			if d.concerns(name) {
				d.Isolations = append(d.Isolations, IsolationChange{name, dir.String(), len(is) > 0, by})
			}
		}
	}
}

// pairs compares the connections between groups. A verdict can differ only if one of the
// two ends is touched, and most edits touch few.
func (d *differ) pairs() {
	all, sources := d.those(func(g *group) bool { return g.source }), d.sources()
	touched := slices.DeleteFunc(slices.Clone(sources), func(g *group) bool { return !d.touched(g, types.Egress) })
	for _, to := range d.those((*group).isDestination) {
		candidates := touched
		if to.chosen {
			candidates = all
		} else if d.touched(to, types.Ingress) {
			candidates = sources
		}
		for _, from := range candidates {
			if !from.isOnly(to.names) && !d.skips(from, to) {
				d.pair(from, to)
			}
		}
		d.finish(to)
	}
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
		if old != nil && now != nil && (!d.samePeer(old, now) || old.Pod && old.rules[dir].meaning != now.rules[dir].meaning) {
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
		(old.seen[0] == nil || d.samePeer(old.seen[0], now.seen[0]) && d.samePeer(old.seen[1], now.seen[1]))
}

func (d *differ) pair(from, to *group) {
	d.compared++
	var found [2][families]finding // closed, opened
	var was, is link
	var last [4]*class
	for f := range families {
		if ends := [4]*class{from.classes[0][f], to.classes[0][f], from.classes[1][f], to.classes[1][f]}; ends != last {
			was, is, last = linkOf(ends[0], ends[1]), linkOf(ends[2], ends[3]), ends
		}
		if !to.destination[f] || !was.judged() || !is.judged() {
			continue
		}
		found[0][f].asked, found[1][f].asked = true, true
		if was.shape() == is.shape() {
			continue
		}
		for i, t := range d.flip(was, is, f) {
			if found[i][f].turn = t; t != nil {
				found[i][f].blame(was.egress, is.egress)
				found[i][f].blame(was.ingress, is.ingress)
			}
		}
	}
	d.record(from, to, &found[0])
	d.record(from, to, &found[1])
}

type flipKey struct {
	was, is [2]int // shapes
	family  family
}

// flip returns the ports that a link closes and those that it opens; nil means none.
func (d *differ) flip(was, is link, f family) [2]*turn {
	key := flipKey{was.shape(), is.shape(), f}
	out, ok := d.flips[key]
	if ok {
		return out
	}
	cuts, asked := append(was.cuts(), is.cuts()...), map[portKey]bool{}
	for _, p := range d.Ports {
		cuts, asked[f.key(p)] = append(cuts, f.key(p), f.key(p)+1), true
	}
	var ports [2]PortSet
	for r := range cutAt(cuts) {
		if allowed := is.allows(f, r.first); allowed != was.allows(f, r.first) && (d.Ports == nil || asked[r.first]) {
			ports[bit(allowed)].add(r)
		}
	}
	verdicts := [2]string{types.Deny.String(), types.Allow.String()}
	for i, set := range ports {
		if set.ranges != nil {
			out[i] = d.turn(verdicts[1-i], verdicts[i], i == 1, set)
		}
	}
	d.flips[key] = out
	return out
}
