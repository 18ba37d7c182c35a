package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/nodemap"
)

// codeTunnel is the code of the warning that the tunnel is out of order.
const codeTunnel = "tunnel"

// TunnelSettings say how packets are encapsulated.
type TunnelSettings struct {
	On    bool
	Port  uint16        // of UDP, the same on all nodes
	IPv6  bool          // the outer family if both nodes have addresses of both
	Table route.Table   // for the routes from pods to the addresses of other nodes
	Store bool          // the node has a shared store, so somebody will call SetShared
	Kind  nodemap.Store // of that store

	ReplacesPlugins bool // no other plugin starts pods, and the source has all Pods
}

// Overlay is the data plane's part in the tunnel.
type Overlay struct {
	Peers    *nodemap.Tunnels
	Programs func(context.Context) (from, to attach.Uplink, err error)
	// Encryption is required if the settings have it.
	Encryption *encryption.Manager
}

// openTunnel is the state of the kernel after the last successful check.
type openTunnel struct {
	index, mtu int
	shared     bool
	addresses  []netip.Addr
	sources    []netip.Prefix // whose packets to other nodes take the tunnel
	peers      map[netip.Prefix]nodemap.Peer
}

// device returns the index of the device, or 0 if t is nil.
func (t *openTunnel) device() int {
	if t == nil {
		return 0
	}
	return t.index
}

// UseOverlay must be called before Plan. With the same store, the
// last agent's SetShared holds until the next one, which does not come while the store is away.
func (c *Cluster) UseOverlay(o Overlay) {
	if c.overlay = o; !c.cfg.Tunnel.On || !c.cfg.Tunnel.Store {
		return
	}
	peers, _ := o.Peers.Dump() // Plan reads them too, and returns the error
	for _, p := range peers {
		if p.Shared && p.Store == c.cfg.Tunnel.Kind { // the entries for other clusters never are
			c.shared.Store(true)
		}
	}
}

// SetShared says whether this node's identity numbers mean the same on all nodes. From the next
// check on, the tunnel then carries them, and compares those that it receives with the ipcache.
func (c *Cluster) SetShared(shared bool) { c.shared.Store(shared) }

// tunnelStep repairs the tunnel between two plans. The step for the routes sets it up.
func (c *Cluster) tunnelStep() upkeep.Step {
	return upkeep.Step{Name: "Tunnel", Codes: []string{codeTunnel},
		Due: func() bool { return c.tunnel != nil && c.tunnel.shared != c.shared.Load() },
		Ensure: func(ctx context.Context) (r upkeep.Result, _ error) {
			if c.planned {
				c.cfg.transport().setUp(ctx, c, &r)
			}
			if c.tunnelErr != nil { // not an error of the step: local pods work without the tunnel
				r.Warnings = []health.Warning{{Code: codeTunnel, Breaks: health.BreaksPods,
					Text: "the tunnel to other nodes is down: " + c.tunnelErr.Error(), Next: "remove the cause; the agent tries again by itself"}}
			}
			r.Entries = len(c.kernel.peers)
			return r, nil
		},
		Undo: func(context.Context) error { return c.removeTunnel() },
		List: func(context.Context) ([]string, error) {
			if d, err := tunnel.Find(); d == nil {
				return nil, err
			}
			return []string{"device " + tunnel.Name + " with its routing rules"}, nil
		}}
}

// removeTunnel removes the rules and the device.
func (c *Cluster) removeTunnel() error {
	d, err := tunnel.Find()
	// A node without a tunnel does not need a kernel with routing rules.
	if _, err := c.cfg.Tunnel.Table.SetRules(nil, nil); err != nil && (d != nil || c.cfg.Tunnel.On) {
		return err
	}
	return errors.Join(err, d.Remove())
}

