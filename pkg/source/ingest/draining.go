package ingest

import (
	"context"
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	// longestDrain covers the shutdown of an API server: a delay for load balancers, and a minute for its requests.
	longestDrain = 5 * time.Minute
	// drainCheck is the time between two looks at the connections. Clients get as long to stop choosing a server that has left.
	drainCheck = time.Second
	// restFactor keeps the looks at a large table of connections below 2 % of a CPU.
	restFactor = 50
)

// OldestConnections returns, for those of the addresses that have open connections on this node, when the oldest one began.
type OldestConnections func([]netip.Addr) (map[netip.Addr]time.Time, error)

// server is an address that has rights because the slices of a Service list it.
type server struct {
	Owner string    `json:"owner,omitempty"` // see ownerOf
	Left  time.Time `json:"left,omitzero"`   // when the slices stopped listing it; zero: they still do
}

// servers remembers the endpoints of the API server and of Services without a selector. A server leaves its slice
// before it closes its connections, so its address drains: it keeps its rights while these are open.
type servers struct {
	byService map[string]map[netip.Addr]server // nil: nothing drains
	now       func() time.Time
	unsaved   bool
	changed   chan struct{}
}

// serversFile is the content of the file at serversPath. It has the listed addresses too, because one may leave while no agent runs.
type serversFile struct {
	Version  int                              `json:"version"`
	Boot     string                           `json:"boot"`
	Services map[string]map[netip.Addr]server `json:"services"`
}

// ownerOf names the object that has an address; empty: none.
func (w *workloads) ownerOf(a netip.Addr) string {
	if pod := w.PodAt(a); pod != "" {
		return kinds.Pod + "/" + pod
	}
	if node := w.NodeAt(a); node != "" {
		return kinds.Node + "/" + node
	}
	if service := w.ServiceAt(a); service != "" && service != workload.APIServerService {
		return kinds.Service + "/" + service
	}
	return ""
}

// serversOf returns the addresses that have the rights of a Service with these slices, sorted, and those of them that drain.
// Deleting the last slice withdraws the rights at once, and so does another owner of the address.
func (w *workloads) serversOf(service string, all []*workload.EndpointSlice) (addresses, draining []netip.Addr) {
	addresses = objects.AddressesOf(all)
	if !w.canDrain(service) {
		return addresses, nil
	}

	for a, s := range w.servers.byService[service] {
		_, isListed := slices.BinarySearchFunc(addresses, a, netip.Addr.Compare)
		if !isListed && s.Owner == w.ownerOf(a) {
			draining = append(draining, a)
		}
	}
	slices.SortFunc(draining, netip.Addr.Compare)
	addresses = append(addresses, draining...)
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses, draining
}

// canDrain reports whether policies know a Service by its endpoints. One with a selector stands for its pods instead,
// which keep their identities until they end.
func (w *workloads) canDrain(service string) bool {
	if w.servers.byService == nil || len(w.slices[service]) == 0 {
		return false
	}
	s := valueOf[workload.Service](w.owners[kinds.Service+"/"+service])
	return service == workload.APIServerService || (s != nil && len(s.Selector) == 0)
}

// rememberServers notes the present servers of a Service, and which of them have left.
func (w *workloads) rememberServers(service string) {
	if !w.canDrain(service) {
		w.setServers(service, nil)
		return
	}

	all, _ := w.slicesOf(service)
	addresses, draining := w.serversOf(service, all)
	next := map[netip.Addr]server{}
	for _, a := range addresses {
		next[a] = server{Owner: w.ownerOf(a)}
	}
	for _, a := range draining {
		s := w.servers.byService[service][a]
		if s.Left.IsZero() {
			s.Left = w.servers.now()
		}
		next[a] = s
	}
	w.setServers(service, next)
}

// setServers replaces the remembered servers of a Service. The map must not be changed afterwards.
func (w *workloads) setServers(service string, next map[netip.Addr]server) {
	former := w.servers.byService[service]
	if maps.Equal(former, next) {
		return
	}

	for a := range former {
		w.served.update(a, service, false)
	}
	for a := range next {
		w.served.update(a, service, true)
	}
	w.servers.byService[service] = next
	if len(next) == 0 {
		delete(w.servers.byService, service)
	}
	w.servers.unsaved = true
	wait.Signal(w.servers.changed)
}

// loadServers lets addresses drain, beginning with those that the last agent knew.
func (p *Pipeline) loadServers() {
	var file serversFile
	if damage := atomicfile.Load(p.serversPath, func(text []byte) error { return json.Unmarshal(text, &file) }); damage != nil {
		p.Logger.Warn("Connections to servers that have left their Service are cut", "error", damage)
		file = serversFile{}
	}
	if file.Boot != p.Boot {
		file.Services = nil
	}

	w := p.workloads
	w.servers = servers{byService: map[string]map[netip.Addr]server{}, now: p.Now, changed: make(chan struct{}, 1)}
	for service, known := range file.Services {
		w.setServers(service, known)
		w.markService(service)
	}
	w.servers.unsaved = false
}

func (p *Pipeline) saveServers() {
	w := p.workloads
	w.mu.Lock()
	unsaved := w.servers.unsaved
	file := serversFile{Version: 1, Boot: p.Boot, Services: maps.Clone(w.servers.byService)}
	w.servers.unsaved = false
	w.mu.Unlock()
	if !unsaved {
		return
	}

	text, err := json.Marshal(file)
	if err == nil {
		err = atomicfile.Write(p.serversPath, text, 0o600)
	}
	if err != nil {
		_ = os.Remove(p.serversPath) // it would give an address its former rights back
		p.Logger.Warn("The next agent will cut the connections to servers that have left their Service", "error", err)
	}
}

// RunDrains takes their rights from the draining addresses whose time is over or whose connections
// have ended, until ctx ends. It may be called at any time after the first Commit.
func (p *Pipeline) RunDrains(ctx context.Context, oldest OldestConnections) {
	defer p.saveServers()
	for took := time.Duration(0); ; {
		p.saveServers()
		if len(p.workloads.drainingAddresses()) == 0 {
			select {
			case <-ctx.Done():
				return
			case <-p.workloads.servers.changed:
				continue
			}
		}

		if !wait.Sleep(ctx, max(drainCheck, restFactor*took)) {
			return
		}
		began := time.Now()
		p.endDrains(oldest)
		took = time.Since(began)
	}
}

func (w *workloads) drainingAddresses() (addresses []netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, known := range w.servers.byService {
		for a, s := range known {
			if !s.Left.IsZero() {
				addresses = append(addresses, a)
			}
		}
	}
	return addresses
}

// endDrains looks at the connections once. Those that began after an address had left do not prolong its rights.
func (p *Pipeline) endDrains(oldest OldestConnections) {
	now := p.Now()
	began, err := oldest(p.workloads.drainingAddresses())
	if err != nil {
		p.Logger.Warn("Connections to servers that have left their Service may be cut", "error", err)
	}

	isOver := func(a netip.Addr, s server) bool {
		if s.Left.IsZero() || now.Sub(s.Left) < drainCheck {
			return false
		}
		opened, isOpen := began[a]
		return !isOpen || opened.Sub(s.Left) > drainCheck || now.Sub(s.Left) >= longestDrain
	}

	w := p.workloads
	w.mu.Lock()
	hasEnded := false
	for service, known := range w.servers.byService {
		rest := maps.Clone(known)
		maps.DeleteFunc(rest, isOver)
		if len(rest) < len(known) {
			w.setServers(service, rest)
			w.markService(service)
			hasEnded = true
		}
	}
	w.mu.Unlock()
	if hasEnded {
		p.retry()
	}
}
