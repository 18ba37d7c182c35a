package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Letters of a cell.
const (
	Allowed = '.' // both ends allow
	Limited = 'R' // both ends allow, but only some HTTP requests or DNS queries
	Ingress = 'I' // the destination denies
	Egress  = 'E' // the source denies
	Both    = 'B' // both deny
	Nothing = '-' // an end and itself, or two ends that are no pods
)

// Letter is the cell for the verdicts of the two ends; an end that is no pod allows.
func Letter(egress, ingress types.Verdict) byte {
	switch {
	case egress == types.Deny && ingress == types.Deny:
		return Both
	case egress == types.Deny:
		return Egress
	case ingress == types.Deny:
		return Ingress
	}
	return Allowed
}

// Table says which sources reach which destinations.
type Table struct {
	Title   string   `json:"title"`
	Columns []string `json:"columns"` // "shop/api:80/TCP", "world:other"
	Rows    []Row    `json:"rows"`
	Groups  []Group  `json:"groups"` // the names that stand for something else
	Notes   []string `json:"notes"`  // sentences for the legend
	// Destinations holds the beginning of each column's name, without the port.
	Destinations []string `json:"destinations"`
	// Family is "IPv4/IPv6", in the order of the letters of a cell, or the one family of a lab's table.
	Family string `json:"family"`

	layout *layout // with Query.KeepCells
}

// Row is a source with one cell per column. A cell is a letter, or "./I" (IPv4/IPv6) if
// the families differ.
type Row struct {
	Name  string   `json:"name"`
	Cells []string `json:"cells"`
	// Uncertain holds the indexes of the cells whose verdict rests on labels that a made-up pod lacks.
	Uncertain []int `json:"uncertain,omitempty"`
	// Allowed takes the place of Cells in an AllowedTable. The keys are the indexes of the columns.
	Allowed map[int]string `json:"allowed,omitempty"`
}

// Group lists the pods, entities or address blocks behind a name in a table.
type Group struct {
	Name    string   `json:"name"`
	Members []string `json:"members"`
	// Except holds the holes of a group that is one block of addresses.
	Except []netip.Prefix `json:"-"`
	// HasBlocks says that the members are blocks of addresses.
	HasBlocks bool `json:"-"`
}

// maxCells is the most cells of a table.
const maxCells = 10_000_000

// TooLargeError refuses a table.
type TooLargeError string

func (e TooLargeError) Error() string { return string(e) }

// Tables judges the connections of a query. The result is one table, or for a Query.Pod
// without Query.To two: from the pod, and to it. declared gives the ports of a pod or host.
// It fails if a table would be too large, or if a Service or an Ingress has no backends.
func (c *Cluster) Tables(q Query, declared func(name string) []Port) ([]Table, error) {
	return tabulator{grouping: newGrouping(q, false, c), declared: declared, families: []family{ipv4, ipv6}, most: maxCells}.tables()
}

// LabTables is like Tables, but limited to the connections that a lab probes: there are no
// groups, no world and only declared ports. Each family has its own tables, with its name
// as the title.
func (c *Cluster) LabTables(q Query, declared func(name string) []Port) (out []Table, err error) {
	g := newGrouping(q, true, c)
	for f := range families {
		tables, err := tabulator{grouping: g, declared: declared, families: []family{f}, plain: true, most: maxCells}.tables()
		if err != nil {
			return nil, err
		}
		for _, t := range tables {
			if t.Title, t.Family = f.String(), f.String(); len(t.Rows) > 0 {
				out = append(out, t)
			}
		}
	}
	return out, nil
}

// tabulator makes a table.
type tabulator struct {
	*grouping
	declared func(name string) []Port
	families []family
	plain    bool
	most     int // cells

	rows    []*group
	columns []column
	notes   []string
}

func (t tabulator) tables() ([]Table, error) {
	first, err := t.table(t.sources(), t.those((*group).isDestination))
	if err != nil || t.Pod == "" || t.To != "" {
		return []Table{first}, err
	}
	second, err := t.table(t.those(func(g *group) bool { return g.source }), t.sources())
	first.Title, second.Title = "from "+t.Pod, "to "+t.Pod
	return []Table{first, second}, err
}

