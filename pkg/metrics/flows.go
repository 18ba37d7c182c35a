package metrics

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/mesh"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

const pruneEvery = 15 * time.Second

// contextLabels are the labels that the metrics of flows can get, in the order of contextOf.
var contextLabels = []string{
	"source_namespace", "source_workload", "source_pod", "destination_namespace", "destination_workload", "destination_pod", "traffic_direction",
}

// CheckContext refuses names that are not context labels.
func CheckContext(names []string) error {
	for _, name := range names {
		if !slices.Contains(contextLabels, name) {
			return fmt.Errorf("%q is not known; give some of %s", name, strings.Join(contextLabels, ", "))
		}
	}
	return nil
}

// Flows counts the flows of a history.
type Flows struct {
	context []int // indexes of contextLabels
	all     []*bounded

	flows, drops, flags, icmp, ports, world, verdicts, bytes, lost *bounded
	requests, http, latency, queries, responses, records           *bounded
}

// NewFlows returns the metrics of flows with these context labels; see CheckContext.
func NewFlows(context []string) *Flows {
	m := &Flows{}
	var names []string
	for i, name := range contextLabels {
		if slices.Contains(context, name) {
			m.context, names = append(m.context, i), append(names, name)
		}
	}
	keep := func(vec *prometheus.MetricVec, limit int) *bounded {
		m.all = append(m.all, &bounded{vec, limit, map[string]*series{}})
		return m.all[len(m.all)-1]
	}
	plain := func(name, help string, labels ...string) *bounded {
		return keep(prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weir_" + name, Help: help}, labels).MetricVec, maxSeries)
	}
	counter := func(name, help string, labels ...string) *bounded {
		return plain(name, help, append(labels, names...)...)
	}
	m.flows = counter("flows_total", "Flows about traffic.", "type", "outcome", "protocol")
	m.drops = counter("flow_drops_total", "Dropped packets that have a flow.", "reason", "protocol")
	m.flags = counter("flow_tcp_flags_total", "TCP flags of judged and dropped packets; later packets of a connection have no flow.", "flag", "family")
	m.icmp = counter("flow_icmp_total", "Verdicts and drops of ICMP.", "type", "family")
	m.ports = counter("flow_ports_total", "Verdicts that let a connection pass, by destination port.", "port", "protocol")
	m.world = counter("flows_to_world_total", "Verdicts and drops of traffic to addresses outside the cluster.", "outcome", "protocol")
	m.verdicts = counter("policy_verdicts_total", "Verdicts by the policy that decided; a default deny counts for each policy that isolates.", "policy", "verdict", "direction")
	m.bytes = counter("flow_bytes_total", "Bytes of the connections that have ended.", "protocol")
	m.requests = counter("l7_requests_total", "Requests that the proxy judged.", "outcome", "protocol")
	m.http = counter("http_requests_total", "HTTP requests.", "method", "reporter", "protocol", "status")
	m.queries = counter("dns_queries_total", "DNS queries.", "qtypes")
	m.responses = counter("dns_responses_total", "Answers to DNS queries.", "qtypes", "rcode")
	m.records = counter("dns_response_types_total", "DNS answers with addresses, by the type of their records.", "qtypes", "type")
	m.lost = plain("flow_lost_events_total", "Events that the metrics of flows lack.", "source")
	m.latency = keep(prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weir_http_request_duration_seconds", Help: "Time until the head of the response, for requests that passed.",
	}, append([]string{"method", "reporter"}, names...)).MetricVec, maxSeries/(len(prometheus.DefBuckets)+3))
	for at := range flow.LossProxy + 1 {
		m.lost.add(0, time.Time{}, nil, []string{at.String()})
	}
	return m
}

// Run counts flows until ctx ends. gone reports whether the pod namespace/name was deleted.
func (m *Flows) Run(ctx context.Context, history *ring.Ring, gone func(pod string) bool) {
	cursor := history.Open(ring.Query{From: 1, Follow: true})
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, pruneEvery)
		_ = cursor.Each(round, func(f *flow.Flow) error { m.count(f); return nil }, nil) // ends with the round
		cancel()
		for _, b := range m.all {
			b.prune(time.Now(), gone)
		}
	}
}

// contextOf returns the values of the context labels, and the pods among them.
func (m *Flows) contextOf(f *flow.Flow) (values, pods []string) {
	name := func(s string) string { return s[strings.Index(s, "/")+1:] }
	from, to := f.Source.End, f.Destination.End
	all := [...]string{from.Namespace(), from.Workload, from.Pod, to.Namespace(), to.Workload, to.Pod, f.Direction.String()}
	for _, i := range m.context {
		values = append(values, name(all[i]))
		// Nothing tells when a peer's pod is gone, so its series stay until room is needed.
		if all[i] != "" && strings.HasSuffix(contextLabels[i], "_pod") && mesh.PeerOf(all[i]) == "" {
			pods = append(pods, all[i])
		}
	}
	return values, pods
}

