package cluster

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// ForeignSteps replace Plan and Steps if another plugin connects the nodes. The first one changes only the
// ipcache. Run it once before the ipcache starts.
func (c *Cluster) ForeignSteps() []upkeep.Step {
	prefixes := upkeep.Step{
		Name:   "Pod prefixes",
		Topic:  upkeep.TopicNetwork,
		Codes:  []string{codePodCIDRs},
		Due:    c.outdated,
		Ensure: c.followForeign,
	}
	return []upkeep.Step{prefixes, c.unguardedStep(), c.tableStep(), c.bootStep()}
}

// foreignRules returns no rules while all pods are audited, because audit alters no packet.
func (c *Cluster) foreignRules() (r ruleset.Rules) {
	if !c.cfg.Chained.EnforcesAny() {
		return r
	}

	r.Chained.Enforces = true
	for p := range c.unknown {
		r.Chained.Pods = append(r.Chained.Pods, p)
	}
	slices.SortFunc(r.Chained.Pods, netip.Prefix.Compare)
	if g := c.guards; g != nil && len(g.unguarded) > 0 {
		r.Chained.Unguarded, r.Chained.Exposed = g.unguarded, g.exposed
	}
	return r
}

func (c *Cluster) followForeign(context.Context) (r upkeep.Result, err error) {
	var k surroundings
	k.addresses, err = link.Addresses()
	if err != nil || !c.synced() {
		return r, err
	}

	txn := c.tables.DB.ReadTxn()
	rows := statedb.Collect(c.tables.Nodes.All(txn))
	hosts := hostAddressesOf(rows)
	rows = slices.DeleteFunc(rows, func(n *workload.Node) bool { return n.APIServer })

	nodes := make([]Node, len(rows))
	for i, row := range rows {
		nodes[i].Node = row
		state := Routed
		if row.Local {
			state = Local
		}
		for _, p := range row.PodCIDRs {
			nodes[i].Paths = append(nodes[i].Paths, Path{Prefix: p, State: state})
		}
	}

	unshared := slices.DeleteFunc(paths(nodes), func(p *Path) bool { return hosts.firstIn(p.Prefix).IsValid() })
	var podCIDRs []netip.Prefix
	podCIDRs, r.Warnings = hosts.checkPodCIDRs(c.cfg.PodCIDRs)
	c.publishToIPCache(foreignIdentities(unshared, k), podCIDRs)

	c.revision, _ = c.tables.NodeNetworks(txn)
	c.planned = true
	c.shown.Store(&nodes)

	if pod := c.podOutside(txn, paths(nodes)); len(c.cfg.PodCIDRs) == 0 && pod.IsValid() && !hosts.mayShareRange(pod, rows) {
		r.Warnings = []health.Warning{{
			Code: codePodCIDRs,
			Text: "pods have addresses outside the podCIDRs of the Nodes, so a new pod counts as world until its address is known",
			Next: "set pod-cidrs to the prefixes from which the other plugin takes addresses, " +
				"but only if no other host can have an address in them",
		}}
	}
	return r, nil
}

// podOutside returns an address outside the prefixes of the paths from a sample of the pods, or the zero value.
func (c *Cluster) podOutside(txn statedb.ReadTxn, all []*Path) netip.Addr {
	left := 32
	for pod := range c.tables.Pods.All(txn) {
		if pod.HostNetwork || pod.Ended() || len(pod.IPs) == 0 || c.hasLostNode(txn, pod) {
			continue
		}
		if !slices.ContainsFunc(all, func(p *Path) bool { return p.Prefix.Contains(pod.IPs[0]) }) {
			return pod.IPs[0]
		}
		left--
		if left == 0 {
			break
		}
	}
	return netip.Addr{}
}

// hasLostNode reports whether a pod's Node is deleted. Kubernetes deletes such pods about a minute later.
func (c *Cluster) hasLostNode(txn statedb.ReadTxn, pod *workload.Pod) bool {
	_, _, exists := c.tables.Nodes.Get(txn, tables.NodeByName.Query(pod.Node))
	return pod.Node != "" && !exists
}

// foreignIdentities gives the pod prefixes the identity unknown-pod. A node may send from the first
// two addresses of its prefix, as from flannel.1 and cni0. Other plugins give them to pods, so each
// counts as remote-node only if this node has the same address of its own prefix.
func foreignIdentities(all []*Path, k surroundings) map[netip.Prefix]ipcache.Metadata {
	out := map[netip.Prefix]ipcache.Metadata{}
	for _, p := range all {
		out[p.Prefix] = ipcache.Metadata{Identity: identity.ReservedUnknownPod}
	}

	for _, addressOf := range []func(netip.Prefix) netip.Addr{netip.Prefix.Addr, workload.DefaultGateway} {
		if !slices.ContainsFunc(all, func(p *Path) bool { return p.State == Local && k.has(addressOf(p.Prefix)) }) {
			continue
		}
		for _, p := range all {
			if a := addressOf(p.Prefix); p.State != Local && p.Prefix.Contains(a) {
				out[netip.PrefixFrom(a, a.BitLen())] = ipcache.Metadata{Identity: identity.ReservedRemoteNode}
			}
		}
	}
	return out
}
