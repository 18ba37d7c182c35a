package ui

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

// state is what the packets of a connection get, by both of its ends. The names are the outcomes of page/graph.js.
type state string

const (
	stateDenied  state = "denied" // weir flows denied lists it
	stateUnknown state = "unknown"
	stateAudit   state = "audit"
	stateAllowed state = "allowed"
	stateClosed  state = "closed" // denied, but it needs no action
)

// states has the worst first.
var states = []state{stateDenied, stateUnknown, stateAudit, stateAllowed, stateClosed}

// The notes of the states closed and unknown.
const (
	noteGone       = "was denied; a workload is gone"
	noteUnknownPod = "was denied; no known pod or node"
	noteDenyRule   = "by a deny rule"
	noteOld        = "denied over an hour ago"
	notePeer       = "the other cluster decides"
	noteNoClient   = "the client's node is not heard"
	noteNoServer   = "the server's node is not heard"
)

// connection has the rows of both ends for one address, family and request.
type connection struct {
	names []string       // of the rows
	rows  []*history.Row // the newest first

	state state
	note  string
	name  string       // of the row that shows the state
	shown *history.Row // that row; it is allowed if its denial or audit has ended

	plain    *connection   // of a request: the connection that carries it
	requests []*connection // of a plain connection
}

func (c *connection) isStopped() bool { return c.state == stateDenied || c.state == stateClosed }

// connect groups the rows into connections, and gives each its state.
func (s *snapshot) connect() {
	names := slices.SortedFunc(maps.Keys(s.rows), func(a, b string) int {
		return cmp.Or(s.rows[b].Last.Compare(s.rows[a].Last), cmp.Compare(a, b))
	})

	texts := endTexts{}
	byQuestion := map[question]*connection{}
	for _, name := range names {
		q := texts.questionOf(s.rows[name])
		q.Ingress = false
		if byQuestion[q] == nil {
			byQuestion[q] = &connection{}
			s.connections = append(s.connections, byQuestion[q])
		}

		c := byQuestion[q]
		c.names = append(c.names, name)
		c.rows = append(c.rows, s.rows[name])
	}

	for q, c := range byQuestion {
		s.judge(c)

		q.Request = history.Request{}
		if plain := byQuestion[q]; plain != nil && plain != c {
			c.plain = plain
			plain.requests = append(plain.requests, c)
		}
	}
	s.dropHalves()

	s.byRow = map[string]*connection{}
	for _, c := range s.connections {
		for _, name := range c.names {
			s.byRow[name] = c
		}
	}
}

// judge sets the state of a connection. One end's denial outweighs all that the other end has let pass.
func (s *snapshot) judge(c *connection) {
	show := func(i int, state state, note string) {
		c.state, c.note = state, note
		c.name, c.shown = c.names[i], c.rows[i]
	}
	if i := slices.IndexFunc(c.rows, s.isOpen); i >= 0 {
		show(i, stateDenied, "")
		return
	}
	if i := slices.IndexFunc(c.rows, c.stillStops); i >= 0 {
		show(i, stateClosed, closedNote(c.rows[i]))
		return
	}

	isUnheard := func(r *history.Row) bool { return r.Review == history.ReviewUnheard }
	isAudited := func(name string) bool {
		return s.rows[name].Outcome == history.Audited && s.allowedNow[name] == stillAudited
	}
	unheard := slices.IndexFunc(c.rows, isUnheard)
	audited := slices.IndexFunc(c.names, isAudited)

	switch {
	case unheard >= 0 && c.rows[unheard].Ingress:
		show(unheard, stateUnknown, noteNoClient)
	case unheard >= 0:
		show(unheard, stateUnknown, noteNoServer)
	case audited >= 0:
		show(audited, stateAudit, "")
		return
	case mesh.PeerOf(c.rows[0].Example.ToPod) != "":
		show(0, stateUnknown, notePeer)
	default:
		show(c.bestExample(), stateAllowed, "")
	}

	if c.shown.Outcome != history.Allowed && !isAudited(c.name) {
		c.shown = new(*c.shown)
		c.shown.Outcome = history.Allowed
		c.shown.Example.Rule = ""
	}
}

// isOpen reports whether weir flows denied lists a row. A time from the menu acts like its flag --since.
func (s *snapshot) isOpen(r *history.Row) bool {
	return r.StillDenied() && (s.span != "" || s.Until.Sub(r.Last) <= history.DenialLifetime)
}

// stillStops reports whether a row is a denial that neither a rule nor a later call at its end has overtaken.
func (c *connection) stillStops(r *history.Row) bool {
	isMended := r.Review == history.ReviewAllowed || r.Review == history.ReviewUnheard
	passedLater := func(o *history.Row) bool {
		return o.Outcome != history.Denied && o.Ingress == r.Ingress && o.Last.After(r.Last)
	}
	return r.Outcome == history.Denied && !isMended && !slices.ContainsFunc(c.rows, passedLater)
}

func closedNote(r *history.Row) string {
	switch {
	case r.StillDenied():
		return noteOld
	case r.Review == history.ReviewDenyRule:
		return noteDenyRule
	case r.Review == history.ReviewGone:
		return noteGone
	}
	return noteUnknownPod
}

// bestExample prefers the server's allowed row, which has the last word.
func (c *connection) bestExample() int {
	isAllowed := func(r *history.Row) bool { return r.Outcome == history.Allowed }
	if i := slices.IndexFunc(c.rows, func(r *history.Row) bool { return isAllowed(r) && r.Ingress }); i >= 0 {
		return i
	}
	return max(0, slices.IndexFunc(c.rows, isAllowed))
}

// dropHalves removes the client's half of a call that the server has denied under other labels. Two nodes may keep different
// labels of one pod.
func (s *snapshot) dropHalves() {
	type call struct {
		text string
		ipv6 bool
	}
	stopped := map[call]time.Time{}
	for _, c := range slices.Backward(s.connections) {
		if c.isStopped() && c.shown.Ingress {
			stopped[call{c.shown.Connection(), c.shown.IPv6}] = c.shown.Last
		}
	}
	if len(stopped) == 0 {
		return
	}

	s.connections = slices.DeleteFunc(s.connections, func(c *connection) bool {
		if c.state != stateAllowed || slices.ContainsFunc(c.rows, func(r *history.Row) bool { return r.Ingress }) {
			return false
		}
		return stopped[call{c.shown.Connection(), c.shown.IPv6}].After(c.shown.Last.Add(-history.SameAttempt))
	})
}
