package relay

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/relay"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// listen opens a new abstract unix socket, or that of a former target.
func listen(t *testing.T, former string) (net.Listener, transport.Target) {
	to := transport.Target{Address: cmp.Or(former, "unix://@"+rand.Text())}
	l, err := net.Listen("unix", strings.TrimPrefix(to.Address, "unix://"))
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l, to
}

func serve(t *testing.T, s transport.Services, former string) (to transport.Target, stop func()) {
	l, to := listen(t, former)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { transport.Serve(ctx, l, "", transport.Handler(s), slog.New(slog.DiscardHandler)) })
	return to, func() { cancel(); running.Wait() }
}

// cluster is a relay over the nodes a, b and c.
type cluster struct {
	*transport.Client
	relay   *Relay
	agents  map[string]*server.Server
	targets map[string]transport.Target
	stop    map[string]func()
}

func start(t *testing.T, timeout time.Duration) cluster {
	c := cluster{nil, New(timeout), map[string]*server.Server{}, map[string]transport.Target{}, map[string]func(){}}
	for i, name := range []string{"a", "b", "c"} {
		c.agents[name] = &server.Server{Flows: ring.New(&flow.Origin{Node: name, Run: uint64(i)}, 4096)}
		c.targets[name], c.stop[name] = serve(t, c.agents[name], "")
	}
	c.relay.Set(c.targets)
	to, _ := serve(t, c.relay, "")
	c.Client = transport.NewClient(to)
	return c
}

// put adds a flow whose source port is n, with a time that grows with n. Each node has another
// identity number for the pod.
func (c cluster) put(node string, n int) {
	p := flow.Peer{End: &flow.End{Identity: 1000 + identity.NumericIdentity(node[0]), Pod: "x/p", Labels: labels.NewLabelArray(labels.New("k8s", "app", "p"))}}
	f := flow.Flow{Time: time.Unix(1<<33, int64(n)), Type: flow.Verdict, Verdict: policytypes.Allow, Protocol: types.ProtoUDP, Source: p, Destination: p}
	f.Source.Port = uint16(n)
	c.agents[node].Flows.Put(f)
}

func word(r *response) string {
	if s := r.GetNodeStatus(); s != nil {
		return s.NodeNames[0] + ":" + s.StateChange.String()
	}
	return fmt.Sprint(r.GetFlow().GetL4().GetUDP().GetSourcePort())
}

func (c cluster) words(t *testing.T, q *observerpb.GetFlowsRequest) (out []string) {
	require.NoError(t, c.EachFlow(t.Context(), q, nil, func(r *response) error { out = append(out, word(r)); return nil }))
	return out
}

func TestHistoriesAreMergedByTime(t *testing.T) {
	c := start(t, time.Minute)
	var want []string
	for n := range 1500 {
		c.put(string("abc"[(n/400+n%7/5)%3]), n) // each node is quiet for longer than the queues of the others
		want = append(want, fmt.Sprint(n))
	}
	require.Equal(t, want, c.words(t, &observerpb.GetFlowsRequest{Number: math.MaxUint64}))
	require.Equal(t, want[1490:], c.words(t, &observerpb.GetFlowsRequest{Number: 10}))
	require.Equal(t, want[:10], c.words(t, &observerpb.GetFlowsRequest{Number: 10, First: true}))
	m, err := c.GetMap(t.Context(), &flowv1.GetMapRequest{})
	require.NoError(t, err)
	require.Len(t, m.Edges, 1)
	require.EqualValues(t, 1500, m.Edges[0].Allowed)
	namespaces, err := c.GetNamespaces(t.Context(), &observerpb.GetNamespacesRequest{})
	require.NoError(t, err)
	require.Len(t, namespaces.Namespaces, 1)

	c.agents["a"].Flows.Put(flow.Flow{Type: flow.Lost, Lost: 1, Time: time.Unix(1<<34, 0)})
	require.Len(t, c.words(t, &observerpb.GetFlowsRequest{Number: 2, Weir: &flowv1.StreamOptions{Events: true}}), 3, "a loss does not count")
}

// follow opens a stream. expect checks its next responses, and returns the last of them.
func (c cluster) follow(t *testing.T) (expect func(words ...string) *response) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	s, err := c.GetFlows(ctx, &observerpb.GetFlowsRequest{Follow: true})
	require.NoError(t, err)
	s.ResponseHeader()
	return func(words ...string) *response {
		t.Helper()
		for _, want := range words {
			require.True(t, s.Receive(), "%v", s.Err())
			require.Equal(t, want, word(s.Msg()))
		}
		return s.Msg()
	}
}

func TestAFollowedStreamTellsOfEveryGap(t *testing.T) {
	c := start(t, time.Minute)
	expect := c.follow(t)
	c.put("b", 1)
	number := expect("1").GetFlow().Source.Identity
	c.stop["b"]()
	expect("b:NODE_UNAVAILABLE")
	c.put("b", 2)
	c.put("a", 3)
	require.Equal(t, number, expect("3").GetFlow().Source.Identity, "the same labels have the same number on all nodes")
	serve(t, c.agents["b"], c.targets["b"].Address)
	expect("b:NODE_CONNECTED", "2")
	c.relay.Set(map[string]transport.Target{"a": c.targets["a"], "b": c.targets["b"]})
	expect("c:NODE_GONE")
	c.relay.Set(c.targets)
	expect("c:NODE_CONNECTED")
	c.put("c", 4)
	expect("4")
}

