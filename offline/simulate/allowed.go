package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxAllowedCells is the most cells of an AllowedTable.
const maxAllowedCells = 500_000

// AllowedTable is for a cluster whose whole table is too large. Its rows have only the cells that allow something,
// in Row.Allowed. The work follows their number, because a pod that denies by default is only asked about its peers.
// The table answers Cell. It fails with a TooLargeError if too much is allowed.
func (c *Cluster) AllowedTable(declared func(name string) []Port) (Table, error) {
	return c.allowedTable(declared, maxAllowedCells)
}

func (c *Cluster) allowedTable(declared func(name string) []Port, most int) (Table, error) {
	t := tabulator{grouping: newGrouping(Query{}, false, c), declared: declared, families: []family{ipv4, ipv6}}
	sources, destinations := t.sources(), t.those((*group).isDestination)
	index := newSourceIndex(sources)

	out := Table{Family: "IPv4/IPv6", Columns: []string{}, Destinations: []string{}, Rows: make([]Row, len(sources))}
	out.layout = &layout{rows: sources, destinations: destinations, groups: t.groups, cluster: c}
	rows := map[*group]*Row{}
	for i, from := range sources {
		out.Rows[i] = Row{Name: from.name(), Cells: []string{}, Allowed: map[int]string{}}
		rows[from] = &out.Rows[i]
	}

	cells := 0
	for _, to := range destinations {
		t.rows = index.narrow(sources, to)
		for _, col := range t.columnsOf(to) {
			number := len(out.Columns)
			for i, from := range t.rows {
				if !col.cells[i].allows() {
					continue
				}
				cells++
				rows[from].Allowed[number] = col.cells[i].String()
				if c.world.Partial && t.isUncertainCell(t.example(from), i, col) {
					rows[from].Uncertain = append(rows[from].Uncertain, number)
				}
			}

			col.cells = nil
			t.columns = append(t.columns, col)
			out.Columns = append(out.Columns, strings.TrimSuffix(col.to+":"+col.port, ":"))
			out.Destinations = append(out.Destinations, col.to)
		}
		if cells > most {
			return Table{}, TooLargeError(fmt.Sprintf("the policies allow more than %d combinations of a client, a server and a port", most))
		}
	}

	out.layout.columns = t.columns
	out.Groups = t.legend(slices.Concat(destinations, sources))
	out.Notes = append([]string{}, t.notes...)
	return out, nil
}

func (c cell) allows() bool { return slices.Contains(c[:], Allowed) || slices.Contains(c[:], Limited) }

// Cell returns the letters in a column. They are Nothing for what an AllowedTable leaves out.
func (r Row) Cell(column int) string {
	if column < len(r.Cells) {
		return r.Cells[column]
	}
	return cmp.Or(r.Allowed[column], string(Nothing))
}
