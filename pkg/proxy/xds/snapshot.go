package xds

import (
	"fmt"
	"net/netip"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	resources "github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/protobuf/encoding/protojson"

	// The types that the templates name.
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/original_dst/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/original_src/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const extension = `"@type": "type.googleapis.com/envoy.extensions.`

const clusterTemplate = `{
"name": "original", "type": "ORIGINAL_DST", "lb_policy": "CLUSTER_PROVIDED", "connect_timeout": "30s",
"connection_pool_per_downstream_connection": true,
"circuit_breakers": {"thresholds": [{"max_connections": 65536, "max_pending_requests": 65536, "max_requests": 65536}]},
"typed_extension_protocol_options": {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
	` + extension + `upstreams.http.v3.HttpProtocolOptions",
	"use_downstream_protocol_config": {"http_protocol_options": {}, "http2_protocol_options": {}}}}}`

// listenerTemplate takes the name, the address, the port and the rules. As in weir-proxy, an
// allowed request has no time limit.
const listenerTemplate = `{
"name": %q, "address": {"socket_address": {"address": %q, "port_value": %d}}, "transparent": true,
"listener_filters": [
	{"name": "envoy.filters.listener.original_dst", "typed_config": {` + extension + `filters.listener.original_dst.v3.OriginalDst"}},
	{"name": "envoy.filters.listener.original_src", "typed_config": {` + extension + `filters.listener.original_src.v3.OriginalSrc"}}],
"filter_chains": [{"filters": [{"name": "envoy.filters.network.http_connection_manager", "typed_config": {
	` + extension + `filters.network.http_connection_manager.v3.HttpConnectionManager",
	"stat_prefix": "weir", "use_remote_address": true, "skip_xff_append": true, "generate_request_id": false,
	"normalize_path": true, "merge_slashes": true, "path_with_escaped_slashes_action": "REJECT_REQUEST",
	"strip_any_host_port": true, "strip_trailing_host_dot": true,
	"common_http_protocol_options": {"headers_with_underscores_action": "REJECT_REQUEST"},
	"request_headers_timeout": "60s", "stream_idle_timeout": "0s", "upgrade_configs": [{"upgrade_type": "websocket"}],
	"route_config": {"validate_clusters": false, "virtual_hosts": [{"name": "all", "domains": ["*"],
		"routes": [{"match": {"prefix": "/"}, "route": {"cluster": "original", "timeout": "0s"}}]}]},
	"http_filters": [
		{"name": "envoy.filters.http.rbac", "typed_config": {` + extension + `filters.http.rbac.v3.RBAC", "rules": %s}},
		{"name": "envoy.filters.http.router", "typed_config": {` + extension + `filters.http.router.v3.Router"}}]}}]}]}`

// Snapshot returns a listener for each address, which enforces the given set of p. Its version
// is the revision of p. It fails for a set that is missing or has DNS rules, and with an
// *l7.RuleError for a rule that a stock Envoy cannot enforce, such as one with a mismatch action.
func Snapshot(p wire.Policy, listeners map[netip.AddrPort]types.L7SetID) (*cache.Snapshot, error) {
	original := new(cluster.Cluster)
	if err := protojson.Unmarshal([]byte(clusterTemplate), original); err != nil {
		return nil, fmt.Errorf("make the cluster: %w", err)
	}
	var all []resources.Resource
	for address, id := range listeners {
		l, err := newListener(address, p.Sets[id])
		if err != nil {
			return nil, fmt.Errorf("translate set %d for Envoy: %w; leave this set to weir-proxy", id, err)
		}
		all = append(all, l)
	}
	return cache.NewSnapshot(fmt.Sprint(p.Revision), map[resource.Type][]resources.Resource{resource.ClusterType: {original}, resource.ListenerType: all})
}

func newListener(address netip.AddrPort, set types.L7Set) (*listener.Listener, error) {
	allowed, err := rules(set)
	if err != nil {
		return nil, err
	}
	text, err := protojson.Marshal(allowed)
	if err != nil {
		return nil, err
	}
	l := new(listener.Listener)
	return l, protojson.Unmarshal(fmt.Appendf(nil, listenerTemplate, address, address.Addr(), address.Port(), text), l)
}
