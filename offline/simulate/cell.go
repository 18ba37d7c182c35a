package simulate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// layout is what the names of a table stand for.
type layout struct {
	cluster            *Cluster
	groups             []*group // also those that the table leaves to the world
	rows, destinations []*group
	columns            []column
}

// Cell is the connections from the ends of a row to the ends and ports of a column.
type Cell struct {
	From, To Party

	keys  [families]portKey // one of its ports
	ports PortSet
}

// Party is the ends of a row or a column. It has either Members or Blocks.
type Party struct {
	Name    string
	Members []string        // pods, hosts, entities or DNS names, as the table writes them
	Blocks  []target.Region // without the blocks and hosts that have a row or a column of their own

	regions []target.Region // of Blocks, without those that the table has only left to the world
}

// Cell returns a cell of a table that was made with Query.KeepCells, and whose destination is no Service or Ingress.
func (t Table) Cell(row, column int) Cell {
	l := t.layout
	c := l.columns[column]
	return Cell{
		From:  l.party(l.rows[row], l.rows),
		To:    l.party(c.group, l.destinations),
		keys:  c.keys,
		ports: l.portsOf(c),
	}
}

// party describes one of the groups that a side of the table shows.
func (l *layout) party(g *group, shown []*group) Party {
	p := Party{Name: g.name(), Members: g.names}
	regions := slices.Clone(g.regions)
	if g.isWorld() {
		for _, other := range l.groups {
			if !slices.Contains(shown, other) {
				regions = append(regions, other.regions...)
			}
		}
	}

	p.Blocks = l.cluster.withoutHosts(unite(regions))
	p.regions = l.cluster.withoutHosts(g.regions)
	return p
}

// withoutHosts adds the addresses of outside hosts to the exceptions of the regions around them.
func (c *Cluster) withoutHosts(regions []target.Region) []target.Region {
	addrs := slices.SortedFunc(maps.Keys(c.ends), netip.Addr.Compare)
	addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !c.ends[a].Labels.HasWorld() })

	regions = slices.Clone(regions)
	for i, r := range regions {
		except := slices.Clone(r.Except)
		for _, a := range addrs {
			if r.Holds(a) && !r.Prefix.IsSingleIP() {
				except = append(except, netip.PrefixFrom(a, a.BitLen()))
			}
		}
		slices.SortFunc(except, netip.Prefix.Compare)
		regions[i].Except = except
	}
	return regions
}

// portsOf returns the ports of a column. Those of "other" are all that no column of its destination has.
func (l *layout) portsOf(c column) (ports PortSet) {
	if c.keys[ipv4] != otherPorts {
		ports.add(portRange{c.keys[ipv4], max(c.end, c.keys[ipv4]+1)})
		if c.keys[ipv6] != c.keys[ipv4] {
			ports.add(portRange{c.keys[ipv6], c.keys[ipv6] + 1})
		}
		return ports
	}

	next := otherPorts
	for _, sibling := range l.columns {
		if sibling.group == c.group && sibling.end != 0 {
			ports.add(portRange{next, sibling.keys[ipv4]})
			next = sibling.end
		}
	}
	ports.add(portRange{next, endOfPorts})
	return ports
}

// Ports returns the ports of the cell as a rule names them; nil if only a rule for all ports covers them.
func (cell Cell) Ports() (ports []types.Port) {
	for _, r := range cell.ports.ranges {
		for first := r.first; first < r.end; {
			proto := first.proto()
			end := min(r.end, keyOf(proto, 0)+perProto)
			switch {
			case proto.IsICMP() && uint16(end-1) <= 255:
				for k := first; k < end; k++ {
					ports = append(ports, types.Port{Proto: proto, Port: uint16(k), ICMPType: true})
				}
			case !proto.HasPorts():
				return nil
			case end-first == perProto, portRange{first, end}.isPortZero():
				ports = append(ports, types.Port{Proto: proto})
			default:
				ports = append(ports, types.Port{Proto: proto, Port: max(1, uint16(first)), End: uint16(end - 1)})
			}
			first = end
		}
	}
	return ports
}

// isPortZero reports whether a range has only that port, which no rule can name but by all ports of its protocol.
func (r portRange) isPortZero() bool {
	return r.first.proto().HasPorts() && uint16(r.first) == 0 && r.end == r.first+1
}

// EndsOf returns an end for each address of a party's members, and one for each part of its blocks that policies tell apart.
func (c *Cluster) EndsOf(p Party) (ends []End) {
	for _, name := range p.Members {
		ends = append(ends, c.endsNamed(name)...)
	}

	for _, block := range p.regions {
		cuts := slices.AppendSeq(slices.Clone(block.Except), maps.Keys(c.Prefixes))
		for _, r := range splitRegions([]netip.Prefix{block.Prefix}, cuts, c) {
			if block.Holds(r.Addr) {
				ends = append(ends, c.locate(r.Addr, End{Name: r.Addr.String()}))
			}
		}
	}
	return ends
}

