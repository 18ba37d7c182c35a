package metrics

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/weirnet/weir/pkg/flow/drop"
)

// relabel changes the labels of a series.
type relabel func(prometheus.Labels)

// alias is a second name of a metric, for dashboards and rules that were written for Cilium.
type alias struct {
	name, of string
	labels   []relabel
}

func aliases() []alias {
	as := func(name, of string, labels ...relabel) alias { return alias{name, "weir_" + of, labels} }
	direction, verdict := move("direction", "direction", strings.ToUpper), move("outcome", "verdict", strings.ToUpper)
	reason := move("reason", "reason", words(drop.Policy.String(), "Policy denied", drop.PolicyDeny.String(), "Policy denied by denylist",
		drop.InvalidSource.String(), "Invalid source ip", drop.UnknownL3.String(), "Unsupported L3 protocol", drop.MissedTailCall.String(), "Missed tail call",
		drop.CTCreate.String(), "CT: Map insertion failed", drop.NoServiceBackend.String(), "Service backend not found"))
	protocol := move("protocol", "protocol", words("ICMP", "ICMPv4"))
	mapName := move("map", "map_name", words("ct4", "ct4_global", "ct6", "ct6_global"))
	return []alias{
		as("cilium_endpoint", "endpoints", set("state", "")),
		as("cilium_endpoint_state", "endpoints", func(l prometheus.Labels) { l["endpoint_state"] = l["state"] }),
		as("cilium_endpoint_regenerations_total", "endpoint_builds_total"),
		as("cilium_endpoint_regeneration_time_stats_seconds", "endpoint_build_seconds", set("scope", "total")),
		as("cilium_policy", "policies"),
		as("cilium_policy_max_revision", "policy_revision"),
		as("cilium_policy_change_total", "policy_changes_total", set("outcome", "success")),
		as("cilium_policy_endpoint_enforcement_status", "endpoint_enforcement"),
		as("cilium_policy_implementation_delay", "policy_delay_seconds", set("source", "all")),
		as("cilium_policy_l7_total", "l7_requests_total", move("outcome", "rule", words("dropped", "denied", "audit", "forwarded")), move("protocol", "proxy_type", words("http", "envoy", "dns", "fqdn"))),
		as("cilium_proxy_upstream_reply_seconds", "http_request_duration_seconds", set("protocol_l7", "http"), set("scope", "upstreamTime"), set("error", "allow")),
		as("cilium_drop_count_total", "drop_packets_total", direction, reason),
		as("cilium_drop_bytes_total", "drop_bytes_total", direction, reason),
		as("cilium_forward_count_total", "forward_packets_total", direction),
		as("cilium_forward_bytes_total", "forward_bytes_total", direction),
		as("cilium_bpf_map_pressure", "map_fill_ratio", mapName),
		as("cilium_datapath_conntrack_gc_entries", "conntrack_entries", set("status", "alive")),
		as("cilium_identity", "identities", set("type", "node_local")),
		as("cilium_ip_addresses", "pool_used_addresses"),
		as("cilium_ipam_capacity", "pool_addresses"),
		as("cilium_agent_bootstrap_seconds", "restart_seconds", set("scope", "overall"), set("outcome", "success")),
		as("cilium_bpf_map_ops_total", "map_writes_total", mapName),
		as("cilium_datapath_conntrack_gc_runs_total", "conntrack_sweeps_total", move("outcome", "status", words("success", "completed", "fail", "uncompleted"))),
		as("cilium_datapath_conntrack_gc_duration_seconds", "conntrack_sweep_seconds"),
		as("cilium_api_process_time_seconds", "api_request_seconds"),
		as("cilium_agent_api_process_time_seconds", "api_request_seconds"),
		as("cilium_fqdn_selectors", "fqdn_selectors"),
		as("cilium_fqdn_gc_deletions_total", "fqdn_gc_deletions_total"),
		as("cilium_kubernetes_events_received_total", "kubernetes_events_total", move("kind", "scope", words())),
		as("cilium_k8s_client_api_calls_total", "kubernetes_requests_total", set("method", "GET"), move("status", "return_code", words())),
		as("cilium_event_ts", "last_event_timestamp_seconds"),
		as("hubble_flows_processed_total", "flows_total", verdict, protocol, func(l prometheus.Labels) { l["subtype"] = l["type"] },
			move("type", "type", words("verdict", "PolicyVerdict", "audit", "PolicyVerdict", "drop", "Drop", "end", "Trace", "l7", "L7"))),
		as("hubble_drop_total", "flow_drops_total", protocol, move("reason", "reason", words(drop.Policy.String(), "POLICY_DENIED", drop.PolicyDeny.String(), "POLICY_DENY"))),
		as("hubble_tcp_flags_total", "flow_tcp_flags_total"),
		as("hubble_icmp_total", "flow_icmp_total"),
		as("hubble_port_distribution_total", "flow_ports_total", protocol),
		as("hubble_flows_to_world_total", "flows_to_world_total", verdict, protocol),
		as("hubble_http_requests_total", "http_requests_total"),
		as("hubble_http_request_duration_seconds", "http_request_duration_seconds"),
		as("hubble_dns_queries_total", "dns_queries_total"),
		as("hubble_dns_responses_total", "dns_responses_total"),
		as("hubble_dns_response_types_total", "dns_response_types_total"),
		as("hubble_lost_events_total", "flow_lost_events_total", move("source", "source", words("kernel", "perf_event_ring_buffer", "reader", "hubble_ring_buffer"))),
	}
}

