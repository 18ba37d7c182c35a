package client

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
)

// history has drops to the ports 1 to 4.
func history() *ring.Ring {
	r := ring.New(&flow.Origin{}, 8)
	for port := range uint16(4) {
		r.Put(flow.Flow{Time: now, Type: flow.Drop, Source: flow.Peer{End: &flow.End{}}, Destination: flow.Peer{Port: port + 1, End: &flow.End{Identity: 2}}})
	}
	return r
}

func tryFlows(t *testing.T, c *Client) {
	var got []gen.EventPeer
	p := gen.GetFlowsParams{Number: 2, Deny: new(`[{"port":["3"]}]`), Mask: []string{"destination.port"}, Since: &now}
	require.NoError(t, c.Flows(t.Context(), p, nil, Decoding("read the flows", func(e gen.Event) error { got = append(got, e.Destination); return nil })))
	require.Equal(t, []gen.EventPeer{{Port: 2}, {Port: 4}}, got)
	for _, bad := range []gen.GetFlowsParams{{Allow: new(`{}`)}, {Deny: new(`[{"colour":["red"]}]`)}, {Mask: []string{"time.wall"}}} {
		require.Equal(t, v1.CodeInvalid, v1.CodeOf(c.Flows(t.Context(), bad, nil, nil)))
	}
	s, err := c.FlowStats(t.Context(), gen.GetFlowStatsParams{})
	require.NoError(t, err)
	require.Equal(t, map[string]uint64{"drop": 4}, s.Types)
}

func TestFlowsThatTheAgentCutsShortAreAnError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	stop, c := serve(t, path), New(path, "test")
	require.Equal(t, v1.CodeUnreachable, v1.CodeOf(c.Flows(t.Context(), gen.GetFlowsParams{Follow: true}, stop, nil)))
}

// stopInsideAnEvent returns the client of an agent that sends one and a half events, and calls then.
func stopInsideAnEvent(t *testing.T, then func(*http.Request)) *Client {
	return New(serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(v1.VersionHeader, v1.Version)
		io.WriteString(w, `{"type":"drop"}`+"\n"+`{"source":{"ip":"10.`)
		w.(http.Flusher).Flush()
		then(r)
	}), "test")
}

func TestAStreamThatIsCancelledInsideAnEventEndsWithoutAnError(t *testing.T) {
	c := stopInsideAnEvent(t, func(r *http.Request) { <-r.Context().Done() })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, c.Monitor(ctx, gen.GetMonitorParams{}, nil, func(gen.Event) error { cancel(); return nil }))
}

func TestAStreamThatTheAgentEndsInsideAnEventIsAnError(t *testing.T) {
	for name, end := range map[string]func(*http.Request){
		"in order": func(*http.Request) {},
		"abruptly": func(*http.Request) { panic(http.ErrAbortHandler) },
	} {
		err := stopInsideAnEvent(t, end).Flows(t.Context(), gen.GetFlowsParams{}, nil, Decoding("read the flows", func(gen.Event) error { return nil }))
		require.Equal(t, v1.CodeUnreachable, v1.CodeOf(err), name)
	}
}
