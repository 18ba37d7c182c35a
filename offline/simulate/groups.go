package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
)

// Query limits a table or a difference. The zero value asks about everything.
type Query struct {
	// Pod is the full name of a pod or host that must be one of the two ends.
	Pod string
	// To is the destination: the full name of a pod or host, a Service or an Ingress as
	// target.Catalog reads them, an address, a CIDR, or target.World.
	To string
	// Ports are given by number; ICMP means a ping. They do not apply to a Service or an Ingress.
	Ports []target.Port
	// MarkUncertain asks a table for Row.Uncertain.
	MarkUncertain bool
	// KeepCells lets a table answer Table.Cell.
	KeepCells bool
	// MaxColumns lets a table give up once it is wider; 0: only the limit of cells applies.
	MaxColumns int
}

// Prefix returns the destination if it is an address or a CIDR.
func (q Query) Prefix() (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(q.To)
	if a, notAddr := netip.ParseAddr(q.To); notAddr == nil {
		p, err = netip.PrefixFrom(a, a.BitLen()), nil
	}
	return labels.CanonicalPrefix(p), err == nil
}

// group holds ends that are of one class in each of one or two clusters.
type group struct {
	groupKey
	number   int             // for hashes
	names    []string        // of pods, hosts or entities
	regions  []target.Region // instead of names
	replicas bool            // a member stands for several pods
}

type groupKey struct {
	classes     [2][families]*class // by cluster; nil: no address of the family
	kin         string              // only ends of the same kin may share a group
	outside     bool
	chosen      bool // it is the pod of the query
	source      bool
	destination [families]bool
}

// name is that of the first member, with the number of further ones: "shop/api+2".
func (g *group) name() string {
	first, n := target.World, 1
	if g.names != nil {
		first, n = g.names[0], len(g.names)
	} else if !g.isWorld() {
		first, n = g.regions[0].Prefix.String(), len(g.regions)
	}
	if n == 1 {
		return first
	}
	return fmt.Sprintf("%s+%d", first, n-1)
}

// isWorld reports whether the group holds the addresses that are in no block.
func (g *group) isWorld() bool { return g.regions != nil && g.regions[0].Prefix.Bits() == 0 }

func (g *group) isDestination() bool { return g.destination[ipv4] || g.destination[ipv6] }

// isOnly reports whether the group and a list both consist of the same single end.
func (g *group) isOnly(names []string) bool {
	return !g.replicas && len(g.names) == 1 && len(names) == 1 && g.names[0] == names[0]
}

// grouping sorts the ends that all its clusters have, and new pods, into groups.
type grouping struct {
	Query
	within   netip.Prefix // the destination, if it is a prefix
	clusters []*classifier
	groups   []*group
	byKey    map[groupKey]*group
}

// newGrouping groups pods, hosts, entities and regions, in this order. If plain is set,
// there are only pods and hosts, each in a group of its own.
func newGrouping(q Query, plain bool, clusters ...*Cluster) *grouping {
	g := &grouping{Query: q, clusters: newClassifiers(clusters...), byKey: map[groupKey]*group{}}
	g.within, _ = q.Prefix()
	for _, name := range clusters[0].Names() {
		g.addNamed([2]string{name, name}, plain)
	}
	if len(clusters) > 1 {
		g.addNewPods()
	}
	if plain {
		return g
	}
	g.addEntities(ownMember)
	if clusters[0].world.isMesh() {
		for _, peer := range clusters[0].world.members[1:] {
			g.addEntities(peer)
		}
	}
	g.addNames(clusters)
	g.addRegions(Regions(Everywhere(), clusters...), true, q.To == "" || q.To == target.World)
	g.addRegions(Regions([]netip.Prefix{g.within}, clusters...), false, true)
	return g
}

func (g *grouping) group(key groupKey) *group {
	if g.byKey[key] == nil {
		g.byKey[key] = &group{groupKey: key, number: len(g.groups)}
		g.groups = append(g.groups, g.byKey[key])
	}
	return g.byKey[key]
}

