package traffic

import (
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
)

// Series stands for the events of one UTC day that differ only in what no policy sees, such as the client's port.
type Series struct {
	Event       gen.Event // the first that was added
	Number      int       // of Event among all events, from 1
	Count       int
	First, Last time.Time
	SourcePorts []uint16 // sorted; they tell which verdicts of two ends belong to the same connection
}

// Events sums events up, so that memory follows the distinct connections. The zero value is empty.
type Events struct {
	series []*Series
	byKey  map[seriesKey]*Series
	peers  map[peerKey]*gen.EventPeer
	count  int
}

// seriesKey has all that a suggestion reads of an event, except its time and source port.
type seriesKey struct {
	day                     int64
	source, destination     *gen.EventPeer
	kind                    gen.EventType
	direction               gen.Direction
	verdict                 gen.Verdict
	outcome, reason, rule   string
	proto                   string
	port                    uint16
	icmpType                uint8
	viaService, presumed    bool
	request                 history.Request
	host, query, serverName string
	answers                 string
}

type peerKey struct {
	ip, pod, workload, service string
	labels, names              string
	prefixIdentity             uint32
	forwarded                  bool
}

// Add counts an event. It keeps no pointer to it.
func (all *Events) Add(e *gen.Event) {
	if all.byKey == nil {
		all.byKey, all.peers = map[seriesKey]*Series{}, map[peerKey]*gen.EventPeer{}
	}
	all.count++

	key := all.keyOf(e)
	s := all.byKey[key]
	if s == nil {
		s = &Series{Event: *e, Number: all.count, First: e.Time, Last: e.Time}
		s.Event.Source.Labels, s.Event.Destination.Labels = key.source.Labels, key.destination.Labels // most of its bytes
		all.byKey[key] = s
		all.series = append(all.series, s)
	}

	s.Count++
	if e.Time.Before(s.First) {
		s.First = e.Time
	}
	if e.Time.After(s.Last) {
		s.Last = e.Time
	}
	if at, found := slices.BinarySearch(s.SourcePorts, e.Source.Port); !found {
		s.SourcePorts = slices.Insert(s.SourcePorts, at, e.Source.Port)
	}
}

// Count returns the number of events.
func (all *Events) Count() int { return all.count }

// Series returns a copy of the list, in the order of the first events.
func (all *Events) Series() []*Series { return slices.Clone(all.series) }

func (all *Events) keyOf(e *gen.Event) seriesKey {
	q := &e.L7
	path, _, _ := strings.Cut(q.Path, "?")
	return seriesKey{
		day:         history.Day(e.Time),
		source:      all.intern(&e.Source),
		destination: all.intern(&e.Destination),
		kind:        e.Type,
		direction:   e.Direction,
		verdict:     e.Verdict,
		outcome:     e.Outcome,
		reason:      e.Reason,
		rule:        e.Rule.Text,
		proto:       e.Proto,
		port:        e.Destination.Port,
		icmpType:    e.IcmpType,
		viaService:  e.ViaService,
		presumed:    e.Presumed,
		request:     history.Request{Protocol: q.Protocol, Method: q.Method, Path: path, ECH: q.Ech, Upgraded: q.Status == 101},
		host:        q.Host,
		query:       q.Query,
		serverName:  q.ServerName,
		answers:     joined(slices.Sorted(slices.Values(q.Addresses))),
	}
}

// intern returns the same pointer for peers that differ only in their ports and numbers.
func (all *Events) intern(p *gen.EventPeer) *gen.EventPeer {
	key := peerKey{
		ip:             p.IP,
		pod:            p.Pod,
		workload:       p.Workload,
		service:        p.Service,
		labels:         joined(p.Labels),
		names:          joined(p.Names),
		prefixIdentity: p.PrefixIdentity,
		forwarded:      p.Forwarded,
	}

	known := all.peers[key]
	if known == nil {
		known = new(*p)
		all.peers[key] = known
	}
	return known
}

func joined(texts []string) string { return strings.Join(texts, "\x00") }
