package node

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// resolver is ipcache.
type resolver interface {
	Apply(ipcache.Change)
	Preview(prefix netip.Prefix, changes []ipcache.Change) (owner ipcache.Change, ok bool)
	WaitSynced(ctx context.Context) error
	Synced() bool
	Lookup(addr netip.Addr) ipcache.Entry
}

// identities is identity/cache.
type identities interface {
	AcquireAll(ctx context.Context, sets []labels.LabelArray) ([]cache.Result, error)
	Release(ids ...identity.NumericIdentity) (wait func(context.Context) error)
}

// podIndex is the policy repository.
type podIndex interface {
	Index() *policy.Index
	HasPortNames() bool
	ExpectPods(ctx context.Context, pods map[netip.Addr]policy.Pod) error
	UpdatePods(put map[netip.Addr]policy.Pod, gone []netip.Addr)
}

// PortsConfig is the configuration of Ports. All fields are required.
type PortsConfig struct {
	Tables     *tables.Tables
	Addresses  resolver
	Identities identities
	Policies   podIndex
	// IsNew reports whether endpoints of the last agent are running, and know no identity of an address.
	IsNew func(netip.Addr) bool
}

// Ports stands between the ipcache and the sources of pods on other nodes, because egress rules
// need the named ports of these pods. It passes a change on only when the policy maps have the
// ports for the identity that the address is about to get. So no packet sees one without the other.
//
// Until Start no endpoint is built, and changes pass at once. Only new addresses wait then,
// if a rule has a port name: the policy maps of the last agent lack their ports.
type Ports struct {
	cfg           PortsConfig
	wake          chan struct{}
	namesAtLaunch func() bool

	mu      sync.Mutex
	started bool
	queue   []ipcache.Change    // in their order
	changed map[netip.Addr]bool // those of queue, and those whose pod has changed

	telling sync.Mutex          // one Tell at a time
	unsure  map[netip.Addr]bool // the ipcache may not have their final entries; guarded by telling
}

// NewPorts returns a Ports that knows no pod yet.
func NewPorts(cfg PortsConfig) *Ports {
	return &Ports{
		cfg:           cfg,
		wake:          make(chan struct{}, 1),
		namesAtLaunch: sync.OnceValue(cfg.Policies.HasPortNames),
		changed:       map[netip.Addr]bool{},
		unsure:        map[netip.Addr]bool{},
	}
}

// UpsertMetadata is that of the ipcache, for the address of a pod.
func (p *Ports) UpsertMetadata(prefix netip.Prefix, src ipcache.Source, resource string, m ipcache.Metadata) {
	p.submit(ipcache.Change{Prefix: prefix, Source: src, Resource: resource, Metadata: m})
}

// RemoveMetadata is that of the ipcache. It waits its turn too, because another owner may then win.
func (p *Ports) RemoveMetadata(prefix netip.Prefix, resource string) {
	p.submit(ipcache.Change{Prefix: prefix, Resource: resource})
}

func (p *Ports) submit(c ipcache.Change) {
	a := c.Prefix.Addr()
	waitsAtLaunch := p.namesAtLaunch() && p.cfg.IsNew(a)

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.started || waitsAtLaunch {
		p.queue = append(p.queue, c)
	} else {
		p.cfg.Addresses.Apply(c)
	}
	p.changed[a] = true
	wait.Signal(p.wake)
}

// Changed notes addresses whose pod has changed. It fits Config.OnPods.
func (p *Ports) Changed(addrs []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addrs {
		p.changed[a] = true
	}
	wait.Signal(p.wake)
}

// Start tells the policy the pods that the ipcache has. Later changes wait for Tell.
func (p *Ports) Start(ctx context.Context) error {
	p.telling.Lock()
	defer p.telling.Unlock()

	p.mu.Lock()
	p.started = true
	p.unsure, p.changed = p.changed, map[netip.Addr]bool{}
	for _, c := range p.queue {
		p.changed[c.Prefix.Addr()] = true
	}
	p.mu.Unlock()
	return p.confirm(ctx)
}

// Tell gives the changes so far to the policy, and then to the ipcache. After an error, the
// next call continues. Call it only while endpoints can be built.
func (p *Ports) Tell(ctx context.Context) error {
	p.telling.Lock()
	defer p.telling.Unlock()

	p.mu.Lock()
	queue, changed := p.queue, p.changed
	p.queue, p.changed = nil, map[netip.Addr]bool{}
	p.mu.Unlock()

	numbers, err := p.announce(ctx, queue, changed)
	defer p.cfg.Identities.Release(numbers...) // by then the ipcache has its own references
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.queue = append(queue, p.queue...)
		maps.Copy(p.changed, changed)
		return err
	}

	for _, c := range queue {
		p.cfg.Addresses.Apply(c)
	}
	maps.Copy(p.unsure, changed)
	return p.confirm(ctx)
}

