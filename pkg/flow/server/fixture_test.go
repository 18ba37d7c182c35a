package server

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload"
)

var (
	dawn        = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	guard       = policytypes.Resource{Kind: "CiliumNetworkPolicy", Namespace: "shop", Name: "guard", File: "p.yaml", Line: 2}
	allowRule   = &policytypes.RuleRef{Resource: guard, Section: "ingress", Line: 7}
	denyRule    = &policytypes.RuleRef{Resource: guard, Section: "ingressDeny", Index: 1, Line: 12}
	defaultDeny = &policytypes.RuleRef{Kind: policytypes.KindDefaultDeny, Isolated: []policytypes.Resource{guard}}
)

func pod(name string, n, port uint16) flow.Peer {
	_, app, _ := strings.Cut(name, "/")
	ls := labels.NewLabelArray(labels.New("k8s", "app", app), labels.New("k8s", labels.KeyCluster, "c"))
	e := &flow.End{Identity: 1000 + identity.NumericIdentity(n), Labels: ls, Pod: name + "-1", Endpoint: n, Workload: "Deployment/" + app}
	return flow.Peer{End: e, Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}), Port: port}
}

// sampleFlows has one flow of each sort. Flow n, from 1, has the time dawn + n seconds.
func sampleFlows() []flow.Flow {
	web, backend, scanner := pod("shop/web", 1, 40000), pod("shop/api", 2, 80), pod("ops/scanner", 3, 50000)
	scanner.Device = flow.Device{Index: 9, Name: "weir3"}
	backend.Service = "shop/backend"
	world := flow.Peer{Addr: netip.MustParseAddr("2001:db8::1"), Port: 53,
		End: &flow.End{Identity: 2, Labels: labels.NewLabelArray(labels.Reserved("world")), Names: []string{"ns.example.com"}}}
	web6 := flow.Peer{End: web.End, Addr: netip.MustParseAddr("fd00::1"), Port: 40001}
	const allow, deny, in, out, tcp, udp = policytypes.Allow, policytypes.Deny, policytypes.Ingress, policytypes.Egress, types.ProtoTCP, types.ProtoUDP
	all := []flow.Flow{
		1: {Type: flow.Verdict, Verdict: allow, Direction: in, Source: web, Destination: backend, Protocol: tcp, TCPFlags: 2, Ref: allowRule, Match: flow.MatchL3L4, Flags: flow.Proxied},
		2: {Type: flow.Drop, Verdict: deny, Reason: drop.PolicyDeny, Direction: in, Source: scanner, Destination: backend, Protocol: tcp, TCPFlags: 2, Ref: denyRule, Match: flow.MatchL3},
		3: {Type: flow.Audit, Verdict: deny, Reason: drop.Policy, Direction: out, Source: web6, Destination: world, Protocol: udp, Ref: defaultDeny},
		4: {Type: flow.Drop, Verdict: deny, Reason: drop.InvalidPacket, Direction: in, Source: world, Destination: web6, Protocol: types.ProtoICMPv6, ICMPType: 128},
		5: {Type: flow.Request, Verdict: deny, Reason: drop.Policy, Direction: in, Source: web, Destination: backend, Protocol: tcp, Ref: defaultDeny,
			L7: &flow.L7{HTTP: &flow.HTTP{Method: "GET", Host: "api", Path: "/private\xff\x1b", Protocol: "HTTP/1.1", Status: 403}}},
		6: {Type: flow.Request, Verdict: allow, Direction: out, Source: web6, Destination: world, Protocol: udp,
			L7: &flow.L7{Latency: time.Millisecond, DNS: &flow.DNS{Query: "x.example", Type: "AAAA", Addrs: []netip.Addr{world.Addr}, TTL: 30}}},
		7: {Type: flow.Ended, Verdict: allow, Direction: out, Source: backend, Destination: scanner, Protocol: tcp,
			Closed: &flow.Closed{How: "closed", Opened: dawn, Ended: dawn.Add(3 * time.Second), Packets: 14, Bytes: 2100, Ingress: flow.Rule{Ref: allowRule}}},
		8: {Type: flow.Lost, Lost: 9},
	}[1:]
	for _, kind := range []flow.AgentKind{flow.AgentStarted, flow.PolicyUpdated, flow.PolicyDeleted, flow.EndpointCreated, flow.EndpointBuilt, flow.EndpointFailed, flow.EndpointDeleted} {
		all = append(all, flow.Flow{Type: flow.Change, Agent: &flow.Agent{Kind: kind, Endpoint: web.End, Policy: guard, Revision: 4, Rules: 2}})
	}
	for i := range all {
		all[i].Time = dawn.Add(time.Duration(i+1) * time.Second)
	}
	return all
}

