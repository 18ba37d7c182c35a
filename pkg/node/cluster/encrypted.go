package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

// minIPv6MTU is the least MTU of a link for IPv6, in bytes.
const minIPv6MTU = 1280

// encrypted is the tunnel inside WireGuard.
type encrypted struct{ vxlan }

func (t encrypted) overhead(nodes []Node, local []netip.Addr) int {
	inner := t.vxlan.overhead(nodes, local)
	return inner + wireguard.Overhead(inner == tunnel.Overhead(true))
}

// planBypass names no uplink. Programs that write the outer header themselves would pass both the
// routing rule and the nftables table.
func (encrypted) planBypass([]Node, surroundings) {}

// addRules drops all plaintext that has the address of a pod, even of one whose path has a problem.
func (t encrypted) addRules(c *Cluster, r *ruleset.Rules) {
	t.vxlan.addRules(c, r)
	if t.Encryption.Mode != encryption.WireGuard {
		return
	}

	r.Plaintext = ruleset.Plaintext{Pods: slices.Concat(t.PodCIDRs, c.peerPods), Tunnel: tunnel.Name, Encrypted: wireguard.NamePrefix}
	for _, n := range c.nodes {
		for _, p := range n.Paths {
			if !p.OfPods() {
				continue
			}
			if !slices.ContainsFunc(n.Addresses, p.Prefix.Contains) { // else it would cut this node off from that one
				r.Plaintext.Pods = append(r.Plaintext.Pods, p.Prefix)
			}
			if a := firstOf(n.Addresses, p.Prefix.Addr().Is6()); a.IsValid() && !slices.Contains(c.kernel.local, a) {
				r.Plaintext.Nodes = append(r.Plaintext.Nodes, a)
			}
		}
	}

	slices.SortFunc(r.Plaintext.Nodes, netip.Addr.Compare)
	r.Plaintext.Nodes = slices.Compact(r.Plaintext.Nodes)
}

// setUp gives a node its route into WireGuard before the tunnel sends to it. The nftables table comes
// first of all: until the tunnel is up, the kernel answers each decrypted packet with an error that quotes it.
func (t encrypted) setUp(ctx context.Context, c *Cluster, r *upkeep.Result) {
	if c.lastTunnel == nil && t.Encryption.Mode == encryption.WireGuard {
		if _, err := c.ensureTable(ctx); err != nil {
			c.tunnelErr = fmt.Errorf("write the nftables table: %w", err)
			return
		}
	}

	network := encryption.Network{
		Pools:     t.Pools,
		PodCIDRs:  slices.Concat(t.PodCIDRs, c.peerPods),
		Addresses: c.kernel.local,
		MTU:       c.RouteMTU() + t.vxlan.overhead(c.nodes, c.kernel.local),
	}
	for _, n := range c.nodes {
		if node := encryptedNode(n, c.kernel.local); len(node.Prefixes) > 0 {
			network.Nodes = append(network.Nodes, node)
		} else if i := slices.IndexFunc(n.Paths, func(p Path) bool { return p.OfPods() }); i >= 0 {
			network.Cut = append(network.Cut, encryption.CutNode{Name: n.Name, Problem: n.Paths[i].Problem})
		}
	}

	c.overlay.Encryption.Reconcile(network, r)
	t.vxlan.setUp(ctx, c, r)
}

// encryptedNode describes a node for package encryption. The result has no prefixes if the tunnel does not lead to the
// node.
func encryptedNode(n Node, local []netip.Addr) encryption.Node {
	node := encryption.Node{Name: n.Name, Lost: n.Cluster == "" && strings.HasPrefix(n.Name, lostPrefix), PeerRecord: n.PublicKeys}
	for _, p := range n.Paths {
		if !p.tunnelled() {
			continue
		}
		node.Endpoint = p.peer.Remote()
		node.Prefixes = append(node.Prefixes, p.Prefix)
		node.Addresses = slices.DeleteFunc([]netip.Addr{p.peer.IPv4, p.peer.IPv6}, func(a netip.Addr) bool {
			return !a.IsValid() || !firstOf(local, a.Is6()).IsValid()
		})
	}
	return node
}

// encryptionStep lets a node whose encryption is off remove it, whatever its transport is now. It
// comes last, so that a cleanup removes the devices first. Without the tunnel and the nftables
// table, the node's ICMP errors would quote in plaintext what other nodes still send.
func (c *Cluster) encryptionStep() upkeep.Step {
	return upkeep.Step{
		Name: "Encryption",
		Ensure: func(context.Context) (r upkeep.Result, _ error) {
			if m := c.overlay.Encryption; m != nil && !m.Mode.On() {
				m.Leave()
			}
			return r, nil
		},
		Undo: func(context.Context) error { return encryption.Remove(c.cfg.Encryption) },
		List: func(context.Context) ([]string, error) { return encryption.Installed(c.cfg.Encryption) },
	}
}

// CheckEncryption fails if encryption would cut this node or an API server off, or leaves too little
// room for IPv6. Call it after Plan, and before the steps.
func (c *Cluster) CheckEncryption() error {
	if !c.cfg.Encryption.Mode.On() {
		return nil
	}

	for n := range c.tables.Nodes.All(c.tables.DB.ReadTxn()) {
		for _, a := range n.Addresses {
			contains := func(p netip.Prefix) bool { return p.Contains(a) }
			i := slices.IndexFunc(c.cfg.PodCIDRs, contains)
			if i >= 0 && (n.Local || n.APIServer) && !slices.ContainsFunc(n.PodCIDRs, contains) {
				return fmt.Errorf("pod-cidrs: %s contains the address %s of %s, which encryption would cut off; "+
					"give only the prefixes of pods", c.cfg.PodCIDRs[i], a, n.Name)
			}
		}
	}

	overhead := int(c.overhead.Load())
	if room := c.MTU() - overhead; c.cfg.hasPool(true) && room < minIPv6MTU {
		return fmt.Errorf("encryption leaves %d of the MTU %d, and IPv6 pods need %d; "+
			"give the uplinks an MTU of at least %d, or the pods only IPv4", room, c.MTU(), minIPv6MTU, minIPv6MTU+overhead)
	}
	return nil
}
