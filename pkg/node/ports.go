package node

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// resolver is ipcache.
type resolver interface {
	WaitSynced(ctx context.Context) error
	Synced() bool
	Lookup(addr netip.Addr) ipcache.Entry
}

// podIndex is the policy repository.
type podIndex interface {
	UpdatePods(put map[netip.Addr]policy.Pod, gone []netip.Addr)
}

// Ports tells the policy the named ports of pods on other nodes, which egress rules need.
// The ipcache decides which pod has an address, and with which identity.
type Ports struct {
	tables   *tables.Tables
	ips      resolver
	policies podIndex
	wake     chan struct{}

	mu      sync.Mutex
	changed []netip.Addr

	telling sync.Mutex          // one Tell at a time
	unsure  map[netip.Addr]bool // the ipcache may not have their final entries; guarded by telling
}

// NewPorts returns a Ports that knows no pod yet.
func NewPorts(rows *tables.Tables, ips resolver, policies podIndex) *Ports {
	return &Ports{tables: rows, ips: ips, policies: policies, wake: make(chan struct{}, 1), unsure: map[netip.Addr]bool{}}
}

// Changed notes addresses whose pod has changed. It fits Config.OnPods.
func (p *Ports) Changed(addrs []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed = append(p.changed, addrs...)
	wait.Signal(p.wake)
}

// Tell waits for the ipcache and passes the changes on. It fails only when ctx ends.
func (p *Ports) Tell(ctx context.Context) error {
	p.telling.Lock()
	defer p.telling.Unlock()
	p.mu.Lock()
	for _, a := range p.changed {
		p.unsure[a] = true
	}
	p.changed = nil
	p.mu.Unlock()
	if len(p.unsure) == 0 {
		return nil
	}
	if err := p.ips.WaitSynced(ctx); err != nil {
		return err
	}
	put, unsure, synced := map[netip.Addr]policy.Pod{}, map[netip.Addr]bool{}, p.ips.Synced()
	var gone []netip.Addr
	for a := range p.unsure {
		e := p.ips.Lookup(a)
		if !synced || e.Identity == identity.ReservedClosed {
			unsure[a] = true
		}
		if pod := PodOf(p.tables, e); pod != nil && !e.Identity.IsReserved() {
			ports := types.NamedPorts{}
			for _, np := range pod.NamedPorts {
				ports[types.NamedPort{Name: np.Name, Proto: np.Proto}] = np.Port
			}
			put[a] = policy.Pod{Identity: e.Identity, NamedPorts: ports}
		} else if e.Source != ipcache.SourceLocal { // an endpoint tells its ports itself
			gone = append(gone, a)
		}
	}
	p.unsure = unsure
	p.policies.UpdatePods(put, gone)
	return nil
}

// Run calls Tell after every change, until ctx ends.
func (p *Ports) Run(ctx context.Context) {
	for p.Tell(ctx) == nil {
		var again <-chan time.Time
		p.telling.Lock()
		if len(p.unsure) > 0 {
			again = time.After(time.Second)
		}
		p.telling.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-again:
		}
	}
}

// PodOf returns the pod on another node that owns an entry of the ipcache, or nil.
func PodOf(rows *tables.Tables, e ipcache.Entry) *workload.Pod {
	if e.Source == ipcache.SourceKVStore || e.Source == ipcache.SourceCustomResource || e.Source == ipcache.SourceRestored && rows.Published != nil {
		return rows.Published(e.Resource)
	}
	key, ok := strings.CutPrefix(e.Resource, podResource)
	if !ok || e.Source == ipcache.SourceLocal {
		return nil
	}
	pod, _, _ := rows.Pods.Get(rows.DB.ReadTxn(), tables.PodByKey.Query(key))
	if pod == nil || !pod.OwnsAddresses() {
		return nil
	}
	return pod
}
