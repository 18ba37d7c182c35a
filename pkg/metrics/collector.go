package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/version"
)

// packets are the counters of the data plane; metricsmap.Map is one.
type packets interface {
	Dump() ([]metricsmap.Count, error)
}

// connections are the tables of connections; pinned.Maps is one.
type connections interface {
	// Flows counts the connections of IPv4 and IPv6 that the last sweep left; false:
	// there was no sweep yet.
	Flows() (left [2]int, known bool)
}

// endpoints are those of the node; endpointmanager.Manager is one.
type endpoints interface {
	Rows() []*endpoint.Row
}

// policies are those in force; repository.Repository is one.
type policies interface {
	Policies() (revision uint64, all []*policytypes.Policy)
}

// identities are the numbers in use; identity/cache.Cache is one.
type identities interface {
	Count() int
}

// prefixes are those that the kernel knows an identity of; ipcache.IPCache is one.
type prefixes interface {
	Placed() int
}

// Sources are what the metrics are read from. All but Store, Backups, Encryption, OpenDenials and OpenPods are required.
type Sources struct {
	Packets        packets
	Connections    connections
	Endpoints      endpoints
	Policies       policies
	Identities     identities
	Prefixes       prefixes
	Warnings       *health.Registry
	Pools          func() []ipam.PoolStatus
	UnknownEnds    func() (pushedOut, unwatched uint64)
	Exported       func() (written, lost uint64)
	Repairs        func() map[string]uint64 // by the kind of object
	MissedServices func() uint64            // may be nil
	Store          func() sharing.Status    // nil: there is no shared store
	Probes         func() []cluster.Probe
	Backups        func() backupmap.Usage
	Encryption     func() *encryption.Status
	OpenDenials    func() map[string]int          // by the namespace of the client
	OpenPods       func() []pernamespace.Exposure // one for each pod
	// ConntrackSize and IPCacheSize are the entries for which the maps have room.
	ConntrackSize, IPCacheSize uint32
}

var (
	forwardPackets = desc("forward_packets_total", "Packets that passed: egress if a pod of this node sent them, ingress if not.", "direction")
	forwardBytes   = desc("forward_bytes_total", "Bytes of the packets that passed.", "direction")
	dropPackets    = desc("drop_packets_total", "Packets that were dropped: the reasons are those of `weir bpf metrics`.", "direction", "reason")
	dropBytes      = desc("drop_bytes_total", "Bytes of the packets that were dropped.", "direction", "reason")
	lostEvents     = desc("lost_events_total", "Events that `weir monitor` could not show: the ring was full (event-lost), or an endpoint had used up its share of it (event-left-out).", "reason")
	conntrack      = desc("conntrack_entries", "Connections that are tracked, counted at least every 30 seconds.", "family")
	endpointStates = desc("endpoints", "Endpoints of the node.", "state")
	policyCount    = desc("policies", "Policies in force.")
	policyRevision = desc("policy_revision", "Number of the newest change of policy.")
	nameSelectors  = desc("fqdn_selectors", "Different names and patterns in the toFQDNs rules in force.")
	missedServices = desc("service_missed_changes_total", "Services that differed from a plan made afresh, and were repaired.")
	repairs        = desc("drift_repairs_total", "Changes by other programs that the agent reverted, by the kind of object.", "object")
	identityCount  = desc("identities", "Identities in use, without the reserved ones.")
	prefixCount    = desc("ipcache_prefixes", "Prefixes whose identity the kernel knows.")
	warningCount   = desc("warnings", "Warnings of `weir status`, by code and by what they break.", "breaks", "code")
	enforcement    = desc("endpoint_enforcement", "Endpoints by the directions in which they deny by default: none, ingress, egress or both.", "enforcement")
	mapFill        = desc("map_fill_ratio", "How full a map is, from 0 to 1.", "map")
	poolSize       = desc("pool_addresses", "Addresses in the pools for pods.", "family")
	poolUsed       = desc("pool_used_addresses", "Addresses of the pools that are leased.", "family")
	exported       = desc("exported_flows_total", "Flows that the exports have written or lost.", "outcome")
	endsUnknown    = desc("flow_ends_unknown_total", "Connections that the kernel pushed out of a full conntrack table, so that their packets and bytes are not known.")
	endsUnwatched  = desc("flow_ends_unwatched_total", "Connections of a crowded conntrack table that the agent had no room to watch; they may be pushed out uncounted.")
	unprotected    = desc("connections_unprotected", "Open TCP connections that may be evicted, because their client or server holds more than its share.")
	lostOpen       = desc("connections_lost_total", "Open TCP connections that were evicted.")
	nodeProbes     = desc("node_probes", "Addresses of other nodes by the last result of their probes; see `weir node probes`.", "path", "result")
	buildInfo      = desc("build_info", "Always 1, with the version of the agent.", "version")
)

