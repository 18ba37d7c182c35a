package transport

import (
	"bytes"
	"context"
	"slices"
	"time"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/history"
)

const (
	reviewTimeout = 15 * time.Second
	// maxReviewBytes is for the denials of one request, and once more for later successes. It is measured by Set.Bytes;
	// as text, rows take up to twice as much.
	maxReviewBytes = maxRequest / 5
)

// reviewDeparted lets a present agent judge the denials of the nodes that cannot answer, so that all rows have the same judge.
// If no agent does, they stay without a review.
func (c *Client) reviewDeparted(ctx context.Context, record *history.Record) {
	if !slices.ContainsFunc(record.Nodes, func(n history.Coverage) bool { return n.Gone || n.FromCopy }) {
		return
	}
	question := unreviewedPart(record)
	if len(question.Rows()) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()

	var text bytes.Buffer
	_ = question.Write(&text) // a buffer takes all
	answer, err := c.Explain(ctx, &flowv1.ExplainRequest{History: text.Bytes()})
	if err != nil {
		return
	}
	if reviewed, err := history.Read(bytes.NewReader(answer.History)); err == nil {
		for _, row := range reviewed.Rows() {
			record.Add(*row)
		}
	}
}

// unreviewedPart returns the newest denials without a review, and the calls that their clients' namespaces have made to the same ports.
func unreviewedPart(record *history.Record) *history.Record {
	type use struct {
		namespace string
		port      uint16
	}
	rows := slices.Clone(record.Rows())
	slices.SortFunc(rows, func(a, b *history.Row) int { return b.Last.Compare(a.Last) })

	part := &history.Record{Until: record.Until}
	denied := map[use]time.Time{} // the oldest
	for _, r := range rows {
		if r.Review == "" && r.StillDenied() && part.Bytes() < maxReviewBytes {
			part.Add(*r)
			denied[use{r.From.Namespace(), r.Port}] = r.Last
		}
	}

	for _, r := range rows {
		oldest, isAsked := denied[use{r.From.Namespace(), r.Port}]
		if isAsked && r.Outcome == history.Allowed && r.Last.After(oldest) && part.Bytes() < 2*maxReviewBytes {
			part.Add(*r)
		}
	}
	return part
}
