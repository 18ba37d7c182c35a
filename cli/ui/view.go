package ui

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// FolderInput is a folder that has been read.
type FolderInput struct {
	Path   string
	Sketch simulate.Sketch
	Unread []string // what was left out or made up

	RemoteReleases []string // see simulate.Summary
}

// FolderView is safe for concurrent use.
type FolderView struct {
	Path string // whose files Stamp looks at
	Read func() (FolderInput, error)

	mu   sync.Mutex
	last *reading // of the last Table that succeeded
}

// reading is the folder at one time.
type reading struct {
	RemedyDirectory
	table simulate.Table
	texts map[string]string // of the files with policies
}

// Table reads the folder again and returns its table, with what was left out, for JSON.
func (v *FolderView) Table() (any, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	stamp := v.Stamp() // first, so that an edit during the reading changes it
	f, err := v.Read()
	if err != nil {
		return nil, err
	}
	texts := readPolicyFiles(f.Sketch)

	world, err := f.Sketch.World()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	cluster, err := simulate.New(world, nil)
	if err != nil {
		return nil, err
	}

	ports := f.Sketch.Ports()
	table, leftOut := tableOf(cluster, ports)

	v.last = &reading{RemedyDirectory{Sketch: f.Sketch, Cluster: cluster}, table, texts}
	return map[string]any{
		"path":      f.Path,
		"stamp":     stamp,
		"summary":   simulate.Summary(cluster, f.RemoteReleases),
		"table":     table,
		"leftOut":   leftOut,
		"portNames": portNames(table, ports),
		"nodes":     nodeNames(table, cluster),
		"unread":    append([]string{}, f.Unread...),
	}, nil
}

// tableOf returns as much of the table as a page can hold, and a sentence about the rest.
// These tables name no Service, so they fail only by their size.
func tableOf(c *simulate.Cluster, ports func(name string) []simulate.Port) (table simulate.Table, leftOut string) {
	const advice = "For all verdicts of one workload, run: weir policy table DIR --pod NAME"

	if tables, err := c.Tables(simulate.Query{MarkUncertain: true, KeepCells: true}, ports); err == nil {
		return tables[0], ""
	}
	table, err := c.AllowedTable(ports)
	if err != nil {
		empty := simulate.Table{Columns: []string{}, Destinations: []string{}, Rows: []simulate.Row{}, Groups: []simulate.Group{}, Notes: []string{}}
		return empty, fmt.Sprintf("Only the summary is shown, because %v. %s", err, advice)
	}
	return table, "Only the allowed connections are shown, because the whole table would be too large. " + advice
}

// Explain explains one connection of the cell "ROW>COLUMN" of the last table. If the families differ, it is a denied one,
// unless ">IPv4" or ">IPv6" follows. The remedy is for the whole cell, and empty if that connection is allowed.
func (v *FolderView) Explain(name string) (*flowv1.ExplainResponse, Remedy, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.last

	from, rest, _ := strings.Cut(name, ">")
	to, family, _ := strings.Cut(rest, ">")
	row := slices.IndexFunc(r.table.Rows, func(r simulate.Row) bool { return r.Name == from })
	column := slices.Index(r.table.Columns, to)
	if row < 0 || column < 0 || r.table.Rows[row].Cell(column) == string(simulate.Nothing) {
		return nil, Remedy{}, errors.New("the table has no such cell any more; choose another one")
	}

	cell := r.table.Cell(row, column)
	examples := r.Cluster.Examples(cell)
	if len(examples) == 0 {
		return nil, Remedy{}, fmt.Errorf("this cell has no example; ask for a connection with: weir policy explain %s %s PORT", from, cell.To.Name)
	}

	shown := chooseExample(examples, family)
	x := r.response(shown)
	if cell.From.Blocks != nil || cell.To.Blocks != nil { // the changes would name the example's address, which is made up
		x.Changes = nil
	}
	if shown.Verdict == types.Allow {
		return x, Remedy{}, nil
	}

	var verdicts []*flowv1.Judgement
	for _, e := range examples {
		verdicts = append(verdicts, wire.Judgements(e)...)
	}
	offered, err := r.ForCell(cell, verdicts)
	return x, offered, err
}

// chooseExample returns that of a family, or else the first denied one, or else the first.
func chooseExample(examples []explain.Explanation, family string) explain.Explanation {
	i := slices.IndexFunc(examples, func(e explain.Explanation) bool { return family != "" && e.From.Addr.Is4() == (family == target.IPv4) })
	if i < 0 {
		i = slices.IndexFunc(examples, func(e explain.Explanation) bool { return e.Verdict != types.Allow })
	}
	return examples[max(i, 0)]
}

// portNames returns for each column a name by which a member declares the port, or "".
func portNames(t simulate.Table, declared func(name string) []simulate.Port) []string {
	byColumn := map[string]string{}
	members := membersOf(t)
	for _, to := range slices.Compact(slices.Clone(t.Destinations)) {
		for _, member := range members(to) {
			for _, p := range declared(member) {
				column := to + ":" + target.Port{Number: p.Port, Proto: p.Proto}.String()
				byColumn[column] = cmp.Or(byColumn[column], p.Name)
			}
		}
	}

	names := make([]string, len(t.Columns))
	for i, column := range t.Columns {
		names[i] = byColumn[column]
	}
	return names
}

// nodeNames returns those rows and destinations that are nodes or API servers.
func nodeNames(t simulate.Table, c *simulate.Cluster) []string {
	names := append([]string{}, t.Destinations...)
	for _, r := range t.Rows {
		names = append(names, r.Name)
	}
	slices.Sort(names)

	members := membersOf(t)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		first, _, _ := strings.Cut(members(name)[0], "[") // one address of it
		ends, isHost := c.Ends(first)
		if !isHost {
			ends, _ = c.Entity(first)
		}
		return len(ends) == 0 || !slices.ContainsFunc([]string{labels.NameHost, labels.NameRemoteNode, labels.NameKubeAPIServer}, ends[0].Labels.HasReserved)
	})
}

// membersOf returns a function that tells the ends behind a name of the table.
func membersOf(t simulate.Table) func(name string) []string {
	groups := map[string][]string{}
	for _, g := range t.Groups {
		groups[g.Name] = g.Members
	}

	return func(name string) []string {
		if members, isGroup := groups[name]; isGroup {
			return members
		}
		return []string{name}
	}
}
