package ui

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
)

// maxListed bounds the connections that a panel lists.
const maxListed = 100

// drawing has the edges of a map. Each has one state, so a pair and a port may have several.
type drawing struct {
	edges wire.Map
	// These have the notes of the closed and of the unknown edges, by their field Flow.
	closed, unknown map[string]string
}

func newDrawing() *drawing {
	return &drawing{edges: wire.Map{}, closed: map[string]string{}, unknown: map[string]string{}}
}

// clone returns a drawing to which edges can be added. It shares the present ones.
func (d *drawing) clone() *drawing {
	return &drawing{edges: maps.Clone(d.edges), closed: maps.Clone(d.closed), unknown: maps.Clone(d.unknown)}
}

// keepNamespace removes the edges that have no end in a namespace.
func (d *drawing) keepNamespace(namespace string) {
	for key, e := range d.edges {
		if clientOf(key).namespace != namespace && serverOf(key).namespace != namespace {
			delete(d.edges, key)
			delete(d.closed, e.Flow)
			delete(d.unknown, e.Flow)
		}
	}
}

// add enters an edge that stands for some connections or flows.
func (d *drawing) add(e *flowv1.Edge, state state, note string, count uint64) {
	e.Allowed, e.Audited = 0, 0
	e.Denied = 0
	switch state {
	case stateAllowed:
		e.Allowed = count
	case stateAudit:
		e.Audited = count
	case stateDenied:
		e.Denied = count
	case stateClosed:
		e.Denied = count
		d.closed[e.Flow] = note
	case stateUnknown:
		e.Allowed = count
		d.unknown[e.Flow] = note
	}

	key := keyOf(e)
	key[4] += " " + string(state) + " " + note
	d.edges[key] = e
}

// addFlows enters an edge of the rings. Its counts are those of both ends together, so it has only its worst verdict.
func (d *drawing) addFlows(e *flowv1.Edge, hasSilentNode bool) {
	switch {
	case e.Denied > 0:
		d.add(e, stateDenied, "", e.Denied)
	case e.Audited > 0:
		d.add(e, stateAudit, "", e.Audited)
	case hasSilentNode && e.Source.GetNamespace() != "" && e.Destination.GetNamespace() != "":
		d.add(e, stateUnknown, "a node is not heard", e.Allowed)
	default:
		d.add(e, stateAllowed, "", e.Allowed)
	}
}

// addConnections enters those of one pair and port.
func (d *drawing) addConnections(s *snapshot, connections []*connection) {
	type outcome struct {
		state state
		note  string
	}
	groups := map[outcome][]*connection{}
	for _, c := range connections {
		o := outcome{c.state, c.note}
		groups[o] = append(groups[o], c)
	}

	// Each rollout leaves denials of pods that were not known yet, or no longer.
	if groups[outcome{state: stateAllowed}] != nil {
		delete(groups, outcome{stateClosed, noteGone})
		delete(groups, outcome{stateClosed, noteUnknownPod})
	}

	for o, group := range groups {
		// The one that began last stays the example while the others repeat, so that a selection holds.
		example := slices.MaxFunc(group, func(a, b *connection) int {
			return cmp.Or(a.shown.First.Compare(b.shown.First), cmp.Compare(a.name, b.name))
		})
		e := s.edgeOf(example.shown)
		e.Flow = example.name
		e.Time = timestamppb.New(example.shown.Last)
		d.add(e, o.state, o.note, uint64(len(group)))
	}
}

// byEdge returns the connections that have a wanted row, by their pairs and ports.
// Requests speak for the allowed connection that carries them, and any other such connection for its allowed requests.
func (s *snapshot) byEdge(wanted func(*flow.Flow) bool) map[edgeKey][]*connection {
	isWanted := func(c *connection) bool {
		return slices.ContainsFunc(c.rows, func(r *history.Row) bool { return wanted(s.flowOf(r)) })
	}

	edges := map[edgeKey][]*connection{}
	for _, c := range s.connections {
		isCovered := slices.ContainsFunc(c.requests, isWanted) || (c.plain != nil && c.plain.state != stateAllowed)
		if isWanted(c) && (c.state != stateAllowed || !isCovered) {
			key := keyOf(s.edgeOf(c.shown))
			edges[key] = append(edges[key], c)
		}
	}
	return edges
}

func anyFlow(*flow.Flow) bool { return true }

// listed is a connection in the panel of another one.
type listed struct {
	Flow  string `json:"flow"`
	Text  string `json:"text"`
	State state  `json:"state"`
	Note  string `json:"note"`
}

// beside returns the other connections of a pair and port, the worst first, and the number of those that have no room.
func (s *snapshot) beside(chosen *connection) (others []listed, more int) {
	byText := map[listed]string{} // the runs and releases of a workload look alike
	own := listedOf(chosen)
	for _, c := range s.allEdges()[keyOf(s.edgeOf(chosen.shown))] {
		if l := listedOf(c); l != own {
			byText[l] = max(byText[l], c.name)
		}
	}

	others = slices.SortedFunc(maps.Keys(byText), func(a, b listed) int {
		return cmp.Or(slices.Index(states, a.State)-slices.Index(states, b.State), cmp.Compare(a.Text, b.Text), cmp.Compare(a.Note, b.Note))
	})
	for i, l := range others {
		others[i].Flow = byText[l]
	}

	shown := min(len(others), maxListed)
	return others[:shown], len(others) - shown
}

// listedOf names a connection by its request, unless its cards stand for several addresses.
func listedOf(c *connection) listed {
	text := c.shown.RequestText()
	if text == "" || c.shown.From.Prefix.IsValid() || c.shown.To.Prefix.IsValid() {
		text = c.shown.Connection()
	}
	if c.shown.IPv6 {
		text += ", IPv6"
	}
	return listed{Text: text, State: c.state, Note: c.note}
}
