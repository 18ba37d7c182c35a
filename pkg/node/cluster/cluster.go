package cluster

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/node/outside"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// DefaultMTU is the MTU of pods, in bytes, if none is set or found.
const DefaultMTU = 1500

// Settings say how this node takes part in a cluster.
type Settings struct {
	Pools []netip.Prefix // of this node's pods, at most one per family
	Table route.Table
	MTU   int // of pods, in bytes; 0: that of the uplinks

	PodCIDRs []netip.Prefix // of all pods of the cluster, beside the prefixes in Nodes

	MultiNode     bool // false: pod prefixes get no paths
	DirectRoutes  bool // without a tunnel: add routes to the nodes that share a link with this one
	StrictSources bool // check that their pods' packets come from their MAC, or through the tunnel
	Bypass        bool // with strict sources: TCP and UDP between their pods and local ones bypass the node's stack
	NodePorts     bool // other nodes forward outside clients; see workload.OutsideSource
	KubeProxy     bool // kube-proxy does so, and the clients that it masquerades get the same source
	Tunnel        TunnelSettings
	Encryption    encryption.Settings // of the tunnel

	OpenFirewall bool // the default of the node's firewall must not drop what pods need; see portStep

	HostPolicy    bool // the nodes judge their own traffic, so they must see the addresses of pods
	Masquerade    bool
	Persistent    bool           // see ruleset.Rules
	NonMasquerade []netip.Prefix // destinations that see the pods' addresses, beside the cluster

	Chained chained.Settings

	OutsideTraffic outside.Mode
	Egress         ruleset.Egress
}

// addressBook is ipcache.
type addressBook interface {
	UpsertMetadata(prefix netip.Prefix, src ipcache.Source, resource string, m ipcache.Metadata)
	RemoveMetadata(prefix netip.Prefix, resource string)
}

// Cluster is this node's view of all nodes. Nodes, MTU, RouteMTU, SetShared, SetRouted and StartBypass
// may be called from any goroutine.
type Cluster struct {
	cfg      Settings
	tables   *tables.Tables
	book     addressBook
	complete func() bool
	overlay  Overlay
	tracker  routerTracker // nil: there are no router pods
	guards   *guards       // nil: the nodes share no boots

	shown    atomic.Pointer[[]Node]
	mtu      atomic.Int64           // of the uplinks; 0: not known
	overhead atomic.Int64           // of the transport, in bytes
	shared   atomic.Bool            // see SetShared
	bypass   atomic.Pointer[Bypass] // nil: not started yet
	routed   atomic.Value           // []netip.Addr; see SetRouted

	// Used by Plan and the steps, which run one at a time.
	planned  bool
	partial  bool                  // objects are lost, so the plan may lack nodes
	revision statedb.Revision      // of the table of nodes from which the plan derives
	nodes    []Node                // those of peers come last
	peerPods []netip.Prefix        // the pod ranges of the peers
	placed   []routerpod.Placement // the router pods of the plan
	routers  []routerPath
	kernel   surroundings
	unknown  map[netip.Prefix]ipcache.Metadata // told to the ipcache
	routes   map[netip.Prefix]route.Hop        // in the kernel after the last check
	macs     map[link.Neighbour]types.MAC      // the last known ones; zero: it has never answered
	senders  map[sender]sighting               // nil: not restored yet
	table    *writtenTable                     // nil: not written yet
	bypassed *bypassed                         // likewise

	filtersLocal bool // the open flows between local pods have been sent to the stack

	tunnel     *openTunnel                // nil: there is none, or the last check failed
	lastTunnel *openTunnel                // the same, but it stays after a failure
	routedBy   int                        // the index of its device when the routes were written
	tunnelErr  error                      // of the last check
	nodeRoutes map[netip.Prefix]route.Hop // like routes, in the table of the tunnel
	openCalls  *ruleset.Rules             // which the open calls to other nodes fit; nil: not read yet
}

// New returns a Cluster that changes nothing yet. complete returns false while the rows may
// lack nodes that were in force. With nothing but s, its Steps can only be listed and undone.
func New(s Settings, rows *tables.Tables, book addressBook, complete func() bool) *Cluster {
	c := &Cluster{cfg: s, tables: rows, book: book, complete: complete}
	c.shown.Store(&[]Node{})
	return c
}

// Nodes returns all nodes by name, as of the last check. The result must not be changed.
func (c *Cluster) Nodes() []Node { return *c.shown.Load() }

