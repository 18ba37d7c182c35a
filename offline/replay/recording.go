package replay

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/types"
)

// Recording holds the distinct connections of recorded events.
type Recording struct {
	events, lost uint64
	ends         map[string]*end // by keyOf
	key          []byte          // the buffer of keyOf
	seen         map[connection]*sighting
	order        []*sighting
	last         map[socket]verdict
	unjudged     map[string]Unjudged // by reason
	record       *history.Record     // nil: the recording has events
}

// end is a recorded peer without its port.
type end struct {
	flow.End
	addr        netip.Addr
	forwarded   bool // addr stands for the outside clients of another node
	masqueraded bool // addr is that of the node, and stands for outside clients
}

// connection is all that a policy can see of a connection or a request.
type connection struct {
	from, to *end
	proto    types.Proto
	port     uint16 // of ICMP the type
	request  request
	toCache  bool // to is the DNS cache of the node
}

// request is zero for a plain connection.
type request struct {
	method, host, path, query, serverName string
	ech, widened                          bool
}

type sighting struct {
	connection
	count uint64
	last  time.Time
	line  int                 // of the first event
	row   *traffic.Connection // nil for events
}

// socket is one use of a connection, which may have several events.
type socket struct {
	*sighting
	sourcePort uint16
}

type verdict struct {
	at        time.Time
	direction gen.Direction
}

// NewRecording returns an empty recording.
func NewRecording() *Recording {
	return &Recording{ends: map[string]*end{}, seen: map[connection]*sighting{}, last: map[socket]verdict{}, unjudged: map[string]Unjudged{}}
}

// Add takes an event with its line in the file.
func (r *Recording) Add(e *gen.Event, line int) {
	r.lost += e.Lost
	if e.Type == gen.EventLost || e.Type == gen.EventAgent {
		return
	}
	r.events++
	c, err := r.connection(e)
	if err != nil {
		note(r.unjudged, err, 1, line)
		return
	}
	s := r.seen[c]
	if s == nil {
		s = &sighting{connection: c, line: line}
		r.seen[c], r.order = s, append(r.order, s)
	}
	if at := cmp.Or(e.Closed.Ended, e.Time); at.After(s.last) {
		s.last = at
	}
	use := socket{s, e.Source.Port}
	first, known := r.last[use]
	if known && (e.Type == gen.EventEnd || e.Type == gen.EventL7 && e.Reply || first.direction != e.Direction && e.Time.Sub(first.at).Abs() < time.Second) {
		return // the end, the answer or the second verdict, of a counted connection
	}
	r.last[use] = verdict{e.Time, e.Direction}
	s.count++
}

func note(to map[string]Unjudged, why error, count uint64, line int) {
	u := to[why.Error()]
	to[why.Error()] = Unjudged{Reason: why.Error(), Count: u.Count + count, Line: cmp.Or(u.Line, line)}
}

var errIncomplete = errors.New("an address, the protocol or the port is missing")

func (r *Recording) connection(e *gen.Event) (c connection, err error) {
	if e.Reason != "" && e.Reason != drop.Policy.String() && e.Reason != drop.PolicyDeny.String() {
		return c, errors.New("dropped for another reason than policy: " + e.Reason)
	}
	c.port, c.request = e.Destination.Port, request{e.L7.Method, e.L7.Host, e.L7.Path, e.L7.Query, e.L7.ServerName, e.L7.Ech, false}
	if e.L7.Protocol == "TLS" {
		c.request.serverName = cmp.Or(e.L7.ServerName, explain.NoServerName)
	}
	switch c.proto, err = types.ParseProto(e.Proto); {
	case err != nil || c.proto.HasPorts() && c.port == 0:
		return c, errIncomplete
	case c.proto.IsICMP() && e.Type == gen.EventEnd:
		return c, errors.New("the end of an ICMP flow has no type")
	case c.proto.IsICMP():
		c.port = uint16(e.IcmpType)
	}
	c.toCache = history.AsksDNSCache(e)
	source, destination := e.Source, e.Destination
	source.Pod, destination.Pod = mesh.PodsOfEvent(e)
	if c.from, err = r.end(&source, history.Owner(source.Workload, e.Time)); err == nil {
		c.to, err = r.end(&destination, history.Owner(destination.Workload, e.Time))
	}
	if err == nil && c.from.addr == c.to.addr && !c.from.same(c.to) {
		err = errors.New("two different ends have the same address")
	}
	return c, err
}

// keyOf returns bytes that identify an end. The next call overwrites them.
func (r *Recording) keyOf(p *gen.EventPeer, owner string) []byte {
	r.key = r.key[:0]
	for _, list := range [][]string{{p.IP, p.Pod, owner}, p.Labels, p.Names} {
		for _, s := range list {
			r.key = append(append(r.key, s...), 0)
		}
		r.key = append(r.key, '\n')
	}
	return r.key
}

func (r *Recording) end(p *gen.EventPeer, owner string) (*end, error) {
	key := r.keyOf(p, owner)
	if e := r.ends[string(key)]; e != nil {
		return e, nil
	}
	addr, err := netip.ParseAddr(p.IP)
	if err != nil {
		return nil, errIncomplete
	}
	e := &end{flow.End{Identity: identity.NumericIdentity(p.Identity), Pod: p.Pod, Workload: owner, Names: p.Names}, addr.Unmap().WithZone(""), identity.NumericIdentity(p.PrefixIdentity).IsForwarded(), p.Forwarded}
	if e.Labels, err = labels.ParseArray(p.Labels...); err != nil || len(e.Labels) == 0 {
		return nil, errors.New("the labels of an end are not known")
	}
	r.ends[string(key)] = e
	return e, nil
}

// same reports whether two ends with one address can be one pod or host.
func (e *end) same(o *end) bool {
	return e == o || e.Labels.HasWorld() && o.Labels.HasWorld() && e.masqueraded == o.masqueraded || e.Workload == o.Workload && e.Labels.Equal(o.Labels)
}

// name is the end's name in a result.
func (e *end) name() string {
	if e.Labels.HasWorld() && len(e.Names) == 0 {
		return e.addr.String()
	}
	if i := slices.IndexFunc(history.NodeEntities, e.Labels.HasReserved); i >= 0 && e.Identity == identity.InvalidIdentity && e.Pod == "" {
		return history.NodeEntities[i] // a row has no numbers
	}
	return e.Group()
}
