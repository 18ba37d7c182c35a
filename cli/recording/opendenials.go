package recording

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
)

// OpenDenial is a connection that was denied, and still lacks a rule.
type OpenDenial struct {
	From    string    `json:"from"`
	To      string    `json:"to"`
	Port    string    `json:"port"`
	Request string    `json:"request,omitempty"`
	At      []string  `json:"at"` // the directions that deny it
	Last    time.Time `json:"last"`
	Command string    `json:"command,omitempty"` // writes its rules
	Engine  string    `json:"engine,omitempty"`  // the other plugin that blocks it
	// BySwitch says that its last attempt has passed, but only by the emergency switch.
	BySwitch bool `json:"bySwitch,omitempty"`
	// Forwarded says that a node has hidden its client, which counts as world although it may be a pod or a node.
	Forwarded bool `json:"forwarded,omitempty"`
	// Unreviewed says that no agent has judged it again, so it may be allowed by now.
	Unreviewed bool `json:"unreviewed,omitempty"`

	newest *history.Row
	source string // the flags by which a command reads the same history
}

// Group is equal for the denials that one command can allow.
func (d OpenDenial) Group() string { return d.newest.AllowCommand(d.source) }

// CommandFor returns the command that allows some denials of one Group, and no other; empty: there is none.
func CommandFor(group []OpenDenial) string {
	var calls []string
	for _, d := range group {
		calls = append(calls, d.newest.CallName())
	}
	return group[0].newest.AllowCommand(group[0].source, calls...)
}

// OpenDenials are those of some agents since a time.
type OpenDenials struct {
	Denials  []OpenDenial    `json:"denials"`
	Older    int             `json:"older"`      // connections that still lack a rule, but were last tried earlier
	ByRule   int             `json:"byDenyRule"` // connections that a deny rule has stopped in this time
	Gone     int             `json:"gone"`       // connections of this time whose namespace or node is gone, or that a later run has replaced
	Unknown  int             `json:"unknown"`    // connections of this time whose client the denying node did not know
	Audited  []string        `json:"audited"`    // the namespaces with pods whose denials are let through
	Coverage history.Summary `json:"coverage"`

	Unasked  error    `json:"-"` // names a node whose denials are missing
	Engine   string   `json:"-"` // another plugin that enforces NetworkPolicies
	Warnings []string `json:"-"`
}

// OpenDenials looks back for history.DenialLifetime, unless the query has a time.
func (a Agents) OpenDenials(ctx context.Context, q Query) (OpenDenials, error) {
	// Weir has let a call pass that a second engine blocks, so those are found among all rows.
	engine := a.readEngine(ctx)
	asked := Query{Namespace: q.Namespace, review: true, onlyDenied: engine.Name == ""}
	record, err := a.History(ctx, asked)

	// A lost node's calls may have succeeded on other nodes since, and an end that is not heard may deny what the other one allows.
	if err == nil && asked.onlyDenied && (hasLostNodeLately(record) || record.MayLackAnEnd()) {
		asked.onlyDenied = false
		record, err = a.History(ctx, asked)
	}
	if err != nil {
		return OpenDenials{}, err
	}

	record, blocked, err := engine.correctAndReview(record)
	if err != nil {
		return OpenDenials{}, err
	}

	open := openDenialsOf(record, q, a.flag())
	for i, d := range open.Denials {
		if blocked.Has(d.newest) {
			open.Denials[i].Engine = engine.Name
		}
	}
	open.Engine = engine.Name
	open.Warnings = engine.warningsAbout(record, q.Namespace)
	return open, nil
}

func hasLostNodeLately(record *history.Record) bool {
	isRecent := func(i history.Interval) bool { return record.Until.Sub(i.To) <= history.DenialLifetime }
	return slices.ContainsFunc(record.Nodes, func(n history.Coverage) bool {
		return (n.Gone || n.FromCopy) && slices.ContainsFunc(n.Watched, isRecent)
	})
}

func openDenialsOf(record *history.Record, q Query, source string) OpenDenials {
	since := record.Until.Add(-history.DenialLifetime)
	if !q.Since.IsZero() {
		since = q.Since
		source += " --since " + since.UTC().Format(time.RFC3339)
	}

	open := map[string][]*history.Row{}
	older := map[string]bool{}
	byRule := map[string]bool{}
	gone := map[string]bool{}
	unknown := map[string]bool{}
	for _, r := range history.WithPodsRecognised(record.Rows()) {
		switch isRecent := !r.Last.Before(since); {
		case r.StillDenied() && isRecent:
			open[r.Connection()] = append(open[r.Connection()], r)
		case r.StillDenied():
			older[r.Connection()] = true
		case r.Review == history.ReviewDenyRule && isRecent:
			byRule[r.Connection()] = true
		case r.Review == history.ReviewGone && isRecent:
			gone[r.Connection()] = true
		case r.Outcome == history.Denied && r.From.IsUnknownPod() && isRecent:
			unknown[r.Connection()] = true
		}
	}

	denials := []OpenDenial{}
	for _, name := range slices.Sorted(maps.Keys(open)) {
		denials = append(denials, openDenialOf(open[name], source))
		delete(older, name)
	}

	limitCoverage(record, since, !q.Since.IsZero())
	return OpenDenials{
		Denials:  denials,
		Older:    len(older),
		ByRule:   len(byRule),
		Gone:     len(gone),
		Unknown:  len(unknown),
		Audited:  auditedNamespaces(record, q),
		Coverage: record.Summary(q.Namespace),
		Unasked:  missingNode(record),
	}
}

// openDenialOf sums up the rows of one connection.
func openDenialOf(rows []*history.Row, source string) OpenDenial {
	newest := slices.MaxFunc(rows, func(a, b *history.Row) int { return a.Last.Compare(b.Last) })
	d := OpenDenial{
		Port:       newest.Ports(),
		Request:    newest.RequestText(),
		Last:       newest.Last,
		Command:    newest.AllowCommand(source, newest.CallName()),
		source:     source,
		Unreviewed: !slices.ContainsFunc(rows, func(r *history.Row) bool { return r.Review != "" }),
		BySwitch:   newest.BySwitch(),
		Forwarded:  newest.From.Forwarded,
		newest:     newest,
	}
	d.From, d.To = newest.Names()

	for _, direction := range []types.Direction{types.Egress, types.Ingress} {
		if slices.ContainsFunc(rows, func(r *history.Row) bool { return r.Ingress == (direction == types.Ingress) }) {
			d.At = append(d.At, direction.String())
		}
	}
	return d
}

func auditedNamespaces(record *history.Record, q Query) []string {
	audited := []string{}
	for _, n := range record.Nodes {
		for namespace, mode := range n.Modes {
			if mode != "enforce" && !n.Gone && q.covers(namespace) {
				audited = append(audited, namespace)
			}
		}
	}
	slices.Sort(audited)
	return slices.Compact(audited)
}