// set gives a label a fixed value; an empty one removes the label.
func set(name, value string) relabel { return func(l prometheus.Labels) { l[name] = value } }

// move renames a label and translates its value.
func move(from, to string, translate func(string) string) relabel {
	return func(l prometheus.Labels) {
		value := translate(l[from])
		delete(l, from)
		l[to] = value
	}
}

// words translates by pairs of an old and a new value, and keeps other values.
func words(pairs ...string) func(string) string {
	table := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		table[pair[0]] = pair[1]
	}
	return func(value string) string { return cmp.Or(table[value], value) }
}

// withAliases adds the aliases to each scrape.
func withAliases(native prometheus.Gatherer) prometheus.Gatherer {
	all := aliases()
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := native.Gather()
		for _, a := range all {
			if i := slices.IndexFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == a.of }); i >= 0 {
				families = append(families, a.copy(families[i]))
			}
		}
		return families, err
	})
}

// copy returns a metric under the alias. Counters and gauges that get equal labels are added up.
func (a alias) copy(f *dto.MetricFamily) *dto.MetricFamily {
	out := &dto.MetricFamily{Name: &a.name, Help: f.Help, Type: f.Type}
	byLabels := map[string]*dto.Metric{}
	for _, m := range f.Metric {
		labels := prometheus.Labels{}
		for _, l := range m.Label {
			labels[l.GetName()] = l.GetValue()
		}
		for _, change := range a.labels {
			change(labels)
		}
		maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
		key := fmt.Sprintf("%q", labels)
		sum := byLabels[key]
		if sum == nil {
			sum = &dto.Metric{Histogram: m.Histogram}
			for _, name := range slices.Sorted(maps.Keys(labels)) {
				sum.Label = append(sum.Label, &dto.LabelPair{Name: &name, Value: new(labels[name])})
			}
			byLabels[key], out.Metric = sum, append(out.Metric, sum)
		}
		if m.Counter != nil {
			sum.Counter = &dto.Counter{Value: new(sum.Counter.GetValue() + m.Counter.GetValue())}
		} else if m.Gauge != nil {
			sum.Gauge = &dto.Gauge{Value: new(sum.Gauge.GetValue() + m.Gauge.GetValue())}
		}
	}
	return out
}