// ensureTunnel sets c.tunnel and c.tunnelErr. After a failure no route is changed.
func (c *Cluster) ensureTunnel(ctx context.Context, r *upkeep.Result) {
	now := &openTunnel{mtu: c.RouteMTU(), shared: c.shared.Load(), addresses: c.cfg.innerAddresses(c.kernel.local), peers: tunnelPeers(c.nodes)}
	now.sources = slices.Clone(c.cfg.Pools)
	now.addRouters(c.routers)
	ofPeers := peerEnds(c.nodes)
	for prefix, p := range now.peers {
		// Each cluster has its own numbers.
		p.Shared, p.Store = now.shared && !ofPeers[p.Remote()], c.cfg.Tunnel.Kind
		now.peers[prefix] = p
	}
	c.tunnel = nil
	if c.tunnelErr = c.writeTunnel(ctx, c.lastTunnel, now, r); c.tunnelErr == nil {
		c.tunnel, c.lastTunnel = now, now
	}
}

// writeTunnel fills the map, attaches the programs, and only then opens the device. It sets
// now.index. was may be nil.
func (c *Cluster) writeTunnel(ctx context.Context, was, now *openTunnel, r *upkeep.Result) error {
	entries, err := c.overlay.Peers.Replace(now.peers)
	if err != nil {
		return err
	}
	if entries > 0 && was != nil && maps.Equal(was.peers, now.peers) {
		r.Note(upkeep.Route, "the map %s was changed", nodemap.TunnelsName)
	}
	d, made, err := tunnel.Ensure(c.cfg.Tunnel.Port)
	if err != nil {
		return err
	}
	if now.index = d.Index(); made && was != nil {
		r.Note(upkeep.Link, "the device %s was removed or changed", tunnel.Name)
	}
	from, to, err := c.overlay.Programs(ctx)
	if err != nil {
		return err
	}
	attached, err := attach.SetOverlay(d.Index(), from, to)
	if err != nil {
		return errors.Join(err, d.Close())
	}
	if was == nil || was.index != now.index { // the last agent may have died before this
		if err := sysctl.SetVeth(tunnel.Name, c.cfg.hasPool(false), c.cfg.hasPool(true)); err != nil {
			return err
		}
	}
	restored, err := sysctl.RepairVeth(tunnel.Name, c.cfg.hasPool(false), c.cfg.hasPool(true))
	if err != nil {
		return err
	}
	if len(restored) > 0 && was != nil {
		r.Note(upkeep.Link, "a kernel setting of the device %s was changed", tunnel.Name)
	}
	opened, err := d.Open(now.mtu, now.addresses)
	if err != nil {
		return err
	}
	if err := c.showMarksToFilter(); err != nil {
		return err
	}
	ruled, err := c.cfg.Tunnel.Table.SetRules(now.sources, c.podPrefixes())
	switch {
	case was == nil || was.index != now.index:
	case opened && was.mtu == now.mtu && slices.Equal(was.addresses, now.addresses):
		r.Note(upkeep.Link, "the device %s was removed or changed", tunnel.Name)
	case attached:
		r.Note(upkeep.Program, "a program of the device %s was removed or replaced", tunnel.Name)
	case ruled && slices.Equal(was.sources, now.sources):
		r.Note(upkeep.Route, "a routing rule for the tunnel was removed")
	}
	return err
}

// tunnelHop returns the target of routes into the tunnel. All share one gateway for each family,
// so the kernel needs no neighbour entry for each node. IPv4 takes its source from the device:
// the kernel would delete a route that names it when the uplink loses that address, if only for a moment.
func (c *Cluster) tunnelHop(to netip.Prefix) route.Hop {
	if to.Addr().Is4() {
		return route.Hop{Via: link.Gateway4(), IfIndex: c.tunnel.index}
	}
	return route.Hop{Via: link.Gateway6(), IfIndex: c.tunnel.index, Source: firstOf(c.tunnel.addresses, true)}
}

