package healthcheck

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/loadbalancer"
)

const (
	code       = "health-check-port"
	timeout    = 10 * time.Second
	maxClients = 64 // of one port; anybody can connect, and the agent needs its descriptors
)

// answer is the body of a response.
type answer struct {
	Service struct {
		Namespace string `json:"namespace"`
		Name      string `json:"name"`
	} `json:"service"`
	LocalEndpoints int  `json:"localEndpoints"`
	ProxyHealthy   bool `json:"serviceProxyHealthy"`
}

// Server listens on the health check ports. It is safe for concurrent use.
type Server struct {
	warnings *health.Registry
	serving  sync.WaitGroup

	mu      sync.Mutex
	answers map[uint16]answer // by port
	servers map[uint16]*http.Server
	closed  bool
}

// New returns a Server without ports.
func New(warnings *health.Registry) *Server {
	return &Server{warnings: warnings, servers: map[uint16]*http.Server{}}
}

// Update opens the ports of a plan and closes all others. Of two Services with one port, the first gets it.
func (s *Server) Update(plan []loadbalancer.Service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers = map[uint16]answer{}
	var warnings []health.Warning
	for _, service := range plan {
		h := service.Health
		if h == nil || s.closed {
			continue
		}
		if err := s.open(h.Port); err != nil {
			warnings = append(warnings, health.Warning{Code: code, Subject: service.Key(),
				Text: fmt.Sprintf("load balancers cannot check Service %s on this node: %v", service.Key(), err), Next: fmt.Sprintf("ss -tlnp sport = :%d", h.Port)})
			continue
		}
		a := answer{LocalEndpoints: h.Ready, ProxyHealthy: true}
		a.Service.Namespace, a.Service.Name = service.Namespace, service.Name
		s.answers[h.Port] = a
	}
	for port, server := range s.servers {
		if _, wanted := s.answers[port]; !wanted {
			server.Close() // an error would only be about the listener's descriptor
			delete(s.servers, port)
		}
	}
	s.warnings.Replace(code, warnings...)
}

// open listens on a port, unless the server does so already. s.mu is held.
func (s *Server) open(port uint16) error {
	if other, taken := s.answers[port]; taken {
		return fmt.Errorf("the port %d belongs to Service %s/%s", port, other.Service.Namespace, other.Service.Name)
	}
	if s.servers[port] != nil {
		return nil
	}
	l, err := net.Listen("tcp", fmt.Sprint(":", port))
	if err != nil {
		return err
	}
	server := &http.Server{ReadTimeout: timeout, WriteTimeout: timeout, MaxHeaderBytes: 8 << 10, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		s.mu.Lock()
		a := s.answers[port]
		s.mu.Unlock()
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Load-Balancing-Endpoint-Weight", strconv.Itoa(a.LocalEndpoints))
		if a.LocalEndpoints == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_ = json.NewEncoder(w).Encode(a) // the client may be gone
	})}
	s.servers[port] = server
	s.serving.Go(func() { _ = server.Serve(netutil.LimitListener(l, maxClients)) }) // it ends with Close
	return nil
}

// Close closes all ports for good.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.Update(nil)
	s.serving.Wait()
}
