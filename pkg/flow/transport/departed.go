package transport

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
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

	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	for _, row := range c.review(ctx, record.UnreviewedDenials(maxReviewBytes)) {
		record.Add(*row)
	}
}

// review returns the rows that an agent has judged; none if no agent answers.
func (c *Client) review(ctx context.Context, question *history.Record) []*history.Row {
	if len(question.Rows()) == 0 {
		return nil
	}

	var text bytes.Buffer
	_ = question.Write(&text) // a buffer takes all
	answer, err := c.Explain(ctx, &flowv1.ExplainRequest{History: text.Bytes()})
	if err != nil {
		return nil
	}
	reviewed, err := history.Read(bytes.NewReader(answer.History))
	if err != nil {
		return nil
	}
	return reviewed.Rows()
}
