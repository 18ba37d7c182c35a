package transport

import (
	"context"
	"io"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

// History returns the record of an agent or a relay.
func (c *Client) History(ctx context.Context, r *flowv1.GetHistoryRequest) (*history.Record, error) {
	record, err := c.ReadHistory(ctx, r, history.Read)
	if err == nil && c.copies != nil {
		c.copies.Complete(ctx, record, r.Namespace)
	}
	if err == nil && r.Review {
		c.reviewDeparted(ctx, record)
		c.reviewUnheard(ctx, record)
	}
	return record, err
}

// historyCopies has the rows of the nodes that cannot answer.
type historyCopies interface {
	Complete(ctx context.Context, answer *history.Record, namespace string)
}

// SetHistoryCopies lets History complete its answers; nil: it does not.
func (c *Client) SetHistoryCopies(copies historyCopies) { c.copies = copies }

// ReadHistory is History with another reader of the text.
func (c *Client) ReadHistory(ctx context.Context, r *flowv1.GetHistoryRequest,
	read func(io.Reader) (*history.Record, error)) (*history.Record, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	text, pipe := io.Pipe()
	defer func() { _ = text.Close() }()
	go func() {
		pipe.CloseWithError(each(ctx, c.history.GetHistory, r, nil, func(m *flowv1.GetHistoryResponse) error {
			_, err := pipe.Write(m.Text)
			return err
		}))
	}()
	return read(text)
}

// ServeHistory answers a call of GetHistory with the record that get returns.
func ServeHistory(r *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse],
	get func(since time.Time) (*history.Record, error)) error {
	var since time.Time
	if r.Since != nil {
		if err := r.Since.CheckValid(); err != nil {
			return connect.NewError(connect.CodeInvalidArgument, err)
		}
		since = r.Since.AsTime()
	}

	if err := Subscribed(out); err != nil {
		return err
	}
	record, err := get(since)
	if err != nil {
		return err
	}
	return record.Write(historyWriter{out})
}

type historyWriter struct {
	out *connect.ServerStream[flowv1.GetHistoryResponse]
}

func (w historyWriter) Write(text []byte) (int, error) {
	return len(text), w.out.Send(&flowv1.GetHistoryResponse{Text: text})
}
