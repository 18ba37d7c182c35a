package metrics

import (
	"fmt"
	"log"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

var world = flow.Peer{Port: 80, End: &flow.End{Labels: labels.NewLabelArray(labels.Reserved(labels.NameWorld))}}

// busy returns a server in which every metric has a series.
func busy() *Server {
	s := &Server{From: fake{}.sources(), Timings: NewTimings(), Calls: NewCalls(), Flows: NewFlows(nil), Aliases: true}
	web := policytypes.Resource{Kind: "NetworkPolicy", Namespace: "shop", Name: "web"}
	for _, f := range []flow.Flow{
		{Type: flow.Verdict, Verdict: policytypes.Allow, Protocol: types.ProtoTCP, TCPFlags: 2, Ref: &policytypes.RuleRef{Resource: web}},
		{Type: flow.Drop, Reason: drop.Policy, Protocol: types.ProtoICMP, ICMPType: 8, Ref: &policytypes.RuleRef{Kind: policytypes.KindDefaultDeny, Isolated: []policytypes.Resource{web}}},
		{Type: flow.Ended, Protocol: types.ProtoTCP, Closed: &flow.Closed{Bytes: 900}},
		{Type: flow.Request, Verdict: policytypes.Allow, L7: &flow.L7{Latency: time.Second, HTTP: &flow.HTTP{Method: "BREW", Protocol: "HTTP/1.1", Status: 418}}},
		{Type: flow.Request, L7: &flow.L7{DNS: &flow.DNS{Type: "AAAA", RCode: 5, Addrs: []netip.Addr{netip.IPv6Loopback()}}}},
		{Type: flow.Request, L7: &flow.L7{TLS: &flow.TLS{ServerName: "a.test"}}},
	} {
		f.Source, f.Destination = world, world
		s.Flows.count(&f)
	}
	s.Flows.count(&flow.Flow{Type: flow.Lost, Loss: flow.LossReader, Lost: 7})
	s.Calls.MapWritten("weir_ct4", "delete", os.ErrClosed)
	s.Calls.Swept("ipv6", time.Second, nil)
	s.Calls.Refused("PUT /v1/endpoint/{id}")
	s.Calls.Handled("GET /v1/endpoint/{id}", 2*time.Second)
	s.Calls.KubernetesRequest(403)
	s.Calls.KubernetesEvent("Pod", "ADDED")
	var old *endpoint.Row
	for i, state := range []regeneration.State{"restoring", "regenerating", "waiting-to-regenerate", "regenerating", "ready"} {
		row := &endpoint.Row{State: state, Failures: uint32(min(i/2, 1))}
		s.Timings.EndpointChanged(old, row)
		old = row
	}
	return s
}

func TestFlowsAndAliasesAreServed(t *testing.T) {
	problems, err := testutil.GatherAndLint(busy().registry(netip.AddrPort{}))
	require.NoError(t, err)
	require.Empty(t, problems)
	answer := httptest.NewRecorder()
	busy().handler(netip.AddrPort{}, log.Default()).ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", nil))
	has := func(text, part string) { require.True(t, strings.Contains(text, part), "%s is missing", part) }
	for line := range strings.Lines(`weir_policy_verdicts_total{direction="ingress",policy="NetworkPolicy/shop/web",verdict="allow"} 1
weir_policy_verdicts_total{direction="ingress",policy="NetworkPolicy/shop/web",verdict="deny"} 1
weir_flow_bytes_total{protocol="TCP"} 900
weir_l7_requests_total{outcome="dropped",protocol="tls"} 1
weir_endpoint_builds_total{outcome="fail"} 1
weir_endpoint_builds_total{outcome="success"} 1
cilium_endpoint 3
cilium_bpf_map_ops_total{map_name="ct4_global",operation="delete",outcome="fail"} 1
cilium_datapath_conntrack_gc_runs_total{family="ipv6",status="completed"} 1
cilium_api_process_time_seconds_sum{method="GET",path="/v1/endpoint/{id}"} 2
cilium_k8s_client_api_calls_total{method="GET",return_code="403"} 1
cilium_kubernetes_events_received_total{action="create",scope="Pod"} 1
cilium_endpoint_regeneration_time_stats_seconds_count{scope="total"} 2
cilium_drop_count_total{direction="INGRESS",reason="Policy denied"} 2
cilium_policy_l7_total{proxy_type="fqdn",rule="denied"} 1
hubble_drop_total{protocol="ICMPv4",reason="POLICY_DENIED"} 1
hubble_icmp_total{family="IPv4",type="EchoRequest"} 1
hubble_tcp_flags_total{family="IPv4",flag="SYN"} 1
hubble_http_requests_total{method="other",protocol="HTTP/1.1",reporter="server",status="418"} 1
hubble_dns_responses_total{qtypes="AAAA",rcode="Query Refused"} 1
hubble_lost_events_total{source="hubble_ring_buffer"} 7
`) {
		has(answer.Body.String(), line)
	}
	page, err := os.ReadFile("../../docs/metrics.md")
	require.NoError(t, err)
	for _, a := range aliases() {
		has(answer.Body.String(), "# TYPE "+a.name+" ")
		has(string(page), fmt.Sprintf("| `%s` | `%s` |", a.name, a.of))
	}
}

func TestSeriesAreBoundedUnderChurn(t *testing.T) {
	m, now := NewFlows([]string{"source_pod"}), time.Now()
	churn := func() {
		for i := range maxSeries + 500 {
			m.count(&flow.Flow{Time: now, Type: flow.Request, L7: &flow.L7{}, Source: flow.Peer{End: &flow.End{Pod: fmt.Sprint("jobs/", i)}}, Destination: world})
		}
	}
	after := func(d time.Duration, gone bool) int {
		m.flows.prune(now.Add(d), func(pod string) bool { return gone && pod != "jobs/7" })
		return testutil.CollectAndCount(m.flows)
	}
	churn()
	require.Equal(t, maxSeries+1, after(0, true))
	require.Equal(t, 2, after(podStays, true), "the pod that stays, and other")
	require.Equal(t, 2, after(idleStays, false))
	churn()
	require.Zero(t, after(idleStays, false), "a full metric drops idle series")
}