var (
	storeConnected  = desc("store_connected", "1 if the shared store answers. Without such a store, there are no metrics of it.")
	storeEndpoints  = desc("store_endpoints", "Pods of other nodes that are known from the shared store.")
	storeIdentities = desc("store_identities", "Identity numbers in the shared store.")
	storeLosses     = desc("store_losses_total", "Times that the shared store lost the entries of this node.")
	storeMended     = desc("store_mended_total", "Times that a comparison with the shared store found a missed change.")
	storeShared     = desc("store_numbers_shared", "1 if the identity numbers of this node agree with the shared store.")
	storeBehind     = desc("store_unpublished_endpoints", "Pods of this node whose present state is not in the shared store.")
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("weir_"+name, help, labels, nil)
}

// collector reads the sources at each scrape.
type collector struct{ from Sources }

// Describe sends the metrics of the agent.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		forwardPackets, forwardBytes, dropPackets, dropBytes, lostEvents, conntrack, endpointStates, nameSelectors, repairs, missedServices,
		policyCount, policyRevision, identityCount, prefixCount, warningCount, buildInfo,
		enforcement, mapFill, poolSize, poolUsed, exported, endsUnknown, endsUnwatched, unprotected, lostOpen, nodeProbes,
		storeConnected, storeEndpoints, storeIdentities, storeLosses, storeMended, storeShared, storeBehind,
		encryptionPaths, encryptionGeneration, encryptionRotating, openDenials, openPods,
	} {
		to <- d
	}
}

// Collect sends their values.
func (c collector) Collect(to chan<- prometheus.Metric) {
	c.packets(to)
	if left, known := c.from.Connections.Flows(); known {
		gauge(to, conntrack, left[0], "ipv4")
		gauge(to, conntrack, left[1], "ipv6")
		gauge(to, mapFill, min(float64(left[0])/float64(c.from.ConntrackSize), 1), "ct4")
		gauge(to, mapFill, min(float64(left[1])/float64(c.from.ConntrackSize), 1), "ct6")
	}
	gauge(to, mapFill, float64(c.from.Prefixes.Placed())/float64(c.from.IPCacheSize), "ipcache")
	if c.from.Backups != nil {
		u := c.from.Backups()
		gauge(to, mapFill, u.Fill, "backups")
		gauge(to, unprotected, int(u.Unprotected))
		counter(to, lostOpen, uint64(u.Lost))
	}
	c.pools(to)
	c.denials(to)
	c.open(to)
	c.store(to)
	c.probes(to)
	c.encryption(to)
	written, lost := c.from.Exported()
	counter(to, exported, written, "written")
	counter(to, exported, lost, "lost")
	pushedOut, unwatched := c.from.UnknownEnds()
	counter(to, endsUnknown, pushedOut)
	counter(to, endsUnwatched, unwatched)
	var denying [4]int // bit 0 of the index is ingress, bit 1 egress
	states := map[regeneration.State]int{}
	for _, r := range c.from.Endpoints.Rows() {
		states[r.State]++
		denying[denies(r, policytypes.Ingress)|denies(r, policytypes.Egress)<<1]++
	}
	for i, name := range []string{"none", "ingress", "egress", "both"} {
		gauge(to, enforcement, denying[i], name)
	}
	for _, s := range regeneration.States() {
		gauge(to, endpointStates, states[s], string(s))
	}
	revision, all := c.from.Policies.Policies()
	gauge(to, policyCount, len(all))
	gauge(to, policyRevision, revision)
	gauge(to, nameSelectors, len(policytypes.NameSelectors(all)))
	if c.from.MissedServices != nil {
		counter(to, missedServices, c.from.MissedServices())
	}
	for object, count := range c.from.Repairs() {
		counter(to, repairs, count, object)
	}
	gauge(to, identityCount, c.from.Identities.Count())
	gauge(to, prefixCount, c.from.Prefixes.Placed())
	type kind struct{ breaks, code string }
	warnings := map[kind]int{}
	for _, w := range c.from.Warnings.List() {
		warnings[kind{string(w.Breaks), w.Code}]++
	}
	for k, n := range warnings {
		gauge(to, warningCount, n, k.breaks, k.code)
	}
	gauge(to, buildInfo, 1, version.String())
}