// MTU returns the MTU for new pods in bytes.
func (c *Cluster) MTU() int { return cmp.Or(c.cfg.MTU, int(c.mtu.Load()), DefaultMTU) }

// RouteMTU returns the MTU for the default routes of new pods in bytes; 0: they need none.
func (c *Cluster) RouteMTU() int {
	overhead := int(c.overhead.Load())
	if overhead == 0 {
		return 0
	}
	return c.cfg.usable(c.MTU() - overhead)
}

// Steps returns the steps that carry the plan out. They must run in this order.
func (c *Cluster) Steps() []upkeep.Step {
	return []upkeep.Step{c.routeStep(), c.routerStep(), c.tunnelStep(), c.portStep(), c.neighbourStep(), c.senderStep(), c.tableStep(), c.nodeCallStep(), c.outsideStep(), c.firewallStep(), c.bypassStep(), c.encryptionStep()}
}

// Watch calls changed once the sources are in sync, and after every change of a node's network or of
// the ports that the nftables table lists, until ctx ends.
func (c *Cluster) Watch(ctx context.Context, changed func()) {
	_, more := c.tables.Synced(c.tables.DB.ReadTxn())
	var hostPorts, services <-chan struct{}
	for {
		concernsTable := true
		select {
		case <-ctx.Done():
			return
		case <-more:
		case <-hostPorts:
		case <-services:
			concernsTable = c.guards.hasAny.Load()
		}

		txn := c.tables.DB.ReadTxn()
		_, more = c.tables.NodeNetworks(txn)
		if c.cfg.Tunnel.On {
			_, hostPorts = c.tables.PodsWithHostPorts(txn)
		}
		if c.guards != nil {
			_, services = c.tables.Services.AllWatch(txn)
		}
		if concernsTable {
			changed()
		}
	}
}

func (c *Cluster) synced() bool {
	synced, _ := c.tables.Synced(c.tables.DB.ReadTxn())
	return synced
}

// outdated reports whether the nodes or the router pods differ from those of the plan.
func (c *Cluster) outdated() bool {
	revision, _ := c.tables.NodeNetworks(c.tables.DB.ReadTxn())
	return !c.planned || c.partial && c.complete() || c.revision != revision || !slices.Equal(c.placed, c.placeRouters())
}

// Plan decides the paths and the MTU, and tells the ipcache the pod prefixes. It does nothing
// before the sources are in sync, and fails if the kernel cannot be read. Call it once before
// the ipcache starts; later the steps call it.
func (c *Cluster) Plan() error { return c.planBy(c.look) }

// planBy is Plan with a source for the state of the kernel.
func (c *Cluster) planBy(look func() (surroundings, error)) error {
	partial := c.cfg.MultiNode && !c.complete() // before the tables, which get found objects first
	txn := c.tables.DB.ReadTxn()
	if synced, _ := c.tables.Synced(txn); !synced {
		return nil
	}
	rows := slices.DeleteFunc(statedb.Collect(c.tables.Nodes.All(txn)), func(n *workload.Node) bool { return n.APIServer })
	rows = append(rows, c.tables.PeerNodes(txn)...)
	peerPods := c.tables.PeerPodCIDRs(txn)
	placed := c.placeRouters()
	k, err := look()
	if err != nil {
		return err
	}
	if partial {
		ofNodes := k
		ofNodes.ours = maps.Clone(k.ours)
		for _, p := range placed {
			delete(ofNodes.ours, p.Prefix)
		}
		ofPeers := slices.Concat(c.peerPods, peerPods) // a lost node would count as one of this cluster
		maps.DeleteFunc(ofNodes.ours, func(p netip.Prefix, _ route.Hop) bool { return slices.ContainsFunc(ofPeers, p.Overlaps) })
		rows = append(rows, ofNodes.lostNodes(rows)...)
	}
	k.local = k.ends(ownAddresses(rows))
	nodes := c.cfg.plan(rows, k)
	c.cfg.transport().planBypass(nodes, k)
	mtu, err := link.LeastMTU(k.uplinks(nodes, ownAddresses(rows)))
	if err != nil {
		return err
	}
	routers, err := c.cfg.planRouters(placed, nodes, k)
	if err != nil {
		return err
	}
	c.placed, c.routers = placed, routers
	c.peerPods = peerPods
	c.mtu.Store(int64(c.cfg.usable(mtu)))
	c.overhead.Store(int64(c.cfg.transport().overhead(nodes, k.local)))
	c.revision, _ = c.tables.NodeNetworks(txn)
	c.planned, c.partial, c.nodes, c.kernel = true, partial, nodes, k
	c.tellUnknown()
	return nil
}

