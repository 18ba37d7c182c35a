package service

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	grace  = 100 * time.Millisecond // for packets to finish with the former backends, before these are deleted
	retry  = time.Second            // after a round that left work
	resync = time.Minute            // for work that no event announces, such as a port that has become free

	codeService = "service-incomplete"
	codeMaps    = "service-maps"
)

// frontends is a set of maps.
type frontends interface {
	Frontends() []workload.Frontend
	Delete(workload.Frontend) error
	SetGrace(time.Duration)
	Sweep() error
	Repair() (read, damaged int, err error)
}

// kernel is lbmap.Maps.
type kernel interface {
	frontends
	Owns(owner string, f workload.Frontend) bool
	Set(owner string, f workload.Frontend, backends []netip.AddrPort, affinity uint32) error
}

// outside is lbmap.Outside.
type outside interface {
	frontends
	Set(owner string, f workload.Frontend, e lbmap.Exposed) error
}

// Config of a Balancer. All fields but Pools, Tunnel, EncryptionPort, EgressPort, Outside, Written, Exposed, Announce, Permit and AddressesChanged are required.
type Config struct {
	Node      string // name of this node
	Pools     []netip.Prefix
	Tunnel    uint16 // see loadbalancer.Cluster
	Tables    *tables.Tables
	Kernel    kernel
	Outside   outside                      // nil: outside clients are not served
	Written   func([]loadbalancer.Service) // is called after each round
	Warnings  *health.Registry
	Addresses func() []netip.Addr   // of this node
	IsNode    func(netip.Addr) bool // whether the programs take an address for that of any node
	Endpoints func() []*endpoint.Row
	Complete  func() bool // false: the tables may lack objects that were in force

	EncryptionPort   uint16 // see loadbalancer.Cluster
	EgressPort       uint16 // likewise
	Permit           loadbalancer.Permissions
	AddressesChanged <-chan struct{}
	// Exposed gets the result of ListExposed after a change of a health check, a routed address or
	// the own Node. Unlike Written, it costs other changes nothing.
	Exposed func([]loadbalancer.Service)
	// Announce gets the changed plans of each round after their frontends were written, and the result of Complete.
	Announce func(changes []loadbalancer.Change, complete bool)
}

// Balancer writes the Services to the kernel. It is safe for concurrent use.
type Balancer struct {
	cfg    Config
	kick   chan struct{} // an endpoint has changed
	again  chan struct{} // the ranges or the kernel's maps have changed
	first  chan struct{} // closed after the first round
	mu     sync.Mutex    // guards the maps and ranges
	ranges []netip.Prefix
	plans  plans
	missed atomic.Uint64 // see Missed

	discovered []netip.Prefix // ranges of the API server; guarded by mu

	proved   atomic.Pointer[func(netip.Addr) bool] // for the next round; nil: as before
	outdated atomic.Pointer[[]string]              // likewise
	paths    chan struct{}                         // one of them has changed
}

// New returns a Balancer that does nothing before Run.
func New(cfg Config) *Balancer {
	b := &Balancer{cfg: cfg, kick: make(chan struct{}, 1), again: make(chan struct{}, 1), first: make(chan struct{})}
	b.paths = make(chan struct{}, 1)
	for _, side := range b.sides() {
		side.SetGrace(grace)
	}
	return b
}

// EndpointsChanged asks for a round. It does not block.
func (b *Balancer) EndpointsChanged() { wait.Signal(b.kick) }

// SetRanges gives the prefixes of the cluster IPs for the next round. Without any, no Service
// is balanced.
func (b *Balancer) SetRanges(ranges []netip.Prefix) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ranges = ranges
	wait.Signal(b.again)
}

// SetDiscoveredRanges gives the ServiceCIDRs of the API server. They add to the ranges, if there are any.
func (b *Balancer) SetDiscoveredRanges(ranges []netip.Prefix) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.discovered = ranges
	wait.Signal(b.again)
}

// SetProvedPaths gives the next round the backends of peers that this node reaches; see loadbalancer.Planner.
func (b *Balancer) SetProvedPaths(proved func(netip.Addr) bool) {
	b.proved.Store(&proved)
	wait.Signal(b.paths)
}

// SetOutdatedPeers gives the next round the peers whose import has stopped; see loadbalancer.Planner.
func (b *Balancer) SetOutdatedPeers(names []string) {
	b.outdated.Store(&names)
	wait.Signal(b.paths)
}

// AwaitFirstRound returns when Run has written the Services once, or after 5 s. So the first
// pod of a new node finds its Services, and many Services do not keep the node from starting.
func (b *Balancer) AwaitFirstRound(ctx context.Context) {
	select {
	case <-b.first:
	case <-ctx.Done():
	case <-time.After(5 * time.Second):
	}
}