// denies returns 1 if an endpoint denies the traffic that no narrower rule matches, or else 0.
func denies(r *endpoint.Row, d policytypes.Direction) int {
	key := policytypes.Key{Direction: d}
	for r.RealizedPolicy[key].Verdict == policytypes.Pass {
		key.Stage = r.RealizedPolicy[key].Next
	}
	if r.RealizedPolicy[key].Verdict == policytypes.Deny {
		return 1
	}
	return 0
}

func (c collector) store(to chan<- prometheus.Metric) {
	if c.from.Store == nil {
		return
	}
	s, one := c.from.Store(), map[bool]int{true: 1}
	gauge(to, storeConnected, one[s.Problem == nil])
	gauge(to, storeShared, one[s.Shared])
	gauge(to, storeIdentities, s.Identities)
	gauge(to, storeEndpoints, s.Endpoints)
	gauge(to, storeBehind, s.Unpublished)
	counter(to, storeLosses, uint64(s.Losses))
	counter(to, storeMended, uint64(s.Mended))
}

func (c collector) probes(to chan<- prometheus.Metric) {
	counts := map[[2]string]int{}
	for _, p := range c.from.Probes() {
		counts[[2]string{string(p.Path), string(p.Result)}]++
	}
	for labels, count := range counts {
		gauge(to, nodeProbes, count, labels[:]...)
	}
}

func (c collector) pools(to chan<- prometheus.Metric) {
	var size4, size6, used4, used6 float64
	for _, p := range c.from.Pools() {
		size4, size6, used4, used6 = size4+float64(p.Size4), size6+float64(p.Size6), used4+float64(p.Used4), used6+float64(p.Used6)
	}
	gauge(to, poolSize, size4, "ipv4")
	gauge(to, poolSize, size6, "ipv6")
	gauge(to, poolUsed, used4, "ipv4")
	gauge(to, poolUsed, used6, "ipv6")
}

// packets sends the counters of the data plane, which go on over restarts of the agent.
func (c collector) packets(to chan<- prometheus.Metric) {
	counts, err := c.from.Packets.Dump()
	if err != nil {
		to <- prometheus.NewInvalidMetric(forwardPackets, err)
		return
	}
	lost := map[drop.Reason]uint64{drop.EventLost: 0, drop.EventLeftOut: 0}
	for _, n := range counts {
		direction, reason := policytypes.Direction(n.Direction).String(), drop.Reason(n.Reason)
		switch reason {
		case drop.Forwarded:
			counter(to, forwardPackets, n.Packets, direction)
			counter(to, forwardBytes, n.Bytes, direction)
		case drop.EventLost, drop.EventLeftOut:
			lost[reason] += n.Packets
		default:
			counter(to, dropPackets, n.Packets, direction, reason.String())
			counter(to, dropBytes, n.Bytes, direction, reason.String())
		}
	}
	for reason, n := range lost {
		counter(to, lostEvents, n, reason.String())
	}
}

func gauge[N int | uint64 | float64](to chan<- prometheus.Metric, d *prometheus.Desc, n N, labels ...string) {
	to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
}

func counter(to chan<- prometheus.Metric, d *prometheus.Desc, n uint64, labels ...string) {
	to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
}
