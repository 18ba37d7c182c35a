package http

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http/http1"
	"github.com/weirnet/weir/proxy/stream"
)

// tunnelState describes an HTTP/1 connection after CONNECT or an upgrade. Other releases read it.
type tunnelState struct {
	Head   []byte `json:"head,omitempty"` // of the request, if that must be judged again
	Status int    `json:"status,omitempty"`
}

// newTunnel returns the state of the tunnel that an answer opens. It returns nil if the request did not ask for the
// answer's protocol, or was not allowed to.
func (e *exchange) newTunnel(answer *http1.Response) *tunnelState {
	switch {
	case e.isWebSocket() && answer.Upgrade.Is("websocket"):
		return &tunnelState{}
	case e.mayUpgrade, e.request.Method == http.MethodConnect:
		return &tunnelState{[]byte(e.request.Head), answer.Status}
	}
	return nil
}

// openTunnel leaves it to both readers to run the tunnel.
func (c *conn) openTunnel(e *exchange) *stream.Tunnel {
	state := e.tunnel
	t := &stream.Tunnel{
		Ends:  [2]*stream.Conn{c.client, c.upstream},
		Close: c.close,
		State: func() any { return state },
	}
	if state.Head != nil {
		t.Allowed = func(from int) bool { return from == stream.Server || e.isStillAllowed() }
	}

	c.tunnel.Store(t)
	remove := c.server.config.Tunnels.Add(stream.ListedTunnel{Tunnel: t, Flow: c.flow.Tuple, Parser: types.ParserHTTP})
	context.AfterFunc(c.ctx, remove)
	return t
}

// Resume reads the state of another proxy's tunnel, and returns the function that serves it like Serve.
func (s *Server) Resume(flow *guard.Flow, state []byte) (func(ends [2]*stream.Conn, done func()), error) {
	e := &exchange{tunnel: new(tunnelState)}
	err := json.Unmarshal(state, e.tunnel)
	if err == nil && e.tunnel.Head != nil {
		e.request, err = http1.ParseRequest(e.tunnel.Head)
	}

	return func(ends [2]*stream.Conn, done func()) {
		c := s.newConn(ends[stream.Client], flow, done)
		c.upstream = ends[stream.Server]
		s.conns.Store(c, nil)

		r := &e.request
		e.describe(c, r.Proto, r.Method, r.Target, r.Host)
		e.record.Status = e.tunnel.Status

		t := c.openTunnel(e)
		go t.Run(stream.Client)
		go t.Run(stream.Server)
	}, err
}

// isStillAllowed judges the request of a tunnel again if the rules have changed. A tunnel such as
// h2c carries further requests, which must not outlive a rule that allowed all of them.
func (e *exchange) isStillAllowed() bool {
	sides, err := e.conn.flow.Rules()
	if err != nil {
		return false
	}

	unchanged := func(before, now guard.Side) bool {
		return before.Sets == now.Sets && before.Audits() == now.Audits()
	}
	if slices.EqualFunc(e.sides, sides, unchanged) {
		return true
	}

	e.sides = sides
	e.judged = 0
	e.record = new(*e.record) // the log may still hold the record
	headers, _ := headersFor(sides, e.request.Head)
	if e.judge(headers) == nil && (e.request.Method == http.MethodConnect || bothEnds(sides, e.received.MayUpgrade)) {
		return true
	}

	e.sides[e.judged-1].Access.Verdict = wire.Denied
	e.log(e.record.Status, "the rules no longer allow this tunnel")
	return false
}
