package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/nodemap"
)

// firewall is what is known of the rules that other programs have in the node's packet filter.
// The bypass would skip them, so it rests while one of them could drop the packets of pods.
type firewall struct {
	judged   *filter.PodTraffic     // of the last reading; nil: the rules may have changed since
	obstacle atomic.Pointer[string] // see BypassObstacle
}

func newFirewall() *firewall {
	f := &firewall{}
	f.obstacle.Store(new(""))
	return f
}

// BypassObstacle returns a clause that says why the node's firewall keeps the packets between pods in the stack;
// empty: it does not. It may be called from any goroutine.
func (c *Cluster) BypassObstacle() string {
	if b := c.bypass.Load(); b != nil {
		return cmp.Or(*b.firewall.obstacle.Load(), *b.localFirewall.obstacle.Load())
	}
	return ""
}

// firewallStep makes the next bypassStep read the packet filter. Beside kube-proxy, that costs too much for each check.
func (c *Cluster) firewallStep() upkeep.Step {
	return upkeep.Step{Name: "Rules of the firewall", Topic: upkeep.TopicFilter,
		Ensure: func(context.Context) (upkeep.Result, error) {
			if b := c.bypass.Load(); b != nil {
				b.firewall.judged = nil
				b.localFirewall.judged = nil
			}
			return upkeep.Result{}, nil
		}}
}

// mustFilter reports whether the firewall must see the traffic. So must one that cannot be read.
func (f *firewall) mustFilter(ctx context.Context, traffic filter.PodTraffic) bool {
	if f.judged != nil && reflect.DeepEqual(*f.judged, traffic) {
		return *f.obstacle.Load() != ""
	}

	var rule string
	var err error
	if len(traffic.Remote) > 0 {
		rule, err = filter.FindDrop(ctx, traffic)
	}

	var obstacle string
	f.judged = &traffic
	switch {
	case err != nil:
		f.judged = nil
		obstacle = "its rules cannot be read: " + err.Error()
	case rule != "":
		obstacle = rule + " could drop it"
	}
	f.obstacle.Store(&obstacle)
	return obstacle != ""
}

// podTraffic describes the packets that would bypass the stack.
func (c *Cluster) podTraffic(hops map[netip.Prefix]nodemap.Hop) filter.PodTraffic {
	uplinks := map[string]bool{}
	indexes := map[int]bool{}
	for _, h := range hops {
		indexes[h.IfIndex] = true
		if h.Tunnel {
			uplinks[tunnel.Name] = true
		}
	}
	for _, a := range c.kernel.addresses {
		if indexes[a.Device.Index] {
			uplinks[a.Device.Name] = true
		}
	}

	return filter.PodTraffic{
		Local:    c.cfg.Pools,
		Remote:   slices.SortedFunc(maps.Keys(hops), netip.Prefix.Compare),
		PodLinks: link.HostPrefix,
		Uplinks:  slices.Sorted(maps.Keys(uplinks)),
	}
}

// filterLocalPods sends the packets between local pods through the stack while the firewall must see them.
// The endpoints must have the programs of this agent, because older ones would not know such a packet again.
func (c *Cluster) filterLocalPods(ctx context.Context, b *Bypass) error {
	pools := c.cfg.Pools
	isFiltered := b.localFirewall.mustFilter(ctx, filter.PodTraffic{Local: pools, Remote: pools, PodLinks: link.HostPrefix})
	switch {
	case !isFiltered:
		c.filtersLocal = false
		return b.SetFiltered(false)
	case !b.Ready():
		return nil
	case c.filtersLocal:
		return b.SetFiltered(true)
	}

	isLocal := func(ends [2]netip.Addr) bool { return anyContains(pools, ends[0]) && anyContains(pools, ends[1]) }
	err := b.handOver(isLocal, func() error { return errors.Join(b.SetFiltered(true), b.Rejudge()) })
	c.filtersLocal = err == nil
	return err
}

// endBypass makes hops, which are filtered, the content of the map of neighbours.
func (b *Bypass) endBypass(remote []netip.Prefix, hops map[netip.Prefix]nodemap.Hop) error {
	if bypasses, err := b.Nodes.Bypasses(); !bypasses {
		return err
	}

	isRemote := func(ends [2]netip.Addr) bool { return anyContains(remote, ends[0]) || anyContains(remote, ends[1]) }
	return b.handOver(isRemote, func() error {
		_, err := b.Nodes.Replace(hops)
		return err
	})
}

// handOver calls toStack, which ends the bypass of the connections between the chosen ends. It hands the open ones
// over to netfilter, because a stateful firewall would otherwise drop their next segments.
// The rules must hold in any case, so a failed handover does not stop it.
func (b *Bypass) handOver(isChosen func(ends [2]netip.Addr) bool, toStack func() error) error {
	if b.Exits == nil {
		return toStack()
	}

	written := map[[2]netip.AddrPort]bool{}
	isWanted := func(f ctmap.Flow) bool {
		ends := [2]netip.AddrPort{f.Initiator, f.Responder}
		if written[ends] || !isChosen([2]netip.Addr{ends[0].Addr(), ends[1].Addr()}) {
			return false
		}
		written[ends] = true
		return true
	}

	// The second round is for the connections that have opened during the first.
	before := b.Exits.HandOver(isWanted)
	err := toStack()
	if failure := cmp.Or(before, b.Exits.HandOver(isWanted)); failure != nil {
		b.Log.Warn("The firewall may drop connections that were open when their bypass ended", "error", failure)
	}
	return err
}