// adder adds to a metric, with the context of a flow after the given labels.
type adder func(to *bounded, value float64, labels ...string)

func (m *Flows) count(f *flow.Flow) {
	if f.Type == flow.Lost {
		m.lost.add(float64(f.Lost), f.Time, nil, []string{f.Loss.String()})
	}
	if !f.HasPeers() {
		return
	}
	context, pods := m.contextOf(f)
	add := func(to *bounded, value float64, labels ...string) {
		to.add(value, f.Time, pods, append(labels, context...))
	}
	add(m.flows, 1, f.Type.String(), f.Outcome(), f.Protocol.String())
	switch {
	case f.Closed != nil:
		add(m.bytes, float64(f.Closed.Bytes), f.Protocol.String())
	case f.L7 != nil:
		m.countRequest(f, add)
	default:
		m.countPacket(f, add)
	}
}

func (m *Flows) countPacket(f *flow.Flow, add adder) {
	protocol, outcome, family := f.Protocol.String(), f.Outcome(), "IPv4"
	if f.Source.Addr.Is6() {
		family = "IPv6"
	}
	if f.Type == flow.Drop {
		add(m.drops, 1, f.Reason.String(), protocol)
	}
	if flag := tcpFlag(f.TCPFlags); flag != "" {
		add(m.flags, 1, flag, family)
	}
	if f.Protocol.IsICMP() {
		add(m.icmp, 1, cmp.Or(f.Protocol.ICMPName(f.ICMPType), strconv.Itoa(int(f.ICMPType))), family)
	}
	if outcome != "dropped" {
		add(m.ports, 1, strconv.Itoa(int(f.Destination.Port)), protocol)
	}
	if f.Destination.Labels.HasWorld() {
		add(m.world, 1, outcome, protocol)
	}
	if f.Ref == nil || !f.OfConnection() {
		return
	}
	verdict := f.Verdict.String()
	if f.Type == flow.Audit {
		verdict = outcome
	}
	if f.Ref.Kind == policytypes.KindPolicy {
		add(m.verdicts, 1, f.Ref.Resource.ID(), verdict, f.Direction.String())
	}
	for _, p := range f.Ref.Isolated {
		add(m.verdicts, 1, p.ID(), verdict, f.Direction.String())
	}
}

// tcpFlag names a segment that opens or closes a connection; empty for all others.
func tcpFlag(flags flow.TCPFlags) string {
	const fin, syn, rst, ack = 0x01, 0x02, 0x04, 0x10
	switch {
	case flags&rst != 0:
		return "RST"
	case flags&fin != 0:
		return "FIN"
	case flags&syn == 0:
		return ""
	case flags&ack != 0:
		return "SYN-ACK"
	}
	return "SYN"
}

// Clients choose methods and types freely, so all but these count as "other".
var (
	methods    = []string{"GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"}
	queryTypes = []string{"A", "AAAA", "CNAME", "HTTPS", "MX", "NS", "PTR", "SOA", "SRV", "SVCB", "TXT"}
	rcodes     = []string{"No Error", "Format Error", "Server Failure", "Non-Existent Domain", "Not Implemented", "Query Refused", "other"}
)

func oneOf(known []string, value string) string {
	if slices.Contains(known, value) {
		return value
	}
	return "other"
}

func (m *Flows) countRequest(f *flow.Flow, add adder) {
	if h := f.L7.HTTP; h != nil {
		method, reporter := oneOf(methods, h.Method), "client"
		if f.Direction == policytypes.Ingress {
			reporter = "server"
		}
		add(m.requests, 1, f.Outcome(), "http")
		add(m.http, 1, method, reporter, h.Protocol, strconv.Itoa(h.Status))
		if f.Outcome() != "dropped" {
			add(m.latency, f.L7.Latency.Seconds(), method, reporter)
		}
	}
	if f.L7.TLS != nil {
		add(m.requests, 1, f.Outcome(), "tls")
	}
	if d := f.L7.DNS; d != nil {
		kind := oneOf(queryTypes, d.Type)
		add(m.requests, 1, f.Outcome(), "dns")
		add(m.queries, 1, kind)
		if d.RCode >= 0 {
			add(m.responses, 1, kind, rcodes[min(d.RCode, len(rcodes)-1)])
		}
		if slices.ContainsFunc(d.Addrs, netip.Addr.Is4) {
			add(m.records, 1, kind, "A")
		}
		if slices.ContainsFunc(d.Addrs, netip.Addr.Is6) {
			add(m.records, 1, kind, "AAAA")
		}
	}
}
