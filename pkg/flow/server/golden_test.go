package server

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/peer"
	"github.com/weirnet/weir/pkg/flow"
)

var update = flag.Bool("update", false, "write the answers in testdata again")

// golden compares answers field by field with a file that has one on each line.
func golden[T proto.Message](t *testing.T, name string, answers ...T) {
	t.Helper()
	path := filepath.Join("testdata", name+".txtpb")
	if *update {
		text := ""
		for _, m := range answers {
			text += strings.ReplaceAll(prototext.MarshalOptions{}.Format(m), "  ", " ") + "\n"
		}
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	lines := slices.Collect(bytes.Lines(text))
	require.Len(t, answers, len(lines))
	for i, got := range answers {
		want := got.ProtoReflect().New().Interface()
		require.NoError(t, prototext.Unmarshal(lines[i], want))
		require.Equal(t, prototext.Format(want), prototext.Format(got), "%s:%d", path, i+1)
	}
}

// take returns the first n messages of a stream, or all if it has fewer.
func take[T any](t *testing.T, s *connect.ServerStreamForClient[T], n int) (out []*T) {
	for len(out) < n && s.Receive() {
		out = append(out, s.Msg())
	}
	require.NoError(t, s.Err())
	return out
}

// stockMask is a mask like the default one of the stock client, with paths that Weir lacks.
const stockMask = `field_mask:{paths:["time","source.identity","source.namespace","source.pod_name","destination.identity","destination.namespace",
"destination.pod_name","source_service","destination_service","l4","IP","ethernet","l7","Type","node_name","is_reply","event_type","verdict","Summary","ip_trace_id"]}`

func TestGoldenObserve(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	for name, text := range map[string]string{
		"observe":            "number:20 " + stockMask,
		"observe-json":       "number:20",
		"observe-field-mask": `number:2 first:true field_mask:{paths:["verdict","source.pod_name","l4.TCP.destination_port","ingress_denied_by.name","IP.source","IP","uuid.x","sock_xlate_point"]}`,
	} {
		s, err := c.GetFlows(t.Context(), request(t, text))
		require.NoError(t, err)
		golden(t, name, take(t, s, 100)...)
	}
}

func TestGoldenStatus(t *testing.T) {
	c, _ := start(t, append(sampleFlows(), flow.Flow{Time: time.Now().Add(time.Hour)})...)
	s, err := c.ServerStatus(t.Context(), &observerpb.ServerStatusRequest{})
	require.NoError(t, err)
	require.True(t, s.UptimeNs > 0 && s.FlowsRate > 0 && s.Version != "", "%v", s)
	s.UptimeNs, s.FlowsRate, s.Version = 0, 0, ""
	golden(t, "status", s)
}

func TestGoldenList(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	nodes, err := c.GetNodes(t.Context(), &observerpb.GetNodesRequest{})
	require.NoError(t, err)
	n := nodes.Nodes[0]
	require.True(t, n.UptimeNs > 0 && n.Version != "", "%v", n)
	n.UptimeNs, n.Version = 0, ""
	golden(t, "list-nodes", nodes)
	namespaces, err := c.GetNamespaces(t.Context(), &observerpb.GetNamespacesRequest{})
	require.NoError(t, err)
	golden(t, "list-namespaces", namespaces)
}

func TestGoldenAgentAndDebugEvents(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	events, err := c.GetAgentEvents(t.Context(), &observerpb.GetAgentEventsRequest{Number: 20})
	require.NoError(t, err)
	golden(t, "agent-events", take(t, events, 100)...)
	debug, err := c.GetDebugEvents(t.Context(), &observerpb.GetDebugEventsRequest{Number: 20})
	require.NoError(t, err)
	require.False(t, debug.Receive())
	require.Equal(t, connect.CodeUnimplemented, connect.CodeOf(debug.Err()))
}

func TestGoldenWatchPeers(t *testing.T) {
	c, _ := start(t)
	peers, err := c.Notify(t.Context(), &peerpb.NotifyRequest{})
	require.NoError(t, err)
	golden(t, "watch-peers", take(t, peers, 5)...)
}

func TestGoldenMapAndExplanations(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	m, err := c.GetMap(t.Context(), &flowv1.GetMapRequest{})
	require.NoError(t, err)
	golden(t, "map", m.Edges...)
	var all []*flowv1.ExplainResponse
	for _, n := range "1245" { // the rule of flow 1 is no longer in force, so its line is not marked
		uuid := "00000000-0000-8000-8000-00000000000" + string(n)
		e, err := c.Explain(t.Context(), &flowv1.ExplainRequest{Uuid: uuid})
		require.NoError(t, err)
		require.Contains(t, e.Event, uuid)
		e.Event, all = "", append(all, e)
	}
	golden(t, "explain", all...)
	_, err = c.Explain(t.Context(), &flowv1.ExplainRequest{Uuid: "gone"})
	require.Equal(t, connect.CodeNotFound, connect.CodeOf(err))
}

func TestGoldenRequestsCoverEveryFilter(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	text, err := os.ReadFile("testdata/requests.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		asked, want, _ := strings.Cut(line, "=>")
		flows, err := getFlows(t, c, request(t, asked))
		if want, refused := strings.CutPrefix(strings.TrimSpace(want), "refused: "); refused {
			require.Equal(t, connect.CodeInvalidArgument, connect.CodeOf(err), line)
			require.ErrorContains(t, err, want)
		} else {
			require.NoError(t, err, line)
			require.Equal(t, want, numbers(flows...), line)
		}
	}
	fields := new(flowpb.FlowFilter).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		require.Contains(t, string(text), fmt.Sprintf("{%s:", fields.Get(i).Name()))
	}
}
