package folderview

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/offline/summary"
	"github.com/weirnet/weir/internal/why/rejudge"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
)

// Input is a folder that has been read.
type Input struct {
	Path   string
	Sketch simulate.Sketch
	Unread []string // what was left out or made up

	RemoteReleases []string // see summary.Of
}

// View is safe for concurrent use.
type View struct {
	Read func() (Input, error)

	mu      sync.Mutex
	cluster *simulate.Cluster // of the last Table that succeeded, like table
	table   simulate.Table
}

// Table reads the folder again and returns its table, with what was left out, for JSON.
func (v *View) Table() (any, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	f, err := v.Read()
	if err != nil {
		return nil, err
	}

	world, err := f.Sketch.World()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	cluster, err := simulate.New(world, nil)
	if err != nil {
		return nil, err
	}

	tables, err := cluster.Tables(simulate.Query{MarkUncertain: true}, f.Sketch.Ports())
	if err != nil {
		return nil, fmt.Errorf("%w (flags of weir policy table)", err)
	}

	v.cluster = cluster
	v.table = tables[0]
	return map[string]any{"path": f.Path, "summary": summary.Of(cluster, f.RemoteReleases), "table": v.table, "unread": append([]string{}, f.Unread...)}, nil
}

// Explain explains the cell "ROW>COLUMN" of the last table.
func (v *View) Explain(cell string) (*flowv1.ExplainResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, a, err := v.example(cell)
	if err != nil {
		return nil, err
	}
	return v.response(a), nil
}

// Try returns the verdict of the connection that Explain has chosen, with the policies of a draft added.
func (v *View) Try(cell, draft string) (string, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, a, err := v.example(cell)
	if err != nil {
		return "", err
	}
	return rejudge.WithDraft(a.Explanation, draft, a.Explanation.To.Names)
}

// example finds a connection that has the verdict of a cell.
func (v *View) example(cell string) (q target.Question, found target.Answer, err error) {
	from, to, _ := strings.Cut(cell, ">")
	row := slices.IndexFunc(v.table.Rows, func(r simulate.Row) bool { return r.Name == from })
	column := slices.Index(v.table.Columns, to)
	if row < 0 || column < 0 {
		return q, found, errors.New("the table has no such cell any more; choose another one")
	}

	sources, destinations := v.members(from), v.members(v.table.Destinations[column])
	q = target.Question{From: sources[0], To: destinations[0]}
	if q.From == q.To {
		q.To = destinations[len(destinations)-1]
	}
	if name, ok := strings.CutPrefix(q.To, "fqdn:"); ok {
		q.To = strings.NewReplacer("**", "any", "*", "any").Replace(name)
		v.cluster.AssumeName(q.To)
	}

	letters := v.table.Rows[row].Cells[column]
	if denied := strings.Trim(letters, "./R"); denied != "" { // of two families, the denied one
		letters = denied
	}

	for _, q.Port = range examplePorts(strings.TrimPrefix(to, v.table.Destinations[column]+":")) {
		result, err := testfile.Ask(v.cluster, q)
		if err != nil {
			return q, found, err
		}
		for _, a := range result.Answers {
			if a.Judged() && strings.IndexByte(strings.ReplaceAll(letters, "R", "."), letter(a.Explanation)) >= 0 {
				return q, a, nil
			}
		}
	}
	return q, found, fmt.Errorf("this cell stands for many connections; ask for one with: weir policy explain %s %s PORT", q.From, q.To)
}

// members returns the ends behind a name of the table.
func (v *View) members(name string) (out []string) {
	i := slices.IndexFunc(v.table.Groups, func(g simulate.Group) bool { return g.Name == name })
	if i < 0 {
		return []string{name}
	}
	for _, m := range v.table.Groups[i].Members {
		m, _, _ = strings.Cut(m, " (except")
		out = append(out, m)
	}
	return out
}

// examplePorts returns ports that may belong to a column, the more usual ones first.
func examplePorts(column string) []string {
	column, _, _ = strings.Cut(column, ",")
	numbers, proto, single := strings.Cut(column, "/")
	first, last, _ := strings.Cut(numbers, "-")
	switch {
	case strings.Contains(column, "ICMP"):
		return []string{"ICMP"}
	case !single: // "all" or "other"
		return []string{"443", "8443", "65535", "65535/UDP", "65535/SCTP"}
	case first == "*":
		first = "443"
	case first == "0":
		first = last
	}
	return []string{first + "/" + proto}
}

func letter(e explain.Explanation) byte {
	verdict := func(j *explain.Judgement) types.Verdict {
		if j == nil {
			return types.Allow
		}
		return j.Verdict
	}
	return simulate.Letter(verdict(e.Egress), verdict(e.Ingress))
}
