package healthcheck

import (
	"fmt"
	"sync"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

const code = "health-check-port"

// Server listens on the health check ports. It is safe for concurrent use. Its fields are
// optional, and must be set before the first Update.
type Server struct {
	File     string      // gets the answers, for Follow
	NodePort uint16      // for checks of the whole node
	Draining func() bool // whether load balancers should avoid the node

	warnings *health.Registry

	mu        sync.Mutex
	responder responder
	closed    bool
}

// New returns a Server without ports.
func New(warnings *health.Registry) *Server { return &Server{warnings: warnings} }

// Update opens the ports of a plan and closes all others. Of two Services with one port, the first gets it.
func (s *Server) Update(plan []loadbalancer.Service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	var warnings []health.Warning
	warn := func(port uint16, c check, err error) {
		warnings = append(warnings, health.Warning{Subject: c.key(), Breaks: health.BreaksPods,
			Text: fmt.Sprintf("load balancers cannot check %s: %v", c, err), Next: fmt.Sprintf("ss -tlnp sport = :%d", port)})
	}
	all := checks{}
	if s.NodePort != 0 {
		all[s.NodePort] = check{Draining: s.Draining != nil && s.Draining()}
	}
	for _, service := range plan {
		h := service.Health
		if h == nil {
			continue
		}
		c := check{Service: serviceName{service.Namespace, service.Name}, Ready: h.Ready}
		if other, taken := all[h.Port]; taken {
			warn(h.Port, c, fmt.Errorf("the port %d belongs to %s", h.Port, other))
		} else {
			all[h.Port] = c
		}
	}
	for port, err := range s.responder.set(all) {
		warn(port, all[port], err)
	}
	if s.File != "" {
		if err := save(s.File, all); err != nil {
			warnings = append(warnings, health.Warning{Subject: s.File, Next: "check the space and the permissions of state-dir",
				Text: "the health checks of load balancers will fail while the agent is down: " + err.Error()})
		}
	}
	s.warnings.Replace(code, warnings...)
}

// Close closes all ports for good. The file stays.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.responder.close()
	s.warnings.Replace(code)
}
