package router

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// sweepPause follows each reading of netfilter's connections, which is dear on a busy node.
const sweepPause = time.Second

// Settings of the egress gateway.
type Settings struct {
	Node          string
	Port          uint16
	Pools         []netip.Prefix // of this node's pods
	Inside        []netip.Prefix // of the cluster, beside those of the nodes
	Unmasqueraded []netip.Prefix // outside destinations that see the addresses of pods
	UnderlayIPv6  bool           // the outer family if both nodes have both
	StateDir      string
}

// Config is what a Router needs. All fields are required.
type Config struct {
	Settings
	Log       *slog.Logger
	Warnings  *health.Registry
	Tables    *tables.Tables
	Cluster   *cluster.Cluster
	Failover  *Follower
	Policies  func() (revision uint64, _ []*types.Policy)
	Endpoints func() []*endpoint.Row
	Lost      func(pod labels.LabelArray) bool // whether a lost policy may select a pod
}

// Router keeps the policies in force. It is safe for concurrent use.
type Router struct {
	cfg     Config
	changed chan struct{}
	stale   chan struct{} // some connections may be stale

	wanted  atomic.Pointer[kernel.State] // is stored before it is written
	current atomic.Pointer[outcome]      // nil: there was no sync

	withoutPort atomic.Uint64 // see WatchPorts

	mu       sync.Mutex // for one sync at a time, and for the fields below
	writer   *kernel.Writer
	moved    map[string]bool      // the exits that have moved since the last sweep
	network  *network             // nil: it must be read
	readHost func() (host, error) // nil: likewise
	traffic  trafficWatch
}

// outcome is the result of a sync.
type outcome struct {
	*layout
	err error

	policies []*types.Policy
	nodes    statedb.Revision
	plan     *plan.Plan
	pods     map[netip.Addr]localPod
}

// New returns a Router that changes nothing yet.
func New(cfg Config) *Router {
	return &Router{cfg: cfg, changed: make(chan struct{}, 1), stale: make(chan struct{}, 1), writer: kernel.NewWriter(cfg.StateDir)}
}

// Wake makes Run look at the policies, the endpoints and the living gateways. It does not wait.
func (r *Router) Wake() { wait.Signal(r.changed) }

// Forget is called when an endpoint has gone. It does not wait.
func (r *Router) Forget() {
	if o := r.current.Load(); o == nil || !o.plan.Empty() {
		r.Wake()
	}
}

// Run follows all changes until ctx ends.
func (r *Router) Run(ctx context.Context) {
	for {
		_, nodesChanged := r.cfg.Tables.Nodes.AllWatch(r.cfg.Tables.DB.ReadTxn())
		r.mu.Lock()
		r.sync(ctx)
		r.mu.Unlock()

		select {
		case <-ctx.Done():
			return
		case <-nodesChanged:
		case <-r.changed:
		}
	}
}

// EndConnections ends those that a change has made stale, and hands moved ones to their new gateway, until ctx ends.
func (r *Router) EndConnections(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.stale:
		}

		r.mu.Lock() // so the state is in the kernel
		written, moved := r.wanted.Load(), r.moved
		r.moved = nil
		r.mu.Unlock()

		handover, err := kernel.FindHandover(moved, written)
		err = errors.Join(err, kernel.EndStaleConnections(r.wanted.Load))
		if err := handover.Send(); err != nil {
			r.cfg.Log.Warn("Some connections resume on their new egress gateway only when their pod sends", "error", err)
		}

		r.warnOfSweep(err)
		if err != nil {
			wait.Signal(r.stale)
		}
		wait.Sleep(ctx, sweepPause)
	}
}

// noteMoves counts each move, because an address may leave a gateway and return to it between two sweeps.
func (r *Router) noteMoves(before, now *kernel.State) {
	if moved := kernel.MovedExits(before, now); moved != nil {
		maps.Copy(moved, r.moved)
		r.moved = moved
	}
}

// Route returns when an endpoint has the routes of the policies in force. It fails only for a pod that one selects.
func (r *Router) Route(ctx context.Context, row *endpoint.Row) error {
	// A sync that is under way may be removing the routes of a former pod with the same address.
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.covers(row) { // by the sync of another build
		return nil
	}
	if o := r.sync(ctx); len(o.plan.ExitsOf(r.podOf(row))) > 0 {
		return o.err
	}
	return nil
}

// covers reports whether the last sync has put the endpoint's present exits in force.
func (r *Router) covers(row *endpoint.Row) bool {
	o := r.current.Load()
	if o == nil || o.err != nil || !slices.Equal(o.policies, r.policies()) {
		return false
	}

	exits := o.plan.ExitsOf(r.podOf(row))
	differs := func(a netip.Addr) bool { return !slices.Equal(o.pods[a].exits, exits) || o.pods[a].former != nil }
	return !slices.ContainsFunc(row.Addrs(), differs)
}

