package simulate

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/target"
)

// cell holds a letter per family.
type cell [families]byte

var blank = cell{Nothing, Nothing}

func (c cell) String() string {
	switch {
	case c[ipv4] == Nothing:
		return string(c[ipv6:])
	case c[ipv6] == Nothing || c[ipv4] == c[ipv6]:
		return string(c[:ipv6])
	}
	return string([]byte{c[ipv4], '/', c[ipv6]})
}

// column is a port of a destination, with a cell for each row.
type column struct {
	to, port string
	cells    []cell
	group    *group // nil for a Service or an Ingress
	keys     [families]portKey
	end      portKey // of a range; otherwise 0
}

func (c column) limited() bool {
	return slices.ContainsFunc(c.cells, func(c cell) bool { return c[ipv4] == Limited || c[ipv6] == Limited })
}

// connections replaces Limited by Allowed: a lab probes only whether a connection opens.
func (c column) connections() {
	for i := range c.cells {
		for f, letter := range c.cells[i] {
			if letter == Limited {
				c.cells[i][f] = Allowed
			}
		}
	}
}

// otherName is the port of the column for all ports that have none of their own.
const otherName = "other"

// sameColumns reports whether two destinations have the same ports and letters in a family.
func sameColumns(a, b []column, f family) bool {
	return slices.EqualFunc(a, b, func(a, b column) bool {
		return a.port == b.port && slices.EqualFunc(a.cells, b.cells, func(a, b cell) bool { return a[f] == b[f] })
	})
}

// links returns the links from each row to a destination.
func (t *tabulator) links(to [families]*class, names []string) [][families]link {
	out := make([][families]link, len(t.rows))
	for i, from := range t.rows {
		for _, f := range t.families {
			if !from.isOnly(names) {
				out[i][f] = linkOf(from.classes[0][f], to[f])
			}
		}
	}
	return out
}

func newColumn(links [][families]link, port string, keys [families]portKey) column {
	c := column{port: port, keys: keys, cells: slices.Repeat([]cell{blank}, len(links))}
	for i := range links {
		for f := range families {
			if f.has(keys[f]) {
				c.cells[i][f] = links[i][f].letter(keys[f])
			}
		}
	}
	return c
}

func portColumn(links [][families]link, p target.Port) column {
	return newColumn(links, p.String(), [families]portKey{ipv4.key(p), ipv6.key(p)})
}

// columnsOf returns the columns of a destination: the ports of the query, if it has any.
// Otherwise they are the declared ports and those that rules single out for the outside. A
// destination that declares none gets all ports that rules single out, and the rest.
func (t *tabulator) columnsOf(to *group) (out []column) {
	classes := to.classes[0]
	for f, wanted := range to.destination {
		if !wanted {
			classes[f] = nil
		}
	}
	links, have := t.links(classes, to.names), map[string]bool{}
	add := func(c column) {
		if t.plain {
			c.connections()
		}
		if c.to, c.group = to.name(), to; !have[c.port] && slices.ContainsFunc(c.cells, func(c cell) bool { return c != blank }) {
			have[c.port], out = true, append(out, c)
		}
	}
	ports := t.portsOf(to)
	for _, p := range ports {
		add(portColumn(links, p))
	}
	if t.Ports != nil || t.plain {
		return out
	}
	for _, r := range singledOut(links, func(row int) bool { return ports == nil || t.rows[row].outside }) {
		c := newColumn(links, r.String(), [families]portKey{r.first, r.first})
		c.end = r.end
		add(c)
	}
	if ports == nil {
		name := "all"
		if len(out) > 0 {
			name = otherName
		}
		add(newColumn(links, name, [families]portKey{otherPorts, otherPorts}))
	}
	return out
}

// portsOf returns the ports of the query, or else those that a member declares.
func (t *tabulator) portsOf(to *group) (out []target.Port) {
	if t.Ports != nil {
		return t.Ports
	}
	for _, name := range to.names {
		for _, d := range t.declared(name) {
			if p := (target.Port{Number: d.Port, Proto: d.Proto}); !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out
}

// singledOut returns the ranges on which a row that counts has another verdict than on
// the ports that no rule names. Within each range, every row has one letter.
func singledOut(links [][families]link, counts func(row int) bool) (out []portRange) {
	var cuts []portKey
	var special PortSet // not sorted
	seen := map[[4]int]bool{}
	for row := range links {
		for f := range families {
			l := links[row][f]
			if !l.judged() {
				continue
			}
			key := [4]int{l.egress.shape, l.ingress.shape, int(f), bit(counts(row))}
			if seen[key] {
				continue
			}
			seen[key], cuts = true, append(cuts, l.cuts()...)
			for r := range cutAt(l.cuts()) {
				if counts(row) && l.access(f, r.first) != l.access(f, otherPorts) {
					special.ranges = append(special.ranges, r)
				}
			}
		}
	}
	for r := range cutAt(cuts) {
		if special.overlaps(r) {
			out = append(out, r)
		}
	}
	return out
}
