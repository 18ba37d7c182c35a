package service

import (
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// plans holds the Services as they were last written, with the indexes that readers need. It is
// safe for concurrent use.
type plans struct {
	mu        sync.Mutex
	written   bool
	all       subset
	exposed   subset
	remarks   subset // those with problems or notices
	names     nameIndex
	frontends map[workload.Frontend]*loadbalancer.Frontend
}

// subset is a set of plans, which are sorted only when somebody reads them.
type subset struct {
	members map[*loadbalancer.Service]bool
	sorted  []loadbalancer.Service // nil: it must be made anew
}

func (s *subset) update(c loadbalancer.Change, belongs func(*loadbalancer.Service) bool) (changed bool) {
	changed = s.members[c.Old]
	delete(s.members, c.Old)
	if c.New != nil && belongs(c.New) {
		if s.members == nil {
			s.members = map[*loadbalancer.Service]bool{}
		}
		s.members[c.New] = true
		changed = true
	}
	if changed {
		s.sorted = nil
	}
	return changed
}

// update reports whether a Service with remarks has changed.
func (p *plans) update(changes []loadbalancer.Change) (remarks bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.written {
		p.written = true
		p.names = newNameIndex()
		p.frontends = map[workload.Frontend]*loadbalancer.Frontend{}
	}

	for _, c := range changes {
		p.all.update(c, func(*loadbalancer.Service) bool { return true })
		p.exposed.update(c, func(s *loadbalancer.Service) bool { return s.Exposure != nil })
		if p.remarks.update(c, func(s *loadbalancer.Service) bool { return len(s.Problems)+len(s.Notices) > 0 }) {
			remarks = true
		}

		p.indexFrontends(c)
		eachAddress(c.Old, p.names.remove)
		eachAddress(c.New, p.names.add)
	}
	return remarks
}

func (p *plans) indexFrontends(c loadbalancer.Change) {
	for _, f := range frontendsOf(c.Old) {
		if p.frontends[f.Frontend] == f { // else another Service has taken it
			delete(p.frontends, f.Frontend)
		}
	}
	for _, f := range frontendsOf(c.New) {
		p.frontends[f.Frontend] = f
	}
}

// frontendsOf returns both kinds of frontends of a plan, which may be nil.
func frontendsOf(s *loadbalancer.Service) (all []*loadbalancer.Frontend) {
	if s == nil {
		return nil
	}
	for _, list := range [][]loadbalancer.Frontend{s.Frontends, s.Exposed} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

// eachAddress visits the frontends and backends of a plan, which may be nil.
func eachAddress(s *loadbalancer.Service, visit func(at workload.Frontend, name *string)) {
	if s == nil {
		return
	}
	name := new(s.Key())
	for _, f := range s.Exposed { // their backends are those of the cluster IPs
		visit(f.Frontend, name)
	}
	for _, f := range s.Frontends {
		visit(f.Frontend, name)
		for _, b := range f.Backends {
			visit(workload.Frontend{Addr: b.Addr, Proto: f.Proto}, name)
		}
	}
}

func (p *plans) list(s *subset) ([]loadbalancer.Service, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.sorted == nil && p.written {
		s.sorted = make([]loadbalancer.Service, 0, len(s.members))
		for _, plan := range slices.SortedFunc(maps.Keys(s.members), loadbalancer.Compare) {
			s.sorted = append(s.sorted, *plan)
		}
	}
	return s.sorted, p.written
}

// List returns the Services as they were last written, by namespace and name; false before
// the first round. The caller must not change them.
func (b *Balancer) List() ([]loadbalancer.Service, bool) { return b.plans.list(&b.plans.all) }

// ListExposed is List for the Services that outside clients may use.
func (b *Balancer) ListExposed() ([]loadbalancer.Service, bool) {
	return b.plans.list(&b.plans.exposed)
}

// ListRemarks is List for the Services with problems or notices.
func (b *Balancer) ListRemarks() ([]loadbalancer.Service, bool) {
	return b.plans.list(&b.plans.remarks)
}

// ServiceAt returns namespace/name of the Service that has a frontend or backend; empty if none or several have it.
func (b *Balancer) ServiceAt(at workload.Frontend) string {
	at = b.listedAt(at)
	b.plans.mu.Lock()
	defer b.plans.mu.Unlock()
	return b.plans.names.only(at)
}

// BackendsOf returns the backends that get the new connections of pods to a frontend; false: there is no such frontend.
func (b *Balancer) BackendsOf(at workload.Frontend) ([]netip.AddrPort, bool) {
	if f := b.frontendAt(at); f != nil {
		return f.Backends.Used(), true
	}
	return nil, false
}

// Exposes reports whether pods reach a load balancer, external IP or node port at a destination.
func (b *Balancer) Exposes(at workload.Frontend) bool {
	f := b.frontendAt(at)
	return f != nil && f.Kind != loadbalancer.ClusterIP && f.Kind != loadbalancer.HostPort
}

func (b *Balancer) frontendAt(at workload.Frontend) *loadbalancer.Frontend {
	at = b.listedAt(at)
	b.plans.mu.Lock()
	defer b.plans.mu.Unlock()
	return b.plans.frontends[at]
}

// listedAt replaces a node port at any node with the frontend that stands for it.
func (b *Balancer) listedAt(at workload.Frontend) workload.Frontend {
	anyNode := at.AtAnyNode()
	b.plans.mu.Lock()
	isNodePort := b.plans.frontends[anyNode] != nil
	b.plans.mu.Unlock()

	if isNodePort && b.cfg.IsNode(at.Addr.Addr()) {
		return anyNode
	}
	return at
}
