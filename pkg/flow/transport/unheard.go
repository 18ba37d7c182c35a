package transport

import (
	"context"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

const unheardTimeout = 5 * time.Second // for all requests

// reviewUnheard lets an agent judge the other end of the calls that only one end has reported. If that end denies a call,
// the record gets its row. If no agent can tell, the call gets ReviewUnheard.
func (c *Client) reviewUnheard(ctx context.Context, record *history.Record) {
	if !record.MayLackAnEnd() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, unheardTimeout)
	defer cancel()

	hasSilentNode := slices.ContainsFunc(record.Nodes, history.Coverage.IsSilent)
	for waiting := heardAtOneEnd(record); len(waiting) > 0; {
		question := &history.Record{Until: record.Until, Nodes: presentNodes(record)}
		for len(waiting) > 0 && question.Bytes() < maxReviewBytes {
			row := *waiting[0]
			row.Review = history.ReviewUnheard
			question.Add(row)
			waiting = waiting[1:]
		}

		answered := map[uint64]bool{}
		for _, row := range c.review(ctx, question) {
			answered[row.Hash()] = true
			record.Add(*row)
		}

		// A call that has arrived has passed its client's end, but a silent node may have denied a later one.
		for _, row := range question.Rows() {
			if !answered[row.Hash()] && (!row.Ingress || hasSilentNode) {
				record.Add(*row)
			}
		}
	}
}

// presentNodes returns only the names and problems, which keeps the request of a large cluster small.
func presentNodes(record *history.Record) (nodes []history.Coverage) {
	for _, n := range record.Nodes {
		if !n.Gone {
			nodes = append(nodes, history.Coverage{Node: n.Node, Problem: n.Problem})
		}
	}
	return nodes
}

// heardAtOneEnd returns the connections between two pods of the cluster that one end lets pass, and whose last attempt has
// no row of the other end. The newest come first.
func heardAtOneEnd(record *history.Record) (rows []*history.Row) {
	last := map[history.Key]time.Time{}
	for _, r := range record.Rows() {
		end := r.Key
		end.Outcome = ""
		if r.Last.After(last[end]) {
			last[end] = r.Last
		}
	}

	isPod := func(e *history.End, name string) bool { return e.Namespace() != "" && mesh.PeerOf(name) == "" }
	for _, r := range record.Rows() {
		passes := r.Outcome != history.Denied || r.Review == history.ReviewAllowed
		hasTwoPods := isPod(r.From, r.Example.FromPod) && isPod(r.To, r.Example.ToPod) && r.Example.FromAddr != r.Example.ToAddr

		otherEnd := r.Key
		otherEnd.Outcome = ""
		otherEnd.Ingress = !r.Ingress
		if passes && hasTwoPods && r.Request.Protocol == "" && last[otherEnd].Before(r.Last.Add(-history.SameAttempt)) {
			rows = append(rows, r)
		}
	}

	slices.SortFunc(rows, func(a, b *history.Row) int { return b.Last.Compare(a.Last) })
	return rows
}