func (r *Router) podOf(row *endpoint.Row) plan.Pod {
	return plan.Pod{Key: row.Pod.String(), Labels: row.Labels, Node: r.cfg.Node}
}

// policies returns those of the egress gateway.
func (r *Router) policies() (out []*types.Policy) {
	_, all := r.cfg.Policies()
	for _, p := range all {
		if p.Gateway != nil {
			out = append(out, p)
		}
	}
	return out
}

// Step repairs the kernel, and follows the addresses of the nodes. It must come after the steps of pkg/node/cluster.
func (r *Router) Step() upkeep.Step {
	return upkeep.Step{Name: "Egress gateway", Ensure: func(ctx context.Context) (result upkeep.Result, _ error) {
		r.mu.Lock()
		defer r.mu.Unlock()

		err := r.writer.Check(ctx, &result)
		r.network = nil
		r.readHost = nil
		r.traffic.note(r.writer.Traffic(ctx), time.Now())
		r.sync(ctx)
		if len(result.Changed) > 0 { // a connection may have begun without its translation
			wait.Signal(r.stale)
		}
		return result, err
	}}
}

// sync decides everything again, and writes what has changed. A failure becomes a warning, and the Step tries again.
func (r *Router) sync(ctx context.Context) *outcome {
	last := cmp.Or(r.current.Load(), &outcome{})
	o := r.decide(last)

	if o.err == nil {
		before := r.wanted.Swap(o.state)
		r.noteMoves(before, o.state)

		// A build that is cancelled must not leave the state of the others half written.
		o.err = r.writer.Apply(context.WithoutCancel(ctx), o.state)

		sameTranslations := before != nil && reflect.DeepEqual(before.Translations, o.state.Translations) && reflect.DeepEqual(before.Reserved, o.state.Reserved)
		if !sameTranslations {
			r.traffic.drops = nil
		}
		if !sameTranslations || last.err != nil || !reflect.DeepEqual(before.Groups, o.state.Groups) || !before.Network.Inside.Equal(o.state.Network.Inside) {
			wait.Signal(r.stale)
		}
	}

	if o.err != nil && last.err == nil {
		r.cfg.Log.Warn("Cannot put the egress gateway policies in force; trying again", "error", o.err)
	}
	r.current.Store(o)
	r.cfg.Failover.Offer(o.failoverGroups(o.problem()))
	r.cfg.Warnings.Replace(code, slices.Concat(o.warnings(), r.traffic.warnings(r.cfg.Port, time.Now()))...)
	return o
}

// decide reads all inputs.
func (r *Router) decide(last *outcome) *outcome {
	txn := r.cfg.Tables.DB.ReadTxn()
	o := &outcome{policies: r.policies(), nodes: r.cfg.Tables.Nodes.Revision(txn), plan: last.plan}
	if o.plan == nil || o.nodes != last.nodes || !slices.Equal(o.policies, last.policies) {
		o.plan = plan.New(o.policies, statedb.Collect(r.cfg.Tables.Nodes.All(txn)))
		r.readHost = nil
	}

	if r.network == nil {
		s := r.cfg.Settings
		s.Inside = slices.Concat(s.Inside, r.cfg.Cluster.PeerPodCIDRs())
		r.network = new(s.network(r.cfg.Cluster.Nodes(), r.cfg.Cluster.MTU(), r.cfg.Cluster.RouteMTU()))
	}
	if r.readHost == nil {
		r.readHost = lazyHost(r.network.Own)
	}
	o.layout = newLayout(o.plan, *r.network, r.readHost)
	o.chooseGateways(r.cfg.Failover.Choose(o.failoverGroups("")))

	pods, err := r.localPods(o.plan)
	o.pods = map[netip.Addr]localPod{}
	for _, pod := range pods {
		for _, a := range pod.addresses {
			o.pods[a] = pod
		}
	}
	o.err = cmp.Or(err, o.place(pods))
	return o
}

// localPods returns the endpoints, without those whose address a newer one has.
func (r *Router) localPods(p *plan.Plan) (pods []localPod, err error) {
	rows := r.cfg.Endpoints()
	slices.SortStableFunc(rows, func(a, b *endpoint.Row) int { return b.Created.Compare(a.Created) })
	readFormer := sync.OnceValues(kernel.ReadFormer)

	taken := map[netip.Addr]bool{}
	for _, row := range rows {
		addresses := row.Addrs()
		if len(addresses) == 0 || slices.ContainsFunc(addresses, func(a netip.Addr) bool { return taken[a] }) {
			continue
		}
		for _, a := range addresses {
			taken[a] = true
		}

		pod := localPod{addresses: addresses, exits: p.ExitsOf(r.podOf(row))}
		if r.cfg.Lost(row.Labels) {
			tables, failed := readFormer()
			if former, had := tables[addresses[0]]; had {
				pod.former = &former
			}
			err = failed
		}
		pods = append(pods, pod)
	}
	return pods, err
}

func (o *outcome) problem() string {
	if o.err == nil {
		return ""
	}
	return o.err.Error()
}