// fakeAgent answers each call of Nodes with the next list.
type fakeAgent struct {
	Agent
	lists chan []*workload.Node
}

func (a fakeAgent) Nodes() ([]*workload.Node, <-chan struct{}) {
	list, changed := <-a.lists, make(chan struct{})
	if len(a.lists) > 0 {
		close(changed)
	}
	return list, changed
}

func (fakeAgent) EachPolicyText(ids []string, take func(string, string, int)) {
	for _, id := range ids {
		take(id, "kind: x\n", guard.Line)
	}
}
func (fakeAgent) Policies() []*policytypes.Policy {
	return []*policytypes.Policy{{Resource: guard, Rules: []policytypes.Rule{{Ref: *denyRule}}}}
}
func (fakeAgent) Explain(q why.Question) (target.Result, error) {
	return target.Result{}, fmt.Errorf("no pod %s", q.From.Name)
}

func start(t *testing.T, flows ...flow.Flow) (*transport.Client, *ring.Ring) {
	node := func(name, addr string) *workload.Node {
		return &workload.Node{Name: name, Addresses: []netip.Addr{netip.MustParseAddr(addr)}, APIServer: name == "api"}
	}
	agent := fakeAgent{lists: make(chan []*workload.Node, 2)}
	agent.lists <- []*workload.Node{node("n1", "192.0.2.1"), node("n2", "192.0.2.2"), node("n3", "192.0.2.3"), node("api", "192.0.2.9")}
	agent.lists <- []*workload.Node{node("n1", "192.0.2.1"), node("n2", "2001:db8::2")}
	s := &Server{Flows: ring.New(&flow.Origin{Cluster: "c", Node: "n1"}, 1024), Agent: agent, Socket: "@" + rand.Text(), Addr: netip.MustParseAddrPort("[::]:4244")}
	s.Flows.Status().Origin.Labels = func() labels.LabelArray { return labels.NewLabelArray(labels.New(labels.SourceK8s, "zone", "a")) }
	for _, f := range flows {
		s.Flows.Put(f)
	}
	l, err := net.Listen("unix", s.Socket)
	require.NoError(t, err)
	go transport.Serve(t.Context(), l, "", transport.Handler(s), slog.New(slog.DiscardHandler))
	return transport.NewClient(transport.Target{Address: "unix://" + s.Socket}), s.Flows
}

func request(t *testing.T, text string) *observerpb.GetFlowsRequest {
	t.Helper()
	r := &observerpb.GetFlowsRequest{}
	require.NoError(t, prototext.Unmarshal([]byte(text), r))
	return r
}

func getFlows(t *testing.T, c *transport.Client, r *observerpb.GetFlowsRequest) (flows []*flowpb.Flow, err error) {
	err = c.EachFlow(t.Context(), r, nil, func(m *observerpb.GetFlowsResponse) error {
		if m.GetFlow() != nil {
			flows = append(flows, m.GetFlow())
		}
		return nil
	})
	return flows, err
}

// numbers writes the numbers of flows in the history, with a "d" after drop messages.
func numbers(flows ...*flowpb.Flow) string {
	var words []string
	for _, f := range flows {
		words = append(words, fmt.Sprint(f.Time.Seconds-dawn.Unix(), map[int32]string{1: "d"}[f.EventType.Type]))
	}
	return strings.Join(words, " ")
}
