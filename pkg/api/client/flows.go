package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
)

// Monitor calls emit for every event that passes the filter, until ctx ends, emit fails
// or the agent closes the connection. It returns nil if ctx ended, and the unchanged
// error of emit. started is called once the agent has subscribed; nil is fine.
func (c *Client) Monitor(ctx context.Context, p gen.GetMonitorParams, started func(), emit func(gen.Event) error) error {
	const what = "follow the events"
	err := c.events(ctx, what, func() (*http.Response, error) { return c.api.GetMonitor(ctx, &p) }, started, Decoding(what, emit))
	if err == nil && ctx.Err() == nil {
		return c.streamEnded(what)
	}
	return err
}

// Flows is like Monitor for the flows of the history. It also returns nil after the last
// flow that was asked for.
// emit gets the JSON text of each flow and must not keep it; see Decoding.
func (c *Client) Flows(ctx context.Context, p gen.GetFlowsParams, started func(), emit func([]byte) error) error {
	return c.events(ctx, "read the flows", func() (*http.Response, error) { return c.api.GetFlows(ctx, &p) }, started, emit)
}

// FlowStats returns a summary of the history.
func (c *Client) FlowStats(ctx context.Context, p gen.GetFlowStatsParams) (gen.FlowStats, error) {
	v, _, err := call[gen.FlowStats](ctx, c, "sum up the flows", func(ctx context.Context) (*http.Response, error) { return c.api.GetFlowStats(ctx, &p) })
	return v, err
}

func (c *Client) streamEnded(what string) error {
	return v1.Errorf(v1.CodeUnreachable, "check whether weir-agent was stopped", "%s: the agent on %s ended the stream", what, c.socket)
}

func badEvent(what string, err error) error {
	return v1.Errorf(v1.CodeInternal, "compare the versions with weir version", "%s: read an event: %w", what, err)
}

// Decoding turns a receiver of events into one of their JSON texts. what names the call in errors.
func Decoding(what string, emit func(gen.Event) error) func([]byte) error {
	return func(text []byte) error {
		var e gen.Event
		if err := json.Unmarshal(text, &e); err != nil {
			return badEvent(what, err)
		}
		return emit(e)
	}
}

// events reads a stream of events to its end, or until ctx ends.
func (c *Client) events(ctx context.Context, what string, open func() (*http.Response, error), started func(), emit func([]byte) error) error {
	ended := func(err error) error {
		if ctx.Err() != nil {
			return nil
		}
		return c.explain(what, err)
	}
	resp, err := open()
	if err != nil {
		return ended(err)
	}
	defer resp.Body.Close()
	if err := c.check(what, resp); err != nil {
		return err
	}
	if started != nil {
		started()
	}
	body := &errorReader{from: bufio.NewReaderSize(resp.Body, 64<<10)}
	lines := jsontext.NewDecoder(body, jsontext.AllowDuplicateNames(true))
	for {
		e, err := lines.ReadValue()
		switch {
		case err != nil && body.err == nil:
			return badEvent(what, err)
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF) && ctx.Err() == nil:
			return c.streamEnded(what)
		case err != nil:
			return ended(err)
		}
		if err := emit(e); err != nil {
			return err
		}
	}
}

// errorReader keeps the error of its last read. Inside a value, the decoder reports that as a syntax error.
type errorReader struct {
	from io.Reader
	err  error
}

func (r *errorReader) Read(p []byte) (n int, err error) {
	n, r.err = r.from.Read(p)
	return n, r.err
}