// Run waits for the tables to be in sync, and then follows them until the context ends.
func (b *Balancer) Run(ctx context.Context) error {
	if synced, done := b.cfg.Tables.Synced(b.cfg.Tables.DB.ReadTxn()); !synced {
		select {
		case <-ctx.Done():
			return nil
		case <-done:
		}
	}
	in, err := newInput(&b.cfg)
	if err != nil {
		return err
	}
	defer in.close()
	resyncs := time.NewTicker(resync)
	defer resyncs.Stop()
	replans := time.NewTicker(replanEvery)
	defer replans.Stop()
	var sweepDue, retryDue <-chan time.Time
	var sweepAgain bool // there were writes after the sweep was planned
	for r := (round{whole: true, endpoints: true, exposed: true}); ; {
		begun := time.Now()
		wrote, finished := b.run(in, r)
		if r.whole {
			retryDue = nil
		}
		if !finished && retryDue == nil {
			retryDue = time.After(min(max(retry, 100*time.Since(begun)), resync)) // a full map must not keep a large cluster's agents busy
		}
		if sweepAgain = sweepAgain || wrote && sweepDue != nil; wrote && sweepDue == nil {
			sweepDue = time.After(grace)
		}
		r = round{}
		select {
		case <-ctx.Done():
			return nil
		case <-sweepDue:
			if sweepDue = nil; sweepAgain {
				sweepDue, sweepAgain = time.After(grace), false
			}
			r.sweep = true
		case <-retryDue:
			r.whole, r.sweep = true, true
		case <-b.again:
			r.whole = true
		case <-resyncs.C:
			r.exposed = true
		case <-replans.C:
			r = round{afresh: true, whole: true, endpoints: true}
		case <-b.kick:
			r.endpoints = true
		case <-b.cfg.AddressesChanged:
		case <-in.moreServices:
		case <-in.morePods:
		case <-in.moreNodes:
		case <-in.morePeers:
		case <-b.paths:
		}
	}
}

// round says what to do beside following the tables.
type round struct {
	whole     bool // compare all Services with the kernel
	afresh    bool // replace the planner; needs whole
	sweep     bool // delete former backends first
	endpoints bool // read them
	exposed   bool // call Config.Exposed
}

// run does a round. It reports whether backends may have become unused, and whether no work is left.
func (b *Balancer) run(in *input, r round) (wrote, finished bool) {
	complete := b.cfg.Complete() // before the tables, which get found objects first
	b.mu.Lock()
	var ranges []netip.Prefix
	if len(b.ranges) > 0 {
		ranges = slices.Concat(b.ranges, b.discovered)
	}
	addresses := b.cfg.Addresses()
	in.planner.Configure(addresses, ranges)
	if proved := b.proved.Swap(nil); proved != nil {
		in.proved = *proved
		in.planner.SetProvedPaths(in.proved)
	}
	if outdated := b.outdated.Swap(nil); outdated != nil {
		in.outdated = *outdated
		in.planner.SetOutdatedPeers(in.outdated)
	}
	ownNode := in.gather(r.endpoints)
	if r.whole && !r.afresh {
		in.planner.Invalidate()
	}
	changes := in.planner.Update()
	if r.afresh {
		in.replacePlanner(addresses, ranges)
		changes = b.compare(changes, in.planner.Update())
	}
	slices.SortFunc(changes, func(x, y loadbalancer.Change) int { // so a full map lacks the same Services on all nodes
		return loadbalancer.Compare(cmp.Or(x.New, x.Old), cmp.Or(y.New, y.Old))
	})
	var err error
	for _, side := range b.sides() {
		if r.sweep {
			err = cmp.Or(side.Sweep(), err)
		}
		err = cmp.Or(side.write(changes, r.whole, complete), err)
	}
	b.mu.Unlock()

	if err != nil {
		b.cfg.Warnings.Set(health.Warning{Code: codeMaps, Breaks: health.BreaksPods, Text: "the Services in the kernel are out of date: " + err.Error(), Next: "weir service list"})
	} else if r.whole {
		b.cfg.Warnings.Clear(codeMaps, "")
	}
	if b.cfg.Announce != nil {
		b.cfg.Announce(changes, complete)
	}
	b.publish(changes, r.exposed || ownNode)
	return r.whole || slices.ContainsFunc(changes, changesFrontends), err == nil && complete
}

// publish shows the written plans to their readers.
func (b *Balancer) publish(changes []loadbalancer.Change, exposed bool) {
	if b.plans.update(changes) {
		remarks, _ := b.ListRemarks()
		b.cfg.Warnings.Replace(codeService, warningsOf(remarks)...)
	}
	if b.cfg.Written != nil {
		all, _ := b.List()
		b.cfg.Written(all)
	}
	if b.cfg.Exposed != nil && (exposed || slices.ContainsFunc(changes, changesExposure)) {
		all, _ := b.ListExposed()
		b.cfg.Exposed(all)
	}
	select {
	case <-b.first:
	default:
		close(b.first)
	}
}