// look reads the kernel. Without routing, only the routes of an earlier agent and of router pods matter.
func (c *Cluster) look() (k surroundings, err error) {
	k.chosen = &route.Finder{}
	if c.cfg.MultiNode || c.routes == nil || len(c.placed) > 0 {
		k.ours, k.others, err = c.cfg.Table.Direct()
	}
	if err != nil || !c.cfg.MultiNode {
		return k, err
	}
	err = k.readNetworks()
	k.addresses = slices.DeleteFunc(k.addresses, func(a link.Address) bool {
		return a.Device.Name == tunnel.Name || strings.HasPrefix(a.Device.Name, wireguard.NamePrefix)
	})
	if err == nil && c.cfg.Tunnel.On {
		k.peers, err = c.overlay.Peers.Dump()
	}
	if err == nil && c.cfg.Tunnel.On {
		k.toNodes, _, err = c.cfg.Tunnel.Table.Direct()
	}
	return k, err
}

// recall is look for a kernel in which only this agent has changed something. It asks the kernel
// only if the last step has left it in doubt.
func (c *Cluster) recall() (surroundings, error) {
	if !c.cfg.MultiNode || c.routes == nil || c.routesInDoubt() {
		return c.look()
	}

	k := c.kernel
	k.ours, k.toNodes = c.routes, c.nodeRoutes
	if c.tunnel != nil {
		k.peers = c.tunnel.peers
	}
	return k, nil
}

// routesInDoubt reports whether the tunnel has failed or got another device since the routes were written.
func (c *Cluster) routesInDoubt() bool { return c.tunnelErr != nil || c.routedBy != c.tunnel.device() }

// usable brings an MTU into the range that pods can have; 0 stays 0.
func (s Settings) usable(mtu int) int {
	if mtu == 0 {
		return 0
	}
	if s.hasPool(true) {
		mtu = max(mtu, 1280)
	}
	return min(max(mtu, 576), 65535)
}

// tellUnknown gives the pod prefixes of other nodes the identity unknown-pod, their gateways
// remote-node, and the source of their outside clients that of the world. All have one owner, so
// the entry of a prefix that moves to another node is not touched.
func (c *Cluster) tellUnknown() {
	now := map[netip.Prefix]ipcache.Metadata{}
	tell := func(p netip.Prefix, m ipcache.Metadata) { now[p] = m }
	forwarded := c.cfg.forwardedSources()
	c.identifyPeers(now)
	for _, p := range paths(c.nodes) {
		if !p.OfPods() || p.ofPeer {
			continue
		}
		tell(p.Prefix, ipcache.Metadata{Identity: identity.ReservedUnknownPod})
		if a, ok := workload.ReservedGateway(p.Prefix); ok {
			tell(netip.PrefixFrom(a, a.BitLen()), ipcache.Metadata{Identity: identity.ReservedRemoteNode})
		}
		if a, ok := workload.OutsideSource(p.Prefix); ok && (c.cfg.NodePorts || c.cfg.KubeProxy) {
			forwarded = append(forwarded, a)
		}
	}
	for _, a := range forwarded {
		tell(netip.PrefixFrom(a, a.BitLen()), ipcache.Metadata{Identity: ipcache.WorldOf(a), Forwarded: true})
	}
	c.publishToIPCache(now, c.cfg.PodCIDRs)
}

// publishToIPCache replaces the metadata of the last call, and adds that of podCIDRs.
func (c *Cluster) publishToIPCache(now map[netip.Prefix]ipcache.Metadata, podCIDRs []netip.Prefix) {
	const owner = "pod-prefixes"
	for _, p := range podCIDRs {
		if !slices.Contains(c.peerPods, p) {
			now[p] = ipcache.Metadata{Identity: identity.ReservedUnknownPod}
		}
	}
	for p, m := range now {
		if told, ok := c.unknown[p]; !ok || told.Identity != m.Identity || told.Forwarded != m.Forwarded { // none has labels
			c.book.UpsertMetadata(p, ipcache.SourceGenerated, owner, m)
		}
	}
	for p := range c.unknown {
		if _, stays := now[p]; !stays {
			c.book.RemoveMetadata(p, owner)
		}
	}
	c.unknown = now
}
