package http

import (
	"net/http"
	"slices"

	"github.com/weirnet/weir/internal/proxy/http1"
	"github.com/weirnet/weir/internal/proxy/stream"
	"github.com/weirnet/weir/pkg/proxy/guard"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// tunnel is an HTTP/1 connection after CONNECT or an upgrade.
type tunnel struct{ toServer, toClient stream.Relay }

// newTunnel returns nil if the request did not ask for the answer's protocol, or was not allowed to.
func (e *exchange) newTunnel(answer *http1.Response) *tunnel {
	c := e.conn
	t := &tunnel{
		toServer: stream.Relay{From: c.client, To: c.upstream, Close: c.close},
		toClient: stream.Relay{From: c.upstream, To: c.client, Close: c.close},
	}
	switch {
	case e.isWebSocket() && answer.Upgrade.Is("websocket"):
	case e.mayUpgrade, e.request.Method == http.MethodConnect:
		t.toServer.Allowed = e.isStillAllowed
	default:
		return nil
	}
	return t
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
	e.sides, e.judged, e.record = sides, 0, new(*e.record) // the log may still hold the record
	headers, _ := headersFor(sides, e.request.Head)
	if e.judge(headers) == nil && (e.request.Method == http.MethodConnect || bothEnds(sides, e.received.MayUpgrade)) {
		return true
	}
	e.sides[e.judged-1].Access.Verdict = wire.Denied
	e.log(e.record.Status, "the rules no longer allow this tunnel")
	return false
}
