package traffic

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/history"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Connection is a kind of connection or request. The direction and outcome of its Row are not set.
type Connection struct {
	history.Row
	// Outcomes has the most lenient outcome by policytypes.Direction; empty: that end has no row.
	Outcomes [2]string
	// ByLearning says that the policy of "weir policy learn" was the last to allow it at one end.
	ByLearning bool
	// NeededSwitch says that an end has last let it pass only by the emergency switch.
	NeededSwitch bool
	// Redirected says that the client has called a node or a load balancer, which has led it to To.
	// The client's policy is asked about that call, which is a connection of its own.
	Redirected bool
	// Inferred says that To has seen a node or a forwarded client, so no policy has judged these two ends yet.
	Inferred bool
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
	rows = history.WithPodsRecognised(rows)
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
		c.ByLearning = c.ByLearning || history.IsLearningRule(r.Example.Rule)
		c.NeededSwitch = c.NeededSwitch || r.BySwitch()
		if leniency(r.Outcome) > leniency(c.Outcomes[direction]) {
			c.Outcomes[direction] = r.Outcome
		}
	}

	denyRequestsOfSwitch(byKey)
	return all
}

// denyRequestsOfSwitch gives requests the denials of their connection, if only the emergency switch has let that pass.
// The proxy of the other end would not have seen them otherwise.
func denyRequestsOfSwitch(byKey map[history.Key]*Connection) {
	for key, request := range byKey {
		if key.Request.Protocol == "" {
			continue
		}

		key.Request = history.Request{}
		c := byKey[key]
		if c == nil || !c.NeededSwitch {
			continue
		}

		for direction, outcome := range c.Outcomes {
			if outcome == history.Denied && request.Outcomes[direction] == "" {
				request.Outcomes[direction] = outcome
				request.NeededSwitch = true
			}
		}
	}
}

// withoutUnidentifiedCopies leaves out the rows of a node that met a new pod before its labels, if the record has
// the same kind of connection from the other side. That is the new pod's own node, which always knows it.
func withoutUnidentifiedCopies(rows []*history.Row) []*history.Row {
	unidentified := func(r *history.Row) bool { return r.From.IsUnknownPod() || r.To.IsUnknownPod() }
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

func (c *Connection) String() string { return c.Connection() }

// Seen says for people how often a row is in a record.
func Seen(row *history.Row, r *history.Record) string {
	days := max(1, row.DaysSince(r.Since))
	last := row.Last.Local().Format("2006-01-02 15:04")
	return fmt.Sprintf("seen on %d of %s, last at %s", days, spell.Count(max(days, r.Days()), "day"), last)
}
