package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

const (
	// changePrefix begins the name of a connection that the files would change, like rowPrefix.
	changePrefix = "unapplied:"
	readTimeout  = 2 * time.Minute // for the files and the cluster
)

// unappliedFiles are policies that are judged as if they were applied.
type unappliedFiles interface {
	Path() string
	// Read reads the files and the policies in force. The function that it returns judges a record by them.
	Read(context.Context) (func(*history.Record) (staged.Result, error), error)
}

// unappliedCache keeps the files until the page is loaded again, and their effects until there is a newer record.
type unappliedCache struct {
	files   unappliedFiles
	current atomic.Bool // false: the files are to be read

	mu      sync.Mutex // held while the files are read or judged
	judge   func(*history.Record) (staged.Result, error)
	readAt  time.Time
	readErr error
	last    *effects
}

// effects is what the files would do to one record. Nobody changes it.
type effects struct {
	of      *snapshot
	readAt  time.Time
	result  staged.Result
	changes map[string]*change // by name
	totals  map[string]int     // by effect
	expires time.Time
}

// change is a connection that would be cut or reset, or has no verdict.
type change struct {
	row     history.Row
	effect  string // the worst of its ends
	reasons []string
}

// harms has the effects of staged, the worst last.
var harms = []string{staged.Reset, staged.Unjudged, staged.Cut}

func worse(a, b string) bool { return slices.Index(harms, a) > slices.Index(harms, b) }

func (c *unappliedCache) get(ctx context.Context, records *historyCache, span string) (*effects, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.current.Swap(true) {
		c.read(ctx)
	}
	if c.readErr != nil {
		return nil, c.readErr
	}
	if c.last != nil && c.last.of.span == span && time.Now().Before(c.last.expires) {
		return c.last, nil
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s, err := records.get(ctx, span)
	if err != nil {
		return nil, fmt.Errorf("the history cannot be read: %w", err)
	}

	begun := time.Now()
	result, err := c.judge(s.Record)
	if err != nil {
		return nil, err
	}
	c.last = &effects{
		of:      s,
		readAt:  c.readAt,
		result:  result,
		changes: changesOf(result, span),
		expires: time.Now().Add(max(minAge, 10*time.Since(begun))),
	}
	c.last.totals = c.last.countChanges()
	return c.last, nil
}

// countChanges ignores the viewer's filter, so that it cannot make the files look harmless.
func (x *effects) countChanges() map[string]int {
	totals := map[string]int{}
	for _, name := range x.worstChanges(func(*flow.Flow) bool { return true }) {
		totals[x.changes[name].effect]++
	}
	return totals
}

// read goes on if the viewer leaves, because the next question gets its result.
func (c *unappliedCache) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
	defer cancel()

	c.last = nil
	c.readAt = time.Now()
	c.judge, c.readErr = c.files.Read(ctx)
}

func changesOf(result staged.Result, span string) map[string]*change {
	changes := map[string]*change{}
	for _, a := range result.Affected {
		name := fmt.Sprintf("%s%s:%x", changePrefix, span, hashOf(&a.Connection.Row))
		c := changes[name]
		if c == nil {
			c = &change{}
			changes[name] = c
		}

		if worse(a.Effect, c.effect) {
			c.effect = a.Effect
			c.row = rowAt(a.Connection, a.Ingress)
		}
		if reason := a.Effect + ": " + a.Rule; !slices.Contains(c.reasons, reason) {
			c.reasons = append(c.reasons, reason)
		}
	}
	return changes
}

// rowAt returns a connection as the end has recorded it whose policy would disrupt it.
func rowAt(c *traffic.Connection, ingress bool) history.Row {
	row := c.Row
	row.Ingress = ingress || c.From.Namespace() == ""
	row.Example.Rule = "" // it may be that of the other end

	outcome := c.Outcomes[policytypes.Egress]
	if row.Ingress {
		outcome = c.Outcomes[policytypes.Ingress]
	}
	row.Outcome = cmp.Or(outcome, history.Allowed)
	return row
}

// unappliedEffects answers with the Unapplied of page/unapplied.js, or with null if the page has no such files.
func (p *Page) unappliedEffects(w http.ResponseWriter, r *http.Request) {
	text := []byte("null")
	var err error
	if p.Unapplied != nil {
		text, err = p.unappliedOf(r.Context(), r.FormValue("q"), r.FormValue("since"))
	}
	reply(w, "application/json", text, err)
}

func (p *Page) unappliedOf(ctx context.Context, filter, span string) ([]byte, error) {
	filters, err := p.Filters(filter)
	if err != nil {
		return nil, err
	}
	wanted := func(*flow.Flow) bool { return true }
	if unknownField(filters) == "" {
		if wanted, err = wire.Compile(filters, false); err != nil {
			return nil, err
		}
	}

	fields := map[string]any{"path": p.Unapplied.Path()}
	m := &flowv1.GetMapResponse{}
	x, err := p.unapplied.get(ctx, p.history, span)
	if err != nil {
		fields["problem"] = err.Error()
		return withFields(m, fields)
	}

	edges := wire.Map{}
	effectOf := map[string]string{}
	for _, name := range x.worstChanges(wanted) {
		c := x.changes[name]
		e := x.of.edgeOf(&c.row)
		e.Flow = name
		e.Allowed, e.Audited = 1, 0
		if c.effect == staged.Cut {
			e.Denied = 1 // Fill leaves these out last
		}
		edges.Add(e)
		effectOf[name] = c.effect
	}
	edges.Fill(m)

	maps.Copy(fields, map[string]any{
		"readAt":   x.readAt,
		"judged":   x.result.Judged,
		"totals":   x.totals,
		"effects":  effectOf,
		"warnings": x.result.Warnings,
	})
	return withFields(m, fields)
}

// worstChanges returns for each edge the name of its worst wanted change.
func (x *effects) worstChanges(wanted func(*flow.Flow) bool) map[edgeKey]string {
	worst := map[edgeKey]string{}
	for _, name := range slices.Sorted(maps.Keys(x.changes)) {
		c := x.changes[name]
		if !wanted(x.of.flowOf(&c.row)) {
			continue
		}

		key := keyOf(x.of.edgeOf(&c.row))
		if other, listed := worst[key]; !listed || worse(c.effect, x.changes[other].effect) {
			worst[key] = name
		}
	}
	return worst
}

// changeNamed returns a change with the record in which it was found.
func (p *Page) changeNamed(ctx context.Context, name string) (*change, *snapshot, error) {
	if p.Unapplied == nil {
		return nil, nil, errors.New("this page judges no files; start weir ui with --live and -f")
	}

	span, _, _ := strings.Cut(strings.TrimPrefix(name, changePrefix), ":")
	x, err := p.unapplied.get(ctx, p.history, span)
	if err != nil {
		return nil, nil, err
	}
	if x.changes[name] == nil {
		return nil, nil, errors.New("the files no longer change this connection, or it is older than the chosen time by now")
	}
	return x.changes[name], x.of, nil
}
