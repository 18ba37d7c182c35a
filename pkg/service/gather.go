package service

import (
	"slices"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// changes become readable when a part of the input changes. They are nil for parts that do
// not matter.
type changes struct {
	services, pods, nodes, endpoints <-chan struct{}
}

func hasClusterIP(s *workload.Service) bool { return len(s.ClusterIPs) > 0 }

// gather reads the input of a plan.
func (b *Balancer) gather() (loadbalancer.Cluster, changes) {
	t := b.cfg.Tables
	txn := t.DB.ReadTxn()
	services, servicesChanged := t.Services.AllWatch(txn)
	c := loadbalancer.Cluster{Node: b.cfg.Node, Pools: b.cfg.Pools, Ranges: b.ranges, Full: b.cfg.Outside != nil, Tunnel: b.cfg.Tunnel,
		Services: statedb.Collect(services), Owns: b.cfg.Kernel.Owns, Permit: b.cfg.Permit}
	if len(b.ranges) > 0 {
		c.Ranges = slices.Concat(b.ranges, b.discovered)
	}
	if !c.Full && (len(c.Ranges) == 0 || !slices.ContainsFunc(c.Services, hasClusterIP)) {
		return c, changes{services: servicesChanged}
	}
	nodes, nodesChanged := t.Nodes.AllWatch(txn)
	c.Nodes, c.Own = statedb.Collect(nodes), b.cfg.Addresses()
	pods, podsChanged := t.Pods.AllWatch(txn)
	for p := range pods {
		if !p.Ended() && (p.HostNetwork || p.Node != "" && p.Node != c.Node) {
			c.Pods = append(c.Pods, p)
		}
	}
	for _, row := range b.cfg.Endpoints() {
		if p := b.podOf(txn, row); row.State.Alive() && (row.Enforces() || row.Restored) && !p.Ended() {
			c.Pods = append(c.Pods, p)
		}
	}
	return c, changes{servicesChanged, podsChanged, nodesChanged, b.kick}
}

// podOf returns the pod of an endpoint, with the endpoint's addresses. Without a Pod object
// it has the labels that the container runtime gave.
func (b *Balancer) podOf(txn statedb.ReadTxn, row *endpoint.Row) *workload.Pod {
	p := workload.Pod{Namespace: row.Pod.Namespace, Name: row.Pod.Name}
	object, _, ok := b.cfg.Tables.Pod(txn, p.Namespace, p.Name)
	if ok && (object.UID == "" || row.Pod.UID == "" || object.UID == row.Pod.UID) {
		p = *object
	} else if !row.PodSeen {
		p.Labels = workload.LabelsOf(row.RequestLabels)
	}
	p.Node, p.IPs = b.cfg.Node, row.Addrs()
	return &p
}
