package ui

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	// rowPrefix begins the name of a row where a flow has its uuid. The chosen time and a hash follow.
	rowPrefix = "history:"
	// minRecordAge is how long a record is used at least. The rings supply the newer denials.
	minRecordAge = 2 * time.Second
	// minAge is the same for the effects of unapplied files.
	minAge = 15 * time.Second
	// maxOlderRows bounds the records that are kept beside the newest one.
	maxOlderRows = 200_000
)

// historyCache keeps the last record of each chosen time, because the page asks every few seconds, and its viewers
// may choose different times.
type historyCache struct {
	source *transport.Client

	mu     sync.Mutex  // held while the agents are asked
	recent []*snapshot // the newest first
	audits auditReview
	last   atomic.Pointer[snapshot]
}

// snapshot is the history for one time of the menu. Nobody changes it.
type snapshot struct {
	*history.Record
	span    string
	expires time.Time
	rows    map[string]*history.Row // by name
	ends    map[*history.End]*flow.End

	isWhole bool            // no node's rows are missing
	cards   map[card]string // the names of those that are shared

	apiPorts map[string]bool // on which the API servers listen, as in an edge

	connections []*connection          // the newest first
	byRow       map[string]*connection // by the name of each row
	allEdges    func() map[edgeKey][]*connection
	drawn       atomic.Pointer[drawnRecord] // see drawRecord

	routine    map[edgeKey]string // the kinds of probes and scrapes
	allowedNow map[string]string  // by the name of an audited row: the name of a row that shows that it is allowed by now, or ""
	unreviewed int                // audited rows that no agent has judged again yet
}

func (c *historyCache) get(ctx context.Context, span string) (*snapshot, error) {
	begin, err := since(span)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	asked := time.Now()
	c.recent = slices.DeleteFunc(c.recent, func(s *snapshot) bool { return !asked.Before(s.expires) })
	for _, s := range c.recent {
		if s.span == span {
			return s, nil
		}
	}

	record, err := c.source.History(ctx, &flowv1.GetHistoryRequest{Since: begin, Open: true, Review: true})
	if err != nil {
		return nil, err
	}

	s := newSnapshot(record, span)
	c.audits.review(context.WithoutCancel(ctx), s) // other viewers get this snapshot too
	s.connect()

	s.expires = time.Now().Add(max(minRecordAge, 10*time.Since(asked)))
	c.keep(s)
	return s, nil
}

func newSnapshot(record *history.Record, span string) *snapshot {
	s := &snapshot{
		Record: record,
		span:   span,
		rows:   map[string]*history.Row{},
		ends:   map[*history.End]*flow.End{},
	}
	s.isWhole = !slices.ContainsFunc(record.Nodes, history.Coverage.IsSilent)
	s.allEdges = sync.OnceValue(func() map[edgeKey][]*connection { return s.byEdge(anyFlow) })

	recorded := record.Rows()
	for _, row := range recorded {
		for _, e := range []*history.End{row.From, row.To} {
			if s.ends[e] == nil {
				s.ends[e] = endOf(e)
			}
		}
	}

	// The keys of all edges depend on these ports and on the cards.
	s.apiPorts = apiPortsOf(recorded)
	s.cards = s.findSharedCards(traffic.Join(recorded))

	for _, row := range history.WithPodsRecognised(recorded) {
		s.rows[s.nameOf(row)] = row
	}
	s.routine = s.findRoutine()
	return s
}

func (s *snapshot) nameOf(row *history.Row) string {
	return fmt.Sprintf("%s%s:%x", rowPrefix, s.span, hashOf(row))
}

// hashOf is the same for a row in all records, although the pointers to its ends are not.
func hashOf(row *history.Row) uint64 {
	key := row.Key
	key.From, key.To = nil, nil

	hash := fnv.New64a()
	_, _ = fmt.Fprint(hash, *row.From, *row.To, key)
	return hash.Sum64()
}

func (c *historyCache) keep(newest *snapshot) {
	kept := []*snapshot{newest}
	rows := 0
	for _, s := range c.recent {
		rows += len(s.rows)
		if rows <= maxOlderRows {
			kept = append(kept, s)
		}
	}

	c.recent = kept
	c.last.Store(newest)
}