// announce puts the pods that the addresses will have into the policy maps. It returns the
// numbers that it has acquired for them, also with an error.
func (p *Ports) announce(ctx context.Context, queue []ipcache.Change, changed map[netip.Addr]bool) (numbers []identity.NumericIdentity, err error) {
	changes := map[netip.Addr][]ipcache.Change{}
	for _, c := range queue {
		changes[c.Prefix.Addr()] = append(changes[c.Prefix.Addr()], c)
	}

	var addrs []netip.Addr
	var sets []labels.LabelArray
	pods := map[netip.Addr]policy.Pod{}
	index := p.cfg.Policies.Index()
	for _, a := range slices.SortedFunc(maps.Keys(changed), netip.Addr.Compare) {
		owner, ok := p.cfg.Addresses.Preview(netip.PrefixFrom(a, a.BitLen()), changes[a])
		if !ok || len(owner.Metadata.Labels) == 0 || owner.Metadata.Labels.HasReserved(labels.NameKubeAPIServer) {
			continue
		}

		before, _ := index.Pod(a)
		next := p.expected(owner, before)
		set, _ := index.Labels(before.Identity)
		isSettled := before.Also == 0 && next.Also == before.Identity
		if isSettled && set.Equal(owner.Metadata.Labels) && maps.Equal(before.NamedPorts, next.NamedPorts) {
			continue // as for most pods of a new list
		}
		addrs, sets = append(addrs, a), append(sets, owner.Metadata.Labels)
		pods[a] = next
	}
	if len(sets) == 0 {
		return nil, nil
	}

	results, err := p.cfg.Identities.AcquireAll(ctx, sets)
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		if r.Err != nil { // the ipcache closes the address
			delete(pods, addrs[i])
			continue
		}

		pod := pods[addrs[i]]
		pod.Identity = r.Identity.ID
		if pod.Also == pod.Identity {
			pod.Also = 0
		}
		pods[addrs[i]] = pod
		numbers = append(numbers, pod.Identity)
	}
	return numbers, p.cfg.Policies.ExpectPods(ctx, pods)
}

// expected returns the pod of an owner without its new identity, and with the present one as the second.
func (p *Ports) expected(owner ipcache.Change, before policy.Pod) policy.Pod {
	next := policy.Pod{NamedPorts: before.NamedPorts} // if the owner has gone meanwhile
	if pod := PodOf(p.cfg.Tables, ipcache.Entry{Source: owner.Source, Resource: owner.Resource}); pod != nil {
		next.NamedPorts = namedPorts(pod)
	}
	if now := p.cfg.Addresses.Lookup(owner.Prefix.Addr()).Identity; now == before.Identity || now == before.Also {
		next.Also = now
	}
	return next
}

// confirm waits for the ipcache, and gives the policy exactly the pods that the addresses have now.
func (p *Ports) confirm(ctx context.Context) error {
	if len(p.unsure) == 0 {
		return nil
	}
	if err := p.cfg.Addresses.WaitSynced(ctx); err != nil {
		return err
	}

	put, unsure := map[netip.Addr]policy.Pod{}, map[netip.Addr]bool{}
	synced := p.cfg.Addresses.Synced()
	var gone []netip.Addr
	for a := range p.unsure {
		e := p.cfg.Addresses.Lookup(a)
		if !synced || e.Identity == identity.ReservedClosed {
			unsure[a] = true
		}

		pod := PodOf(p.cfg.Tables, e)
		_, known := p.cfg.Policies.Index().Pod(a)
		switch {
		case known && p.hasChanged(a): // its source is ahead of the kernel, and the next Tell keeps the order
		case pod != nil && !e.Identity.IsReserved():
			put[a] = policy.Pod{Identity: e.Identity, NamedPorts: namedPorts(pod)}
		case e.Source != ipcache.SourceLocal && e.Source != ipcache.SourceRestored: // an endpoint, maybe a restored one, tells its ports itself
			gone = append(gone, a)
		}
	}
	p.unsure = unsure
	p.cfg.Policies.UpdatePods(put, gone)
	return nil
}

func (p *Ports) hasChanged(a netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed[a]
}

func namedPorts(pod *workload.Pod) types.NamedPorts {
	ports := types.NamedPorts{}
	for _, np := range pod.NamedPorts {
		ports[types.NamedPort{Name: np.Name, Proto: np.Proto}] = np.Port
	}
	return ports
}

// Run calls Tell after every change, until ctx ends.
func (p *Ports) Run(ctx context.Context) {
	for {
		err := p.Tell(ctx)

		var again <-chan time.Time
		p.telling.Lock()
		if err != nil || len(p.unsure) > 0 {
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
