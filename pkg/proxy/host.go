package proxy

import (
	"context"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
)

// Host is the proxy's place on this node: its process, its network and its programs.
type Host struct {
	*Process
	Maps     *pinned.Maps
	Datapath *orchestrator.Orchestrator
	MTU      func() int // of the pods, bytes
	RouteMTU func() int // of their default routes; 0: none
}

// Used reports whether a proxy may be running already.
func (h Host) Used() bool { return h.Maps.Redirects() }

// SetUp makes the data plane ready to redirect. It may be repeated.
func (h Host) SetUp(ctx context.Context) error {
	maps, err := h.Maps.OpenL7(h.Root)
	if err != nil {
		return err
	}
	programs, err := h.Datapath.Switch(ctx, loader.Proxy, maps.Named())
	if err != nil {
		return err
	}
	if !h.net().Exists() { // a proxy in a lost namespace would hand useless listeners over
		if err := h.Stop(); err != nil {
			return err
		}
	}
	device, err := h.net().Ensure(programs[loader.HookFromProxy], programs[loader.HookListener], h.MTU(), h.RouteMTU())
	if err != nil {
		return err
	}
	return maps.Proxy.SetDevice(device)
}

// Lookup returns the identity that the kernel has for the DNS names of an address, for any one pod.
func (h Host) Lookup(a netip.Addr) (identity.NumericIdentity, bool) {
	if h.Maps.L7() == nil {
		return 0, false
	}
	for endpoint := range uint16(lxcmap.MaxEndpoints) {
		if h.Maps.Config.IfIndex(endpoint) == 0 {
			continue
		}
		if id, expired := h.LookupFor(endpoint, a); id != 0 && expired.IsZero() {
			return id, true
		}
	}
	return 0, false
}

// LookupFor returns the identity of the DNS names that an address has for a pod, or 0. If
// expired is not zero, the address lost that identity then.
func (h Host) LookupFor(endpoint uint16, a netip.Addr) (id identity.NumericIdentity, expired time.Time) {
	maps := h.Maps.L7()
	if maps == nil {
		return 0, expired
	}
	own, found := maps.PodNames.Get(podnamesmap.NewKey(endpoint, h.Maps.Config.IfIndex(endpoint), a))
	if found && own.End() <= podnamesmap.Now() {
		expired = time.Now().Add(time.Duration(own.End())*time.Second - bpf.FlowTime()).Truncate(time.Second)
	}
	return identity.NumericIdentity(own.Identity), expired
}

// NamesInUse returns the identities of DNS names that an address or a flow has in the kernel.
func (h Host) NamesInUse() (map[identity.NumericIdentity]bool, error) { return h.Maps.NamesInUse() }
