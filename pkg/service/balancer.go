package service

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/loadbalancer"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/upkeep"
	"github.com/weirnet/weir/pkg/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	// pause is the least time between two rounds. It batches changes, and it lets packets
	// finish with the former backends before these are deleted.
	pause  = 100 * time.Millisecond
	retry  = time.Second // after a round that left work
	resync = time.Minute // for work that no event announces, such as a port that has become free

	codeService = "service-incomplete"
	codeMaps    = "service-maps"
)

// frontends is a set of maps.
type frontends interface {
	Frontends() []workload.Frontend
	Delete(workload.Frontend) error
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

// Config of a Balancer. All fields but Pools, Tunnel, Outside, Written, Permit and AddressesChanged are required.
type Config struct {
	Node      string // name of this node
	Pools     []netip.Prefix
	Tunnel    uint16 // see loadbalancer.Cluster
	Tables    *tables.Tables
	Kernel    kernel
	Outside   outside                      // nil: outside clients are not served
	Written   func([]loadbalancer.Service) // is called after each round
	Warnings  *health.Registry
	Addresses func() []netip.Addr // of this node
	Endpoints func() []*endpoint.Row
	Complete  func() bool // false: the tables may lack objects that were in force

	Permit           loadbalancer.Permissions
	AddressesChanged <-chan struct{}
}

// Balancer writes the Services to the kernel. It is safe for concurrent use.
type Balancer struct {
	cfg    Config
	kick   chan struct{} // an endpoint has changed
	again  chan struct{} // the ranges or the kernel's maps have changed
	first  chan struct{} // closed after the first round
	mu     sync.Mutex    // guards the maps and ranges
	ranges []netip.Prefix
	plan   atomic.Pointer[[]loadbalancer.Service]

	discovered []netip.Prefix // ranges of the API server; guarded by mu
}

// New returns a Balancer that does nothing before Run.
func New(cfg Config) *Balancer {
	return &Balancer{cfg: cfg, kick: make(chan struct{}, 1), again: make(chan struct{}, 1), first: make(chan struct{})}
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

// List returns the Services as they were last written, by namespace and name; false before
// the first round. The caller must not change them.
func (b *Balancer) List() ([]loadbalancer.Service, bool) {
	if plan := b.plan.Load(); plan != nil {
		return *plan, true
	}
	return nil, false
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
		case <-done:
		}
	}
	for ctx.Err() == nil {
		began := time.Now()
		complete := b.cfg.Complete() // before the tables, which get found objects first
		b.mu.Lock()
		select {
		case <-b.again: // this round does it
		default:
		}
		cluster, changed := b.gather()
		plan := loadbalancer.Plan(cluster)
		var err error
		for _, side := range b.sides() {
			err = cmp.Or(side.write(plan, complete), err)
		}
		b.mu.Unlock()
		b.cfg.Warnings.Replace(codeService, warningsOf(plan)...)
		if b.cfg.Written != nil {
			b.cfg.Written(plan)
		}
		if b.plan.Swap(&plan) == nil {
			close(b.first)
		}
		if !wait.Sleep(ctx, max(pause, 4*time.Since(began))) { // a large cluster must not take a whole CPU
			return nil
		}
		wait := resync
		if !b.sweep(err) || !complete {
			wait = retry
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case <-b.again:
		case <-b.cfg.AddressesChanged:
		case <-changed.services:
		case <-changed.pods:
		case <-changed.nodes:
		case <-changed.endpoints:
		}
	}
	return nil
}

// Repair reverts the changes of other programs; it is a step of pkg/upkeep.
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
	// of returns the backends of a frontend for these clients, and the function that writes them;
	// nil: the frontend is not for them.
	of func(*loadbalancer.Service, loadbalancer.Frontend) (used []netip.AddrPort, set func() error)
}

func (b *Balancer) sides() []side {
	all := []side{{b.cfg.Kernel, func(s *loadbalancer.Service, f loadbalancer.Frontend) ([]netip.AddrPort, func() error) {
		used := f.Backends.Used()
		return used, func() error { return b.cfg.Kernel.Set(s.Key(), f.Frontend, used, s.AffinitySeconds) }
	}}}
	if b.cfg.Outside == nil {
		return all
	}
	return append(all, side{b.cfg.Outside, func(s *loadbalancer.Service, f loadbalancer.Frontend) ([]netip.AddrPort, func() error) {
		if f.Outside == nil {
			return nil, nil
		}
		e := lbmap.Exposed{Backends: f.Outside.Backends.Used(), Affinity: s.AffinitySeconds, Clients: f.Outside.Clients, LocalOnly: f.Outside.LocalOnly, Maglev: loadbalancer.Maglev}
		return e.Backends, func() error { return b.cfg.Outside.Set(s.Key(), f.Frontend, e) }
	}})
}

// write brings the maps of one side to the plan, and adds each failure to the problems of its
// Service. It returns the last error.
func (k side) write(plan []loadbalancer.Service, complete bool) (last error) {
	left := map[workload.Frontend]bool{}
	for _, f := range k.Frontends() {
		left[f] = true
	}
	for i := range plan {
		s := &plan[i]
		for _, f := range s.Frontends {
			used, set := k.of(s, f)
			if set == nil {
				continue
			}
			if !complete && len(used) == 0 && left[f.Frontend] {
				s.Problemf("%s stays as it was, because objects of the sources are lost", f.Frontend)
			} else if err := set(); err != nil {
				s.Problemf("%s stays as it was: %v", f.Frontend, err)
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

// sweep ends a round whose writes gave err, and reports whether the round succeeded.
func (b *Balancer) sweep(err error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, side := range b.sides() {
		err = cmp.Or(side.Sweep(), err)
	}
	if err == nil {
		b.cfg.Warnings.Clear(codeMaps, "")
	} else {
		b.cfg.Warnings.Set(health.Warning{Code: codeMaps, Breaks: health.BreaksPods, Text: "the Services in the kernel are out of date: " + err.Error(), Next: "weir service list"})
	}
	return err == nil
}
