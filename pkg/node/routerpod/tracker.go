package routerpod

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/maps/routermap"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// pause bounds the work in a cluster whose pods change all the time.
const pause = 200 * time.Millisecond

// Settings are those of the agent that concern router pods.
type Settings struct {
	Grants []Grant
	Ranges []netip.Prefix // of pods and cluster IPs
}

// Tracker must not be changed after its first use.
type Tracker struct {
	Settings
	Node    string
	Chained bool
	Tables  *tables.Tables
	Maps    *routermap.Maps
	Loader  *loader.Loader // not used if Chained
	// Found stands for the endpoints until Run, so that a restart does not interrupt a router.
	Found []endpoint.Record

	endpoints atomic.Pointer[endpointmanager.Manager]
	admitted  map[netip.Prefix]int // by the last Admit; nil: there was none, or it failed
}

// Placements returns where the prefixes belong now. It may be called from any goroutine.
func (t *Tracker) Placements() []Placement {
	if len(t.Grants) == 0 {
		return nil
	}

	txn := t.Tables.DB.ReadTxn()
	return Cluster{
		Node:     t.Node,
		Chained:  t.Chained,
		Links:    t.links(),
		Ranges:   t.Ranges,
		Nodes:    append(statedb.Collect(t.Tables.Nodes.All(txn)), t.Tables.PeerNodes(txn)...),
		Pods:     statedb.Collect(t.Tables.Pods.All(txn)),
		Services: statedb.Collect(t.Tables.Services.All(txn)),
	}.Place(t.Grants)
}

// links returns the newest link of each local pod.
func (t *Tracker) links() map[string]int {
	links := map[string]int{}
	add := func(s endpoint.Spec) { links[s.Pod.String()] = max(links[s.Pod.String()], s.IfIndex) }

	endpoints := t.endpoints.Load()
	if endpoints == nil {
		for _, r := range t.Found {
			add(r.Spec)
		}
		return links
	}

	for _, r := range endpoints.Rows() {
		if r.State.Alive() && (r.Enforces() || r.Restored) { // before that, its link is down
			add(r.Spec)
		}
	}
	return links
}

// Run calls changed after each change of the placements, until ctx ends. The endpoints must have been restored.
func (t *Tracker) Run(ctx context.Context, endpoints *endpointmanager.Manager, changed func()) {
	if len(t.Grants) == 0 {
		<-ctx.Done()
		return
	}

	local := make(chan struct{}, 1)
	endpoints.Observe(func(endpointmanager.Event) { wait.Signal(local) })
	t.endpoints.Store(endpoints)

	var last []Placement
	for {
		txn := t.Tables.DB.ReadTxn()
		_, nodes := t.Tables.NodeNetworks(txn)
		_, pods := t.Tables.Pods.AllWatch(txn)
		_, services := t.Tables.Services.AllWatch(txn)
		if now := t.Placements(); !slices.Equal(now, last) {
			last = now
			changed()
		}

		time.Sleep(pause)
		select {
		case <-ctx.Done():
			return
		case <-nodes:
		case <-pods:
		case <-services:
		case <-local:
		}
	}
}

// Admit lets exactly these links use these prefixes. repaired means that somebody has changed the
// maps since the last call. It is for one caller at a time.
func (t *Tracker) Admit(ctx context.Context, links map[netip.Prefix]int) (repaired bool, _ error) {
	same := t.admitted != nil && maps.Equal(t.admitted, links)
	t.admitted = nil

	replaced, err := t.Maps.Replace(links)
	var programs map[string]loader.Program
	if err == nil && len(links) > 0 && !t.Chained {
		programs, err = t.Loader.Shared(ctx, loader.Router)
	}
	if err != nil {
		return false, err
	}

	set, err := t.Maps.SetPrograms(programs["from"], programs["to"])
	if err == nil {
		t.admitted = links
	}
	return same && (replaced || set), err
}