// endsNamed takes a member of a group. The ends of a DNS name have an example of it as their name.
func (c *Cluster) endsNamed(name string) (ends []End) {
	if pattern, isName := NameOf(name); isName {
		for _, a := range OrdinaryAddrs(c) {
			ends = append(ends, c.locate(a, End{Name: pattern.Example()}))
		}
		return ends
	}
	if members, isEntity := c.Entity(name); isEntity {
		return members
	}

	// A further address has a name of its own only if policies treat it differently from the first of its family.
	owner, address, _ := strings.Cut(strings.TrimSuffix(name, "]"), "[")
	for _, e := range c.byName[owner] {
		first := c.byName[owner][slices.IndexFunc(c.byName[owner], func(o End) bool { return o.family() == e.family() })]
		isLikeFirst := e.Identity == first.Identity && e.Prefix == first.Prefix
		if e.Addr.String() == address || (address == "" && isLikeFirst) {
			ends = append(ends, e)
		}
	}
	return ends
}

// NameOf returns the DNS name or pattern for which a member of a party stands.
func NameOf(member string) (types.NameMatch, bool) {
	name, isName := strings.CutPrefix(member, namePrefix)
	return types.NameMatch(name), isName
}

// Examples explains one connection of a cell for each address family that both its ends have, IPv4 first.
func (c *Cluster) Examples(cell Cell) (examples []explain.Explanation) {
	sources, destinations := c.EndsOf(cell.From), c.EndsOf(cell.To)
	for f := range families {
		from, to, found := pairOf(sources, destinations, f)
		if !found || !f.has(cell.keys[f]) {
			continue
		}

		q := c.Question(from, to)
		if names := c.NamesOf(to, to.Name); names != nil {
			q.To.Names = names
			q.To.Identity = c.WithNames(to, names...).Identity
		}
		k := cell.examplePort(f)
		q.Proto, q.Port = k.proto(), uint16(k)
		examples = append(examples, explain.Explain(c.Index, q))
	}
	return examples
}

// pairOf returns two ends of a family that may call each other.
func pairOf(sources, destinations []End, f family) (from, to End, found bool) {
	for _, from := range sources {
		for _, to := range destinations {
			if from.family() == f && to.family() == f && (from.Name != to.Name || from.Replicas) {
				return from, to, true
			}
		}
	}
	return from, to, false
}

// examplePort prefers a port that people know.
func (cell Cell) examplePort(f family) portKey {
	for _, proto := range []wtypes.Proto{wtypes.ProtoTCP, wtypes.ProtoUDP, wtypes.ProtoSCTP} {
		for _, number := range []uint16{443, 8443, 1, 65535} {
			if k := keyOf(proto, number); cell.ports.overlaps(portRange{k, k + 1}) {
				return k
			}
		}
	}
	return cell.keys[f]
}

// Allows reports whether all connections of a cell of another cluster's table open in this one. Of a column for all
// or other ports, it judges those that no rule names.
func (c *Cluster) Allows(cell Cell) bool {
	sorter := newClassifiers(c)[0]
	classesOf := func(p Party) map[*class]bool {
		classes := map[*class]bool{}
		for _, e := range c.EndsOf(p) {
			classes[sorter.namedClass(e, e.Name)] = true
		}
		return classes
	}

	destinations := classesOf(cell.To)
	for from := range classesOf(cell.From) {
		for to := range destinations {
			if from.family() == to.family() && !cell.opens(linkOf(from, to), from.family()) {
				return false
			}
		}
	}
	return true
}

// opens reports whether a link allows the ports of the cell.
func (cell Cell) opens(l link, f family) bool {
	if !l.judged() {
		return true
	}
	if cell.keys[f] == otherPorts {
		return l.access(f, otherPorts) != none
	}

	for r := range cutAt(l.cuts()) {
		for _, own := range cell.ports.ranges {
			both := portRange{max(r.first, own.first), min(r.end, own.end)}
			counts := both.first < both.end && f.has(both.first) && (both == own || !both.isPortZero())
			if counts && l.access(f, both.first) == none {
				return false
			}
		}
	}
	return true
}

// Beyond returns the parts of some changes that lie outside the cell. It leaves out Services and Ingresses, which follow
// from their backends. Blocks count as the cell's own, because a policy can name any set of addresses exactly.
func (cell Cell) Beyond(changes []Change) (others []Change) {
	for _, c := range changes {
		ownSources, sources := cell.From.divide(c.From)
		ownDestinations, destinations := cell.To.divide(slices.DeleteFunc(slices.Clone(c.To), target.HasBackends))

		add := func(from, to []string, ports PortSet) {
			if len(from) > 0 && len(to) > 0 && len(ports.ranges) > 0 {
				part := c
				part.From, part.To = from, to
				part.Ports = ports
				others = append(others, part)
			}
		}
		add(sources, slices.Concat(ownDestinations, destinations), c.Ports)
		add(ownSources, destinations, c.Ports)
		add(ownSources, ownDestinations, c.Ports.without(cell.ports))
	}
	return others
}

// divide returns those names of a change that belong to the party, and the others.
func (p Party) divide(names []string) (own, others []string) {
	for _, name := range names {
		block, _, _ := strings.Cut(name, " ")
		_, err := netip.ParsePrefix(block)
		if err == nil || block == target.World || slices.Contains(p.Members, name) {
			own = append(own, name)
		} else {
			others = append(others, name)
		}
	}
	return own, others
}

func (s PortSet) without(other PortSet) (rest PortSet) {
	var cuts []portKey
	for _, r := range slices.Concat(s.ranges, other.ranges) {
		cuts = append(cuts, r.first, r.end)
	}

	for r := range cutAt(cuts) {
		if s.overlaps(r) && !other.overlaps(r) {
			rest.add(r)
		}
	}
	return rest
}
