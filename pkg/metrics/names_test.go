package metrics

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// expected has the metrics that public dashboards and rules ask for, and some of Weir's own, by
// prefix. Labels follow the name after commas.
var expected = map[string]string{
	"cilium_": `endpoint endpoint_state,state endpoint_regenerations_total,outcome endpoint_regeneration_time_stats_seconds,scope
		policy policy_max_revision policy_change_total,outcome policy_endpoint_enforcement_status,enforcement policy_implementation_delay,source
		policy_l7_total,rule,proxy_type drop_count_total,reason,direction drop_bytes_total forward_count_total,direction forward_bytes_total
		bpf_map_pressure,map_name bpf_map_ops_total,map_name,operation,outcome datapath_conntrack_gc_duration_seconds
		datapath_conntrack_gc_runs_total datapath_conntrack_gc_entries identity,type ip_addresses,family ipam_capacity,family proxy_redirects,protocol
		proxy_upstream_reply_seconds,error,protocol_l7,scope unreachable_nodes node_health_connectivity_status controllers_runs_total,status
		controllers_failing kubernetes_events_received_total k8s_client_api_calls_total kvstore_operations_duration_seconds
		agent_bootstrap_seconds,scope,outcome api_process_time_seconds event_ts,source fqdn_selectors fqdn_gc_deletions_total`,
	"hubble_": `flows_processed_total,type,subtype,verdict drop_total,reason,protocol tcp_flags_total,flag,family http_requests_total,reporter
		http_request_duration_seconds,reporter dns_queries_total dns_responses_total dns_response_types_total icmp_total port_distribution_total
		flows_to_world_total lost_events_total,source`,
	"weir_": `policy_verdicts_total,policy,verdict drift_repairs_total,object dns_hold_timeouts_total restart_seconds flow_ends_unknown_total`,
}

func TestEveryExpectedMetricIsServedOrListedWithAReason(t *testing.T) {
	families, err := withAliases(busy().registry(netip.AddrPort{})).Gather()
	require.NoError(t, err)
	page, err := os.ReadFile("../../docs/metrics.md")
	require.NoError(t, err)
	_, notServed, _ := strings.Cut(string(page), "These names are not served")
	served, listed := 0, 0
	for prefix, metrics := range expected {
		for metric := range strings.FieldsSeq(metrics) {
			words := strings.Split(metric, ",")
			i := slices.IndexFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == prefix+words[0] })
			if i < 0 {
				assert.Regexp(t, "`"+words[0]+"`.* \\| \\w.+ \\|", notServed)
				listed++
				continue
			}
			var labels []string
			for _, l := range families[i].Metric[0].Label {
				labels = append(labels, l.GetName())
			}
			assert.Subset(t, labels, words[1:], prefix+words[0])
			served++
		}
	}
	t.Logf("%d are served, %d listed as not served", served, listed)
}