// All ends of one sweep have the same time, and a request has the time of its beginning.
func TestANodeThatIsBackSendsEachMissedFlowOnceWhateverItsTime(t *testing.T) {
	c := start(t, time.Minute)
	expect := c.follow(t)
	c.put("b", 5)
	expect("5")
	c.stop["b"]()
	expect("b:NODE_UNAVAILABLE")
	c.put("b", 5)
	c.put("b", 4)
	c.put("b", 6)
	_, stop := serve(t, c.agents["b"], c.targets["b"].Address)
	require.Nil(t, expect("b:NODE_CONNECTED", "5", "4", "6").Position, "it is of no use to a client")

	stop()
	expect("b:NODE_UNAVAILABLE")
	c.agents["b"] = &server.Server{Flows: ring.New(&flow.Origin{Node: "b", Run: 99}, 4096)} // restarted
	c.put("b", 1)
	serve(t, c.agents["b"], c.targets["b"].Address)
	expect("b:NODE_CONNECTED", "1")
}

func TestAgentEventsAreMergedAndNameMissingNodes(t *testing.T) {
	c := start(t, time.Minute)
	put := func(node string, n int64) {
		c.agents[node].Flows.Put(flow.Flow{Time: time.Unix(1<<33, n), Type: flow.Change, Agent: &flow.Agent{Kind: flow.PolicyUpdated, Revision: uint64(n)}})
	}
	words := func(q *observerpb.GetAgentEventsRequest, subscribed func()) (out []string) {
		require.NoError(t, c.EachAgentEvent(t.Context(), q, subscribed, func(r *observerpb.GetAgentEventsResponse) error {
			out = append(out, r.NodeName+cmp.Or(r.AgentEvent.GetUnknown().GetType(), fmt.Sprint(r.AgentEvent.GetPolicyUpdate().GetRevision())))
			return nil
		}))
		return out
	}
	c.put("a", 0)
	require.Equal(t, []string{"b1"}, words(&observerpb.GetAgentEventsRequest{Follow: true, First: true, Number: 1}, func() { put("b", 1) }))
	put("a", 2)
	put("c", 3)
	put("b", 4)
	require.Equal(t, []string{"b1", "a2", "c3", "b4"}, words(&observerpb.GetAgentEventsRequest{}, nil))
	c.stop["c"]()
	require.Equal(t, []string{"cnode", "a2", "b4"}, words(&observerpb.GetAgentEventsRequest{Number: 2}, nil))
}

func TestASilentNodeIsGivenUp(t *testing.T) {
	c := start(t, 50*time.Millisecond)
	_, silent := listen(t, "")
	c.relay.Set(map[string]transport.Target{"s": silent})
	require.Equal(t, []string{"s:NODE_UNAVAILABLE"}, c.words(t, &observerpb.GetFlowsRequest{Number: 20}))
	status, err := c.ServerStatus(t.Context(), &observerpb.ServerStatusRequest{})
	require.NoError(t, err)
	require.Equal(t, []string{"s"}, status.UnavailableNodes)
	nodes, err := c.GetNodes(t.Context(), &observerpb.GetNodesRequest{})
	require.NoError(t, err)
	require.Equal(t, relaypb.NodeState_NODE_UNAVAILABLE, nodes.Nodes[0].State)
	_, err = c.Explain(t.Context(), &flowv1.ExplainRequest{})
	require.ErrorContains(t, err, "may be on the node s")
	c.relay.Set(nil)
	require.ErrorContains(t, c.EachFlow(t.Context(), &observerpb.GetFlowsRequest{}, nil, nil), "knows no node")
}

func TestAFollowedFlowWaitsOneWindowForQuietNodes(t *testing.T) {
	now := time.Now()
	busy := &feed{head: item{&response{}, nil, now, now}, queue: make(chan item, depth)}
	other := &feed{taken: now.Add(-time.Second)}
	m := merger{request: &observerpb.GetFlowsRequest{Follow: true}, feeds: []*feed{busy, other}}
	check := func(after time.Duration, want *feed, ready bool) {
		t.Helper()
		f, wait := m.choose(now.Add(after))
		require.Same(t, want, f)
		require.Equal(t, ready, wait <= 0)
	}
	check(window-1, busy, false)
	check(window, busy, true)
	for range depth {
		busy.queue <- item{}
	}
	check(0, busy, true)
	other.head = item{&response{}, nil, now.Add(-1), now}
	check(0, other, true)
}

// steady is a node with 100 flows a second.
type steady struct {
	transport.Services
	uptime time.Duration
}

func (s steady) ServerStatus(context.Context, *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	return &observerpb.ServerStatusResponse{UptimeNs: uint64(s.uptime), SeenFlows: uint64(100 * s.uptime.Seconds()), FlowsRate: 100}, nil
}

// cilium/hubble#911: after the restart of a node, the relay showed millions of flows a second.
func TestTrap5ARestartedNodeDoesNotInflateTheRate(t *testing.T) {
	c := start(t, time.Minute)
	for name, uptime := range map[string]time.Duration{"a": time.Hour, "b": time.Hour, "c": time.Second} {
		c.targets[name], _ = serve(t, steady{c.agents[name], uptime}, "")
	}
	c.relay.Set(c.targets)
	s, err := c.ServerStatus(t.Context(), &observerpb.ServerStatusRequest{})
	require.NoError(t, err)
	require.EqualValues(t, 300, s.FlowsRate)
	require.EqualValues(t, time.Hour, s.UptimeNs)
	require.EqualValues(t, 720_100, s.SeenFlows)
}