// addNamed adds a pod or host by its name in each cluster; the old name may be empty. A further
// address of a family becomes an end of its own, "NAME[ADDRESS]", if policies treat it differently.
func (g *grouping) addNamed(names [2]string, plain bool) {
	name, replicas := names[1], false
	var added []groupKey
	for n := 0; n == 0 || !plain; n++ {
		key := groupKey{kin: name, chosen: name == g.Pod, source: true}
		var addr netip.Addr
		for i, c := range g.clusters {
			all := c.byName[names[i]]
			if len(all) == 0 && names[i] != "" {
				return
			}
			var count [families]int
			var ends [families]*End // the nth of each family, or the last
			for j := range all {
				e := &all[j]
				if f := e.family(); count[f] <= n {
					ends[f] = e
					count[f]++
				}
			}
			for f, e := range ends {
				if e == nil {
					continue
				}
				if count[f] > n && !addr.IsValid() {
					addr = e.Addr
				}
				if e.Pod && !plain {
					key.kin = name[:strings.IndexByte(name, '/')+1] + e.Cluster // its namespace
					replicas = replicas || e.Replicas
				}
				if i > 0 && e.Pod && key.classes[0][f] == nil {
					key.classes[0][f] = absent
				}
				key.classes[i][f], key.outside = c.classOf(*e), !e.Pod && e.Labels.HasWorld()
				if key.outside && !plain { // a lab makes no lookups
					key.classes[i][f] = c.namedClass(*e, name)
				}
				key.destination[f] = key.destination[f] || g.To == "" || g.To == name || g.To == target.World && key.outside || g.within.Contains(e.Addr)
			}
		}
		if !addr.IsValid() {
			return
		}
		if !slices.Contains(added, key) {
			member, to := name, g.group(key)
			if n > 0 {
				member = fmt.Sprintf("%s[%s]", name, addr)
			}
			to.replicas = to.replicas || replicas
			to.names, added = append(to.names, member), append(added, key)
		}
	}
}

// addEntities adds an end for each entity of a cluster that a rule selects and that no host stands
// for. Like a pod without an address, it counts as a part of the pools.
func (g *grouping) addEntities(m member) {
	for _, id := range entities {
		selected := slices.ContainsFunc(g.clusters, func(c *classifier) bool { return c.matching[id] != nil })
		present := slices.ContainsFunc(g.clusters[0].world.Hosts, func(h Host) bool {
			return g.clusters[0].world.peerOf(h.Name) == m.suffix && !slices.ContainsFunc(g.clusters, func(c *classifier) bool {
				ends := c.byName[h.Name]
				return len(ends) == 0 || ends[0].Identity != id && (id != identity.ReservedKubeAPIServer || !isAPIServer(ends[0].Labels))
			})
		})
		if !selected || present {
			continue
		}
		key := groupKey{kin: entityPrefix, source: true, destination: [families]bool{g.To == "", g.To == ""}}
		for i, c := range g.clusters {
			for f, e := range c.entityEnds(id, m) {
				key.classes[i][f] = c.classOf(e)
			}
		}
		to := g.group(key)
		to.names = append(to.names, target.InCluster(entityPrefix+id.String(), m.suffix))
	}
}

// addRegions adds regions. Those of the prefixes /0 are one group, the last.
func (g *grouping) addRegions(regions []target.Region, source, destination bool) {
	world := &group{groupKey: groupKey{outside: true, source: source}}
	for _, r := range regions {
		key := &groupKey{outside: true, source: source}
		if r.Prefix.Bits() == 0 {
			key = &world.groupKey
		}
		for i, c := range g.clusters {
			e := c.End(r.Addr)
			key.classes[i][e.family()], key.destination[e.family()] = c.classOf(e), destination
		}
		to := world
		if r.Prefix.Bits() > 0 {
			to = g.group(*key)
		}
		to.regions = append(to.regions, r)
	}
	if world.regions != nil {
		g.groups = append(g.groups, world)
	}
}

// those returns the groups for which keep is true.
func (g *grouping) those(keep func(*group) bool) []*group {
	return slices.DeleteFunc(slices.Clone(g.groups), func(x *group) bool { return !keep(x) })
}

// sources returns the sources of connections to another end than the pod of the query.
func (g *grouping) sources() []*group {
	return g.those(func(x *group) bool { return x.source && (g.Pod == "" || x.chosen) })
}

// unite describes the union of regions with few words: a region and one of its exceptions
// become one. The widest comes first.
func unite(regions []target.Region) []target.Region {
	byPrefix, inner := map[netip.Prefix]target.Region{}, map[netip.Prefix]bool{}
	for _, r := range regions {
		byPrefix[r.Prefix] = r
		for _, p := range r.Except {
			inner[p] = true
		}
	}
	var holes func(target.Region) []netip.Prefix
	holes = func(r target.Region) (out []netip.Prefix) {
		for _, p := range r.Except {
			if filled, ok := byPrefix[p]; ok {
				out = append(out, holes(filled)...)
			} else {
				out = append(out, p)
			}
		}
		return out
	}
	var out []target.Region
	for _, r := range regions {
		if !inner[r.Prefix] {
			r.Except = holes(r)
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b target.Region) int { return a.Prefix.Bits() - b.Prefix.Bits() })
	return out
}

// regionName prints "10.0.0.0/8" or "world (except 10.0.0.0/8)".
func regionName(r target.Region) string {
	if r.Prefix.Bits() == 0 {
		return withExceptions(target.World, r)
	}
	return withExceptions(r.Prefix.String(), r)
}

func withExceptions(name string, r target.Region) string {
	if len(r.Except) > 0 {
		name += " (" + r.Exceptions() + ")"
	}
	return name
}
