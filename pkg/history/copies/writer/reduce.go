package writer

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/history"
)

const (
	// maxDenied is enough to mend a Job whose node has left, and leaves a scan little room.
	maxDenied = 100
	// maxClients is the number of outside addresses that a suggestion lists for one port before it allows all.
	maxClients   = 32
	maxIntervals = 64
)

// reduce returns the part of a node's record that is worth its room in the API server.
func reduce(whole *history.Record) *history.Record {
	var passed, denied []*history.Row
	for _, r := range history.WithPodsRecognised(whole.Rows()) {
		if r.Outcome != history.Denied {
			passed = append(passed, r)
		} else if r.From.Namespace() != "" {
			denied = append(denied, r)
		}
	}
	slices.SortFunc(denied, func(a, b *history.Row) int { return b.Last.Compare(a.Last) })

	part := &history.Record{Until: whole.Until, Nodes: []history.Coverage{reduceCoverage(whole.Nodes[0])}}
	for _, r := range slices.Concat(withoutVisitors(passed), denied[:min(len(denied), maxDenied)]) {
		// Nanoseconds would take a fifth of the packed bytes.
		row := *r
		row.First = row.First.Truncate(time.Second)
		row.Last = row.Last.Truncate(time.Millisecond)
		part.Add(row)
	}
	return part
}

// reduceCoverage joins the oldest intervals. They were apart because of a loss or a pause, so their sum counts as lossy.
func reduceCoverage(node history.Coverage) history.Coverage {
	watched := node.Watched
	if excess := len(watched) - maxIntervals; excess > 0 {
		sum := history.Interval{From: watched[0].From, To: watched[excess].To}
		for _, w := range watched[:excess+1] {
			sum.Lost += w.Lost
		}
		sum.Lost = max(sum.Lost, 1)
		watched = append([]history.Interval{sum}, watched[excess+1:]...)
	}
	return history.Coverage{Node: node.Node, Watched: watched, Preceded: node.Preceded, HidesClients: node.HidesClients, Secret: node.Secret}
}

// withoutVisitors takes the clients' addresses out of the rows of a public port. They are private, and each would cause a write.
func withoutVisitors(rows []*history.Row) []*history.Row {
	portOf := func(r *history.Row) history.Key {
		return history.Key{To: r.To, IPv6: r.IPv6, Protocol: r.Protocol, Port: r.Port}
	}

	clients := map[history.Key]map[netip.Prefix]bool{}
	for _, r := range rows {
		if port := portOf(r); isVisit(r) {
			if clients[port] == nil {
				clients[port] = map[netip.Prefix]bool{}
			}
			clients[port][r.From.Prefix] = true
		}
	}

	for i, r := range rows {
		if isVisit(r) && len(clients[portOf(r)]) > maxClients {
			rows[i] = r.WithUnlistedClients()
		}
	}
	return rows
}

// isVisit reports whether the client of a row is just any outside address, which no policy names.
func isVisit(r *history.Row) bool {
	isSpecial := func(label string) bool { return !strings.HasPrefix(label, "reserved:world") }
	return r.From.Prefix.IsValid() && !slices.ContainsFunc(r.From.Labels, isSpecial)
}
