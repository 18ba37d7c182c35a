package simulate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Difference holds everything that two clusters judge differently. Only Edits, Gateways, Uncertain and the fields after it may be nil.
type Difference struct {
	Changes    []Change          `json:"verdicts"`  // the most dangerous first
	Isolations []IsolationChange `json:"isolation"` // pods that policies isolate now, or no longer
	Edits      []RuleEdit        `json:"edits,omitempty"`
	Routes     []RouteChange     `json:"backends"`
	Gateways   []GatewayChange   `json:"gateways,omitempty"`
	Gone       []string          `json:"gone"` // pods and hosts, or address families of them, that only the old cluster has
	Came       []string          `json:"came"` // the same for the new cluster
	Unmatched  []UnmatchedChange `json:"unmatched"`
	Moved      []MovedPod        `json:"moved"`    // pods that use the network of their node in only one of the two
	NotAsked   int               `json:"notAsked"` // pairs inside the cluster that were not compared, because Changes was full
	Uncertain  []UncertainChange `json:"uncertain,omitempty"`
	// Rewritten holds the policies whose rules differ, if that is the only difference. It does not count as one.
	Rewritten []string `json:"rewritten,omitempty"`

	// Rules holds what the policies gain and lose, whatever pods there are. It is empty if the query names an end or a port.
	Rules []rulediff.Change `json:"-"`
	// MadeUp has the selectors for which some pods stand, by their names. The caller may set it for summaries.
	MadeUp map[string]string `json:"-"`
}

// Empty reports that there is no difference.
func (d Difference) Empty() bool {
	return len(d.Changes)+len(d.Edits)+len(d.Isolations)+len(d.Routes)+len(d.Gateways)+len(d.Gone)+len(d.Came)+len(d.Moved)+len(d.Unmatched)+len(d.Uncertain)+d.NotAsked == 0
}

// Opens reports whether a connection becomes allowed, a pod loses its isolation, or a change
// that was not compared may have such an effect.
func (d Difference) Opens() bool {
	return d.NotAsked > 0 ||
		slices.ContainsFunc(d.Unmatched, func(u UnmatchedChange) bool { return u.MayOpen }) ||
		slices.ContainsFunc(d.Uncertain, func(u UncertainChange) bool { return u.MayOpen }) ||
		slices.ContainsFunc(d.Gateways, func(g GatewayChange) bool { return g.MayOpen }) ||
		slices.ContainsFunc(d.Edits, func(e RuleEdit) bool { return e.MayOpen }) ||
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
// the new pods, and all outside addresses. It fails only if the destination of the query
// is a Service or an Ingress that has backends in neither cluster. It works on both clusters
// at once, so old and now must be different pointers.
// Both need the same peers.
func Diff(old, now *Cluster, q Query) (Difference, error) {
	samePeer := func(a, b member) bool { return a.suffix == b.suffix }
	if (old.world.isMesh() || now.world.isMesh()) && !slices.EqualFunc(old.world.members, now.world.members, samePeer) {
		return Difference{}, errors.New("the two sides have different peers; give both the same")
	}
	return newDiffer(old, now, q).run()
}

// differ makes a Difference. Cluster 0 is the old one.
type differ struct {
	*grouping
	Difference
	collector
	flips    map[flipKey]*flips
	lastFlip [families]keyedFlips // the next pair usually has the same one
	found    [][families]finding  // of the current pair, by shift
	most     int                  // listed sources
	compared int                  // pairs of groups
}

func newDiffer(old, now *Cluster, q Query) *differ {
	return &differ{grouping: newGrouping(q, false, old, now), collector: newCollector(), flips: map[flipKey]*flips{}, most: maxListed,
		Difference: Difference{Isolations: []IsolationChange{}, Routes: []RouteChange{},
			Gone: []string{}, Came: []string{}, Unmatched: []UnmatchedChange{}, Moved: []MovedPod{}}}
}

func (d *differ) run() (Difference, error) {
	d.found = make([][families]finding, plainShifts)
	if d.clusters[0].hasL7 || d.clusters[1].hasL7 {
		d.found = make([][families]finding, len(shifts))
	}
	d.edits()
	d.members()
	var beside sync.WaitGroup
	if d.Pod == "" {
		beside.Go(d.unmatched) // it writes only Unmatched, Rewritten, Rules and inhabited
	}
	d.pairs()
	beside.Wait()
	err := d.routes()
	d.detours()
	d.Changes = d.changes(d.clusters)
	d.uncertain()
	d.gatewayChanges()
	if !d.Empty() || d.To != "" || d.Ports != nil {
		d.Rewritten = nil
	}
	return d.Difference, err
}

// members compares the pods and hosts themselves.
func (d *differ) members() {
	old, now := d.clusters[0], d.clusters[1]
	wanted := func(name string) bool { return d.Pod == "" || d.concerns(name) } // any end may be a source
	for _, name := range slices.Concat(old.Names(), old.HostPods()) {
		_, was := old.HostPod(name)
		_, is := now.HostPod(name)
		ends, own := now.Ends(name)
		switch {
		case !wanted(name):
		case !is && !own:
			d.Gone = append(d.Gone, name)
		case was != is:
			d.Moved = append(d.Moved, MovedPod{name, is})
		default:
			for f := range families {
				in := func(e End) bool { return e.family() == f }
				if had, has := slices.ContainsFunc(old.byName[name], in), slices.ContainsFunc(ends, in); had && !has {
					d.Gone = append(d.Gone, fmt.Sprintf("%s (%s)", name, f))
				} else if !had && has {
					d.Came = append(d.Came, fmt.Sprintf("%s (%s)", name, f))
				}
			}
		}
	}
	for _, name := range slices.Concat(now.Names(), now.HostPods()) {
		_, host := old.HostPod(name)
		if _, own := old.Ends(name); wanted(name) && !host && !own {
			d.Came = append(d.Came, name)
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

func (d *differ) isolation(g *group) {
	old, now := cmp.Or(g.classes[0][:]...), cmp.Or(g.classes[1][:]...)
	if !old.judged() || !now.judged() {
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