func changesFrontends(c loadbalancer.Change) bool {
	return c.Old != nil && (c.New == nil || !reflect.DeepEqual(c.Old.Frontends, c.New.Frontends) || !reflect.DeepEqual(c.Old.Exposed, c.New.Exposed))
}

func changesExposure(c loadbalancer.Change) bool {
	old, now := cmp.Or(c.Old, &loadbalancer.Service{}), cmp.Or(c.New, &loadbalancer.Service{})
	return !reflect.DeepEqual(old.Health, now.Health) || !slices.Equal(old.Routed, now.Routed)
}

// Repair reverts the changes of other programs; it is a step of pkg/datapath/upkeep.
func (b *Balancer) Repair(_ context.Context, _ upkeep.Scope, r *upkeep.Result) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var damaged int
	for _, side := range b.sides() {
		read, wrong, failed := side.Repair()
		r.Entries, damaged, err = r.Entries+read, damaged+wrong, errors.Join(err, failed)
	}
	if damaged == 0 {
		return err
	}
	if err == nil {
		r.Note(upkeep.Service, "the maps of Services were changed")
	}
	wait.Signal(b.again) // the next round writes missing backends
	return err
}

// side is the maps for one kind of clients.
type side struct {
	frontends
	entries func(*loadbalancer.Service) []loadbalancer.Frontend // in the order in which they are written
	// of returns the backends of a frontend for these clients, and the function that writes them;
	// nil: the frontend is not for them.
	of func(*loadbalancer.Service, loadbalancer.Frontend) (used []netip.AddrPort, set func() error)
}

func (b *Balancer) sides() []side {
	all := []side{{b.cfg.Kernel, entriesForPods, func(s *loadbalancer.Service, f loadbalancer.Frontend) ([]netip.AddrPort, func() error) {
		used, affinity := f.Backends.Used(), s.AffinitySeconds
		if f.IsGuarded() {
			affinity |= lbmap.Guarded
		}
		return used, func() error { return b.cfg.Kernel.Set(s.Key(), f.Frontend, used, affinity) }
	}}}
	if b.cfg.Outside == nil {
		return all
	}
	entries := func(s *loadbalancer.Service) []loadbalancer.Frontend { return withDraining(s.Frontends) }
	return append(all, side{b.cfg.Outside, entries, func(s *loadbalancer.Service, f loadbalancer.Frontend) ([]netip.AddrPort, func() error) {
		if f.Outside == nil {
			return nil, nil
		}
		e := lbmap.Exposed{Backends: f.Outside.Backends.Used(), Affinity: s.AffinitySeconds, Clients: f.Outside.Clients, LocalOnly: f.Outside.LocalOnly, Direct: f.Outside.Direct, Maglev: loadbalancer.Maglev}
		e.LocalOnly = e.LocalOnly && len(f.Backends.Used()) > 0 // if no other node can serve either, the client is refused
		return e.Backends, func() error { return b.cfg.Outside.Set(s.Key(), f.Frontend, e) }
	}})
}

func markUnwritten(s *loadbalancer.Service, addr netip.Addr) {
	for i, a := range s.Announcements {
		if a.Addr == addr {
			s.Announcements[i].Unwritten = true
		}
	}
}

// write brings the maps of one side to the changed plans, and adds each failure to the problems of
// its Service. It returns the last error. whole says that these are all plans.
func (k side) write(changes []loadbalancer.Change, whole, complete bool) (last error) {
	left := map[workload.Frontend]bool{}
	if whole || !complete && len(changes) > 0 {
		for _, f := range k.Frontends() {
			left[f] = true
		}
	}
	for _, c := range changes {
		if c.Old == nil || whole || !complete {
			continue
		}
		for _, f := range k.entries(c.Old) {
			if _, set := k.of(c.Old, f); set != nil {
				left[f.Frontend] = true
			}
		}
	}
	for _, c := range changes {
		s := cmp.Or(c.New, &loadbalancer.Service{})
		for _, f := range k.entries(s) {
			used, set := k.of(s, f)
			if set == nil {
				continue
			}
			if !complete && len(used) == 0 && left[f.Frontend] {
				s.Problemf("%s stays as it was, because objects of the sources are lost", lbmap.Plain(f.Frontend))
			} else if err := set(); err != nil {
				s.Problemf("%s stays as it was: %v", lbmap.Plain(f.Frontend), err)
				markUnwritten(s, f.Addr.Addr())
				last = err
			}
			delete(left, f.Frontend)
		}
	}
	if !complete {
		return last
	}
	for f := range left {
		last = cmp.Or(k.Delete(f), last)
	}
	return last
}
