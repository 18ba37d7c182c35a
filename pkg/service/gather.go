package service

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func hasClusterIP(s *workload.Service) bool { return len(s.ClusterIPs) > 0 }

// input gives a planner the changes of the tables and of the endpoints.
type input struct {
	cfg     *Config
	planner *loadbalancer.Planner

	services statedb.ChangeIterator[*workload.Service]
	pods     statedb.ChangeIterator[*workload.Pod]
	nodes    statedb.ChangeIterator[*workload.Node]
	// These close when a table has more changes.
	moreServices, morePods, moreNodes, morePeers <-chan struct{}

	// These have the rows of each table that the planner knows; nil: it knows none.
	knownServices, knownPods, knownNodes statedb.ReadTxn

	peerPods []netip.Prefix        // that the planner knows
	proved   func(netip.Addr) bool // likewise
	outdated []string              // likewise

	local     map[uint16]*workload.Pod
	localKeys map[string]bool // of the Pod objects that the endpoints may have
}

func newPlanner(cfg *Config) *loadbalancer.Planner {
	owns := func(service string, f workload.Frontend) bool {
		return cfg.Kernel.Owns(service, f) || cfg.Kernel.Owns(service, lbmap.AsExposed(f))
	}
	return loadbalancer.NewPlanner(loadbalancer.Cluster{
		Node: cfg.Node, Pools: cfg.Pools, Full: cfg.Outside != nil, Tunnel: cfg.Tunnel, Owns: owns, Permit: cfg.Permit,
		Announce: cfg.Announce != nil, EncryptionPort: cfg.EncryptionPort, EgressPort: cfg.EgressPort,
	})
}

func newInput(cfg *Config) (*input, error) {
	in := &input{cfg: cfg, planner: newPlanner(cfg)}
	t := cfg.Tables
	txn := t.DB.WriteTxn(t.Services, t.Pods, t.Nodes)
	defer txn.Commit()
	var errs [3]error
	in.services, errs[0] = t.Services.Changes(txn)
	in.pods, errs[1] = t.Pods.Changes(txn)
	in.nodes, errs[2] = t.Nodes.Changes(txn)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("follow the tables of Services, pods and nodes: %w", err)
	}
	return in, nil
}

func (in *input) close() {
	in.services.Close()
	in.pods.Close()
	in.nodes.Close()
}

// eachChange calls visit with the former and the new version of each changed row; either may be nil.
// It moves known on to now, unless the iterator is behind: a commit is visible before it is announced.
func eachChange[T any](known *statedb.ReadTxn, now statedb.ReadTxn, table statedb.Table[*T], changes statedb.ChangeIterator[*T], key func(*T) statedb.Query[*T], visit func(old, now *T)) <-chan struct{} {
	before := *known
	if before == nil || table.Revision(before) == table.Revision(now) {
		*known = now
	}
	batch, more := changes.Next(now)
	seen := map[*T]bool{} // a row that was deleted and came back is reported twice
	for change := range batch {
		*known = now
		var old *T
		if before != nil {
			old, _, _ = table.Get(before, key(change.Object))
		}
		row, _, _ := table.Get(now, key(change.Object))
		if old != row && !seen[row] {
			visit(old, row)
			seen[row] = row != nil
		}
	}
	return more
}

// gather passes the changes on, and reports whether the own Node is among them. endpoints says that
// these may have changed.
func (in *input) gather(endpoints bool) (ownNode bool) {
	t, txn := in.cfg.Tables, in.cfg.Tables.DB.ReadTxn()
	in.moreNodes = eachChange(&in.knownNodes, txn, t.Nodes, in.nodes,
		func(n *workload.Node) statedb.Query[*workload.Node] { return tables.NodeByName.Query(n.Name) },
		func(old, now *workload.Node) {
			in.planner.SetNode(old, now)
			ownNode = ownNode || cmp.Or(now, old).Name == in.cfg.Node
		})
	_, in.morePeers = t.NodeNetworks(txn)
	in.peerPods = t.PeerPodCIDRs(txn)
	in.planner.SetPeerPods(in.peerPods)
	in.morePods = eachChange(&in.knownPods, txn, t.Pods, in.pods,
		func(p *workload.Pod) statedb.Query[*workload.Pod] { return tables.PodByKey.Query(p.Key()) },
		func(old, now *workload.Pod) {
			in.planner.SetPod(in.withoutEndpoint(old), in.withoutEndpoint(now))
			endpoints = endpoints || in.localKeys[cmp.Or(now, old).Key()]
		})
	if endpoints {
		in.gatherEndpoints(txn)
	}
	in.moreServices = eachChange(&in.knownServices, txn, t.Services, in.services,
		func(s *workload.Service) statedb.Query[*workload.Service] { return tables.ServiceByKey.Query(s.Key()) },
		func(old, now *workload.Service) { in.planner.SetService(cmp.Or(now, old).Key(), now) })
	return ownNode
}

// withoutEndpoint returns a pod if it runs and needs no endpoint of this node, and else nil.
func (in *input) withoutEndpoint(p *workload.Pod) *workload.Pod {
	if p == nil || p.Ended() || !p.HostNetwork && (p.Node == "" || p.Node == in.cfg.Node) {
		return nil
	}
	return p
}

func (in *input) gatherEndpoints(txn statedb.ReadTxn) {
	former := in.local
	in.local, in.localKeys = map[uint16]*workload.Pod{}, map[string]bool{}
	for _, row := range in.cfg.Endpoints() {
		p := in.podOf(txn, row)
		if in.localKeys[p.Key()] = true; !row.State.Alive() || !row.Enforces() && !row.Restored || p.Ended() {
			continue
		}
		if old := former[row.ID]; reflect.DeepEqual(old, p) {
			p = old
		} else {
			in.planner.SetPod(old, p)
		}
		in.local[row.ID] = p
		delete(former, row.ID)
	}
	for _, old := range former {
		in.planner.SetPod(old, nil)
	}
}

// podOf returns the pod of an endpoint, with the endpoint's addresses. Without a Pod object
// it has the labels that the container runtime gave.
func (in *input) podOf(txn statedb.ReadTxn, row *endpoint.Row) *workload.Pod {
	p := workload.Pod{Namespace: row.Pod.Namespace, Name: row.Pod.Name}
	object, _, ok := in.cfg.Tables.Pod(txn, p.Namespace, p.Name)
	if ok && (object.UID == "" || row.Pod.UID == "" || object.UID == row.Pod.UID) {
		p = *object
	} else if !row.PodSeen {
		p.Labels = workload.LabelsOf(row.RequestLabels)
	}
	p.Node, p.IPs = in.cfg.Node, row.Addrs()
	return &p
}
