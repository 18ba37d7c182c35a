package parser

import (
	"net/netip"
	"sync"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// services finds the Service of a connection. An event says only that there was one, and has
// the backend as its destination, or the frontend if there was no backend.
type services struct {
	cluster cluster

	mu    sync.Mutex
	plan  []loadbalancer.Service       // from which names was made
	names map[workload.Frontend]string // by frontend and backend; empty for a backend of several Services
	ends  map[served]*flow.End
}

type served struct {
	end     *flow.End
	service string
	anyPod  bool // of its workload
}

// name adds the Service to the destination of a flow.
func (s *services) name(f *flow.Flow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := &f.Destination
	f.ViaService = true
	key := served{to.End, s.serviceAt(workload.Frontend{Addr: netip.AddrPortFrom(to.Addr, to.Port), Proto: f.Protocol}), f.Flags.Has(flow.Several)}
	if key.service != "" || key.anyPod {
		s.setEnd(to, key)
	}
}

// nameStandIn adds the Service to a flow from a local pod that policy has judged by the address that the pod called:
// that of the DNS cache, or an exposed frontend. That flow is not ViaService, because its destination is no backend.
func (p *Parser) nameStandIn(f *flow.Flow) {
	to := &f.Destination
	if p.StandIns == nil || f.ViaService || f.Source.Endpoint == 0 || to.Endpoint != 0 {
		return
	}

	at := workload.Frontend{Addr: netip.AddrPortFrom(to.Addr, to.Port), Proto: f.Protocol}
	var service string
	if frontend := p.StandIns().At(at); frontend != nil {
		service = frontend.Service
	} else if index, ok := p.cluster.(exposedIndex); ok {
		service = index.ExposedAt(at)
	}

	if service != "" {
		p.services.mu.Lock()
		defer p.services.mu.Unlock()
		p.services.setEnd(to, served{end: to.End, service: service})
	}
}

// setEnd needs s.mu.
func (s *services) setEnd(to *flow.Peer, key served) {
	if to.End = s.ends[key]; to.End == nil {
		if s.ends == nil || len(s.ends) >= maxCached {
			s.ends = map[served]*flow.End{}
		}
		to.End = new(*key.end)
		to.Service, s.ends[key] = key.service, to.End
		if key.anyPod {
			to.Pod, to.Endpoint, to.Device = "", 0, flow.Device{}
		}
	}
}

// serviceIndex is a cluster that follows the changes of Services itself.
type serviceIndex interface {
	// ServiceAt returns namespace/name of the only Service with a frontend or backend, or "".
	ServiceAt(workload.Frontend) string
}

// exposedIndex is a cluster that knows the load balancers, external IPs and node ports.
type exposedIndex interface {
	// ExposedAt returns namespace/name of the Service that has one of these at a destination, or "".
	ExposedAt(workload.Frontend) string
}

// backendIndex is a cluster that can presume backends.
type backendIndex interface {
	// BackendsOf returns the backends that get the new connections to a frontend; false: there is no such frontend.
	BackendsOf(workload.Frontend) ([]netip.AddrPort, bool)
}

func (s *services) serviceAt(at workload.Frontend) string {
	if index, ok := s.cluster.(serviceIndex); ok {
		return index.ServiceAt(at)
	}
	if plan := s.cluster.Services(); len(plan) > 0 && (len(s.plan) == 0 || &plan[0] != &s.plan[0]) {
		s.index(plan)
	}
	return s.names[at]
}

func (s *services) index(plan []loadbalancer.Service) {
	s.plan, s.names, s.ends = plan, make(map[workload.Frontend]string, len(s.names)), map[served]*flow.End{}
	for _, service := range plan {
		name := service.Key()
		for _, f := range service.Frontends {
			s.names[f.Frontend] = name
			for _, b := range f.Backends {
				at := workload.Frontend{Addr: b.Addr, Proto: f.Proto}
				if other, taken := s.names[at]; taken && other != name {
					s.names[at] = ""
				} else {
					s.names[at] = name
				}
			}
		}
	}
}