func endOf(e *history.End) *flow.End {
	ls, _ := labels.ParseArray(e.Labels...) // an end with a damaged label is drawn as unknown
	id, _ := identity.LookupReservedByLabels(ls)
	if ls.HasReserved(labels.NameHost) {
		id = identity.ReservedHost
	}
	if e.IsUnknownPod() && !id.IsUnknownPod() {
		id = identity.ReservedUnknownPod
	}
	return &flow.End{Identity: id, Labels: ls, Workload: e.Workload, Names: e.Names}
}

// flowEnd converts an end of the history to that of a flow. It also takes one that the record lacks, such as a further
// backend of a Service.
func (s *snapshot) flowEnd(e *history.End) flow.End {
	if known := s.ends[e]; known != nil {
		return *known
	}
	return *endOf(e)
}

// flowOf returns the example of a row, as far as the map and rowFields need it.
func (s *snapshot) flowOf(r *history.Row) *flow.Flow {
	from, to := s.flowEnd(r.From), s.flowEnd(r.To)
	from.Pod = r.Example.FromPod
	to.Pod = r.Example.ToPod
	to.Service = r.Example.Service

	f := &flow.Flow{
		Time:        r.Last,
		Type:        flow.Verdict,
		Verdict:     policytypes.Allow,
		Direction:   policytypes.Egress,
		Protocol:    r.Protocol,
		Source:      flow.Peer{End: &from, Addr: r.Example.FromAddr},
		Destination: flow.Peer{End: &to, Addr: r.Example.ToAddr},
	}
	if r.Protocol.HasPorts() {
		f.Destination.Port = r.Port
	}
	if r.Ingress {
		f.Direction = policytypes.Ingress
	}

	switch r.Outcome {
	case history.Denied:
		f.Type = flow.Drop
		f.Verdict = policytypes.Deny
		f.Reason = drop.Policy
	case history.Audited:
		f.Type = flow.Audit
		f.Verdict = policytypes.Deny
		f.Reason = drop.Policy
	}

	if r.Request.Protocol != "" {
		f.Type = flow.Request
		f.L7 = &flow.L7{Audit: r.Outcome == history.Audited}
	}
	switch r.Request.Protocol {
	case "HTTP":
		f.L7.HTTP = &flow.HTTP{}
	case "DNS":
		f.L7.DNS = &flow.DNS{}
	case "TLS":
		f.L7.TLS = &flow.TLS{}
	}
	return f
}

// edgeKey has the namespace and name of the client, those of the server, and the port.
type edgeKey = [5]string

func keyOf(e *flowv1.Edge) edgeKey {
	return [...]string{e.Source.GetNamespace(), e.Source.GetName(), e.Destination.GetNamespace(), e.Destination.GetName(), e.Port}
}

func portOf(key edgeKey) string { return key[4] }

// edgeOf returns the edge of one row.
func (s *snapshot) edgeOf(row *history.Row) *flowv1.Edge {
	one := wire.Map{}
	one.AddFlow(s.flowOf(row))

	edge := &flowv1.Edge{}
	for _, e := range one {
		edge = e
	}
	if row.LastPort != 0 {
		edge.Port = fmt.Sprintf("%d-%d/%s", row.Port, row.LastPort, row.Protocol)
	}
	nameAPIServer(edge, s.apiPorts)
	s.shareCards(edge)
	return edge
}

// modes returns audit, enforce or mixed for each namespace that has pods.
func (s *snapshot) modes() map[string]string {
	modes := map[string]string{}
	for _, n := range s.Nodes {
		if n.Gone {
			continue
		}
		for namespace, mode := range n.Modes {
			if cmp.Or(modes[namespace], mode) != mode {
				mode = "mixed"
			}
			modes[namespace] = mode
		}
	}
	return modes
}

// sightings says when a row was seen.
func (s *snapshot) sightings(r *history.Row) string {
	text := fmt.Sprintf("Seen on %d of %s", r.DaysSince(s.Begin()), spell.Count(s.Days(), "day"))
	if r.Open {
		text += ", and open now"
	}
	if r.Widened() {
		text += ". This is one example of many addresses, ports or requests"
	}
	if r.Request.Protocol == "HTTP" {
		text += ". The history keeps no query or header, which may have decided"
	}
	return text + "."
}