func (t tabulator) table(rows, destinations []*group) (Table, error) {
	t.rows = rows
	if target.HasBackends(t.To) {
		if err := t.routeColumns(); err != nil {
			return Table{}, err
		}
	}
	var world []column
	if i := slices.IndexFunc(destinations, (*group).isWorld); i >= 0 {
		world = t.columnsOf(destinations[i])
	}
	var shown []*group
	for i, to := range destinations {
		if width := len(t.columns) + len(destinations) - i; len(rows)*width > t.most {
			return Table{}, t.tooLarge(width)
		}
		if t.MaxColumns > 0 && len(t.columns) > t.MaxColumns {
			return Table{}, TooLargeError(fmt.Sprintf("the table would have more than %d columns", t.MaxColumns))
		}
		columns := t.columnsOf(to)
		f, isBlock := to.block()
		if len(columns) > 0 && !(isBlock && sameColumns(columns, world, f)) {
			t.columns, shown = append(t.columns, columns...), append(shown, to)
		}
	}
	out := Table{Family: "IPv4/IPv6", Columns: []string{}, Destinations: []string{}, Rows: []Row{}}
	for _, c := range t.columns {
		out.Columns = append(out.Columns, strings.TrimSuffix(c.to+":"+c.port, ":"))
		out.Destinations = append(out.Destinations, c.to)
	}
	firstRow := len(shown) // the sources follow the destinations
	worldRow := slices.IndexFunc(rows, (*group).isWorld)
	for i, from := range rows {
		needed := func(c column) bool { return c.cells[i] != blank }
		if f, isBlock := from.block(); isBlock && worldRow >= 0 {
			needed = func(c column) bool { return c.cells[i][f] != c.cells[worldRow][f] }
		}
		if !slices.ContainsFunc(t.columns, needed) {
			continue
		}
		row := Row{Name: from.name(), Cells: make([]string, len(t.columns))}
		for j := range t.columns {
			row.Cells[j] = t.columns[j].cells[i].String()
		}
		if t.MarkUncertain && t.clusters[0].world.Partial {
			row.Uncertain = t.uncertainColumns(i)
		}
		out.Rows, shown = append(out.Rows, row), append(shown, from)
	}
	if t.clusters[0].hasL7 && slices.ContainsFunc(t.columns, column.limited) {
		t.note(string(Limited) + " means that only some requests are allowed; weir policy explain lists them")
	}
	if t.clusters[0].judgesNodes {
		t.note("the cells of nodes leave out the built-in host rule; weir policy explain shows it")
	}
	if t.KeepCells {
		out.layout = &layout{rows: shown[firstRow:], destinations: shown[:firstRow], columns: t.columns, groups: t.groups, cluster: t.clusters[0].Cluster}
	}
	out.Groups = t.legend(shown)
	out.Notes = append([]string{}, t.notes...)
	return out, nil
}

// tooLarge refuses the table, and names a query that has few rows or columns.
func (t *tabulator) tooLarge(columns int) error {
	example := ""
	if names := t.clusters[0].Names(); t.Pod == "" && len(names) > 0 {
		example = ", such as --pod " + names[0]
	}
	return TooLargeError(fmt.Sprintf("the table would have %d rows and about %d columns, but at most %d cells are allowed; ask for less with --pod or --to%s",
		len(t.rows), columns, t.most, example))
}

// block returns the family of a group of regions other than the world.
func (g *group) block() (f family, ok bool) {
	return family(bit(g.classes[0][ipv4] == nil)), g.regions != nil && !g.isWorld()
}

func (t *tabulator) note(text string) {
	if !slices.Contains(t.notes, text) {
		t.notes = append(t.notes, text)
	}
}

// legend lists the groups whose names need an explanation, and adds notes.
func (t *tabulator) legend(shown []*group) []Group {
	out, seen := []Group{}, map[string]bool{}
	for _, g := range shown {
		name, members := g.name(), g.names
		if seen[name] {
			continue
		}
		seen[name] = true
		if g.isWorld() {
			t.note(target.World + " is every outside address that has no row (as a source) or column (as a destination) of its own")
			continue
		}
		if g.kin == namePrefix {
			t.note(namePrefix + "NAME is an address of NAME after a lookup through the DNS proxy, if no CIDR rule singles it out")
		}
		if g.kin == entityPrefix {
			t.note(entityPrefix + "NAME is an entity that a rule selects and of which the folder has no member")
		}
		regions := unite(g.regions)
		for _, r := range regions {
			members = append(members, regionName(r))
		}
		group := Group{Name: name, Members: members, HasBlocks: len(regions) > 0}
		if len(members) == 1 && len(regions) == 1 && regions[0].Prefix.String() == name {
			group.Except = regions[0].Except
		}
		if !slices.Equal(members, []string{name}) {
			out = append(out, group)
		}
	}
	if slices.ContainsFunc(t.columns, func(c column) bool { return c.port == otherName }) {
		t.note("NAME:" + otherName + " stands for all ports of NAME that have no column")
	}
	for _, pod := range t.clusters[0].HostPods() {
		if ends := t.clusters[0].hostPods[pod]; len(ends) > 0 && seen[ends[0].Name] {
			t.notes = append(t.notes, fmt.Sprintf("%s is %s: it uses the network of its node, so no policy selects it; as a peer it is host or remote-node", pod, ends[0].Name))
		}
	}
	return out
}
