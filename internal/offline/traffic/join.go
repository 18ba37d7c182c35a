package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/mesh/podname"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/spell"
)

// Connection is a kind of connection or request. The direction and outcome of its Row are not set.
type Connection struct {
	history.Row
	// Outcomes has the most lenient outcome by policytypes.Direction; empty: that end has no row.
	Outcomes [2]string
}

// Passed reports whether no end has always denied the connection.
func (c *Connection) Passed() bool { return !slices.Contains(c.Outcomes[:], history.Denied) }

// IsHairpin reports whether a pod has only reached itself, which no NetworkPolicy can deny.
func (c *Connection) IsHairpin() bool {
	return c.Example.FromAddr == c.Example.ToAddr && c.Outcomes[policytypes.Ingress] == ""
}

// Join returns the connections of rows. An outside address counts under the names that the same workload has for it,
// because a connection may be older than the first lookup that was seen.
func Join(rows []*history.Row) (all []*Connection) {
	rows = withPodsRecognised(rows)
	named := namedEnds(rows)
	leniency := func(outcome string) int {
		return slices.Index([]string{history.Denied, history.Allowed, history.Audited}, outcome)
	}
	byKey := make(map[history.Key]*Connection, len(rows)/2)
	for _, r := range withoutUnidentifiedCopies(rows) {
		key := r.Key
		key.Ingress = false
		key.Outcome = ""
		direction := policytypes.Egress
		if r.Ingress {
			direction = policytypes.Ingress
		}
		if r.To.Prefix.IsSingleIP() && r.Outcome != history.Denied {
			key.To = cmp.Or(named[lookupOf(r)], r.To)
		}

		c := byKey[key]
		if c == nil {
			c = &Connection{Row: *r}
			c.Key = key
			byKey[key] = c
			all = append(all, c)
		}

		service := cmp.Or(c.Example.Service, r.Example.Service) // only the client's node knows it
		c.Merge(r)
		c.Example.Service = service
		if leniency(r.Outcome) > leniency(c.Outcomes[direction]) {
			c.Outcomes[direction] = r.Outcome
		}
	}
	return all
}

// withoutUnidentifiedCopies leaves out the rows of a node that met a new pod before its labels, if the record has
// the same kind of connection from the other side. That is the new pod's own node, which always knows it.
func withoutUnidentifiedCopies(rows []*history.Row) []*history.Row {
	unidentified := func(r *history.Row) bool { return isUnknownPod(r.From) || isUnknownPod(r.To) }
	if !slices.ContainsFunc(rows, unidentified) {
		return rows
	}

	// kind has only the server of a connection, or only its client.
	kind := func(r *history.Row, ofServer bool) history.Key {
		key := history.Key{From: r.From, IPv6: r.IPv6, Protocol: r.Protocol, Port: r.Port, LastPort: r.LastPort}
		if ofServer {
			key.From, key.To = nil, r.To
		}
		return key
	}

	seenByPeer := map[history.Key]bool{}
	for _, r := range rows {
		if !unidentified(r) {
			seenByPeer[kind(r, !r.Ingress)] = true
		}
	}

	return slices.DeleteFunc(slices.Clone(rows), func(r *history.Row) bool {
		return unidentified(r) && r.Request.Protocol == "" && r.Outcome != history.Denied && seenByPeer[kind(r, r.Ingress)]
	})
}

func isUnknownPod(e *history.End) bool {
	return (len(e.Labels) == 0 && !e.Forwarded) || IsUnidentified(e)
}

// IsUnidentified reports whether an end is a pod, of this cluster or a peer, whose labels the node did not know yet.
func IsUnidentified(e *history.End) bool { return Is(e, UnknownPod) || Is(e, UnknownPeerPod) }

// The reserved labels of pods that a node does not know yet.
const (
	UnknownPod     = "unknown-pod"
	UnknownPeerPod = "unknown-peer-pod"
)

// Is reports whether an end has a reserved label, such as labels.NameHost.
func Is(e *history.End, entity string) bool { return slices.Contains(e.Labels, "reserved:"+entity) }

// Names returns both ends for people.
func (c *Connection) Names() (from, to string) {
	if Is(c.From, labels.NameHost) { // such as the kubelet's probes, also where the node runs an API server
		return labels.NameHost, nameOf(c.To, c.Example.ToPod)
	}
	return nameOf(c.From, c.Example.FromPod), nameOf(c.To, c.Example.ToPod)
}

func nameOf(e *history.End, pod string) string {
	_, workload, _ := strings.Cut(e.Workload, "/")
	switch {
	case Is(e, UnknownPeerPod):
		return cmp.Or(pod, UnknownPeerPod)
	case isUnknownPod(e):
		return cmp.Or(pod, UnknownPod)
	case podname.Peer(pod) != "":
		return podname.Group(pod, e.Labels)
	case workload != "":
		return e.Namespace() + "/" + workload
	case e.Namespace() != "":
		return cmp.Or(pod, "a pod of "+e.Namespace())
	case len(e.Names) > 0:
		return e.Names[0]
	case e.Prefix.IsSingleIP():
		return e.Prefix.Addr().String()
	case e.Prefix.Bits() > 0:
		return e.Prefix.String()
	}

	for _, entity := range []string{labels.NameKubeAPIServer, labels.NameHost, labels.NameRemoteNode} {
		if Is(e, entity) {
			return entity
		}
	}
	return labels.NameWorld
}

// Ports returns the port or its range, with the protocol.
func (c *Connection) Ports() string {
	return policytypes.Port{Proto: c.Protocol, Port: c.Port, End: c.LastPort, ICMPType: c.Protocol.IsICMP()}.String()
}

// RequestText is empty for a plain connection.
func (c *Connection) RequestText() string {
	q := c.Request
	if q.Widened && q.Protocol == "HTTP" {
		q.Path += "*"
	}
	return strings.TrimSpace(cmp.Or(q.Method, q.Protocol) + " " + q.Name + q.Path)
}

func (c *Connection) String() string {
	from, to := c.Names()
	return spell.Printable(strings.TrimSpace(fmt.Sprintf("%s -> %s %s %s", from, to, c.Ports(), c.RequestText())))
}

// Seen says for people how often a row is in a record.
func Seen(row *history.Row, r *history.Record) string {
	days := max(1, row.DaysSince(r.Since))
	last := row.Last.Local().Format("2006-01-02 15:04")
	return fmt.Sprintf("seen on %d of %s, last at %s", days, spell.Count(max(days, r.Days()), "day"), last)
}