// ensureNodeRoutes sends the packets of pods to other nodes through the tunnel, because the calls of
// those nodes come that way. The nftables table marks the ones that skip these routes; see nodeCalls.
func (c *Cluster) ensureNodeRoutes(r *upkeep.Result) (err error) {
	table, ours := c.cfg.Tunnel.Table, c.kernel.toNodes
	now := map[netip.Prefix]route.Hop{}
	for _, p := range paths(c.nodes) {
		if node, ok := p.nodeInTunnel(); ok {
			now[node] = c.tunnelHop(node)
			err = errors.Join(err, setRoute(table, node, now[node], ours, c.nodeRoutes, r))
		}
	}
	c.nodeRoutes = now
	return errors.Join(err, prune(table, ours, now))
}

// nodeInTunnel returns the address that pods reach through the tunnel beside the prefix.
func (p *Path) nodeInTunnel() (netip.Prefix, bool) {
	a := p.peer.IPv6
	if p.Prefix.Addr().Is4() {
		a = p.peer.IPv4
	}
	return netip.PrefixFrom(a, a.BitLen()), a.IsValid()
}

// tunnelPeers returns the content of the map. If two nodes have one address, the first keeps it.
func tunnelPeers(nodes []Node) map[netip.Prefix]nodemap.Peer {
	out := map[netip.Prefix]nodemap.Peer{}
	for _, p := range slices.Backward(paths(nodes)) {
		if p.tunnelled() {
			out[p.Prefix] = p.peer
		}
		if node, ok := p.nodeInTunnel(); ok {
			out[node] = p.peer
		}
	}
	return out
}

// peerOf chooses the outer addresses for a node. local has this node's.
func (s TunnelSettings) peerOf(addresses, local []netip.Addr) (p nodemap.Peer, problem string) {
	p.IPv4, p.IPv6 = firstOf(addresses, false), firstOf(addresses, true)
	if len(local) == 0 {
		return nodemap.Peer{}, "no device of this node has the first address of its Node object, which the tunnel needs, or there is no such object"
	}
	if slices.Contains(local, p.IPv4) || slices.Contains(local, p.IPv6) {
		return nodemap.Peer{}, "the node has an address of this node"
	}
	for _, v6 := range []bool{s.IPv6, !s.IPv6} {
		if p.Local = firstOf(local, v6); p.Local.IsValid() && p.Remote().IsValid() {
			return p, ""
		}
	}
	return nodemap.Peer{}, fmt.Sprintf("the node has no address of the same family as %s", local[0])
}

// findUplinks names the devices to which the programs may send outer IPv4 packets themselves. It
// asks the kernel, because rules and metrics decide which route the tunnel's device would take.
func (s TunnelSettings) findUplinks(nodes []Node, addresses []link.Address, routes *route.Finder) {
	defer routes.Close()
	for _, p := range paths(nodes) {
		if !p.peer.Local.Is4() {
			continue
		}
		index := routes.PlainDevice(p.peer.Local, p.peer.IPv4, tunnel.Mark)
		if slices.ContainsFunc(addresses, func(a link.Address) bool { return a.Device.Index == index && a.Device.Ethernet }) {
			p.peer.Uplink, p.peer.Port = index, s.Port
		}
	}
}

// overhead returns the most bytes that the tunnel adds to a packet.
func (s TunnelSettings) overhead(nodes []Node, local []netip.Addr) int {
	alone := firstOf(local, true).IsValid() && (s.IPv6 || len(local) == 1) // nodes may come later
	return tunnel.Overhead(alone || slices.ContainsFunc(paths(nodes), func(p *Path) bool { return p.peer.Local.Is6() }))
}

// innerAddresses returns the addresses of the families that pods have.
func (s Settings) innerAddresses(all []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !s.hasPool(a.Is6()) })
}

func (s Settings) hasPool(v6 bool) bool {
	return slices.ContainsFunc(s.Pools, func(p netip.Prefix) bool { return p.Addr().Is6() == v6 })
}

// firstOf returns the first address of a family; invalid: there is none.
func firstOf(addresses []netip.Addr, v6 bool) netip.Addr {
	if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return a.Is6() == v6 }); i >= 0 {
		return addresses[i]
	}
	return netip.Addr{}
}
