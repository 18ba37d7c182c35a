package nodemap

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// TunnelsName is the name of the map of Tunnels, and the last part of its pin path.
const TunnelsName = "weir_tunnels"

// Peer is the node at the other end of the tunnel.
type Peer struct {
	IPv4, IPv6 netip.Addr // its packets come from one of them; invalid: it has none
	Local      netip.Addr // the outer source of packets to it, which also chooses the family
	Shared     bool       // this node's identity numbers mean the same on other nodes
	Store      Store      // of this node

	// With an IPv4 Local, the programs may add the outer header themselves. Uplink is the index of
	// the Ethernet device that they may use then, or 0. Port is the tunnel's UDP port.
	Uplink int
	Port   uint16
	// SkipDevice lets the programs of pods add that header. No program on the tunnel's device then
	// sees their segments.
	SkipDevice bool
}

// Store is a kind of shared store. Numbers are compared only between nodes that have the same kind.
type Store uint8

// The values are the first byte of a VNI.
const (
	StoreEtcd Store = iota
	StoreAPIServer
)

// Remote returns the outer destination of packets to the peer.
func (p Peer) Remote() netip.Addr {
	if p.Local.Is4() {
		return p.IPv4
	}
	return p.IPv6
}

// peer is struct tunnel_peer.
type peer struct {
	IP4    [4]byte
	IP6    [16]byte
	Local  [16]byte // with IPv4: address, uplink, port, skip_device
	Family uint16
	Shared uint8
	Store  Store
}

// Tunnels is weir_tunnels. It is for one writer at a time.
type Tunnels struct{ m *ebpf.Map }

// TunnelsSpec is the layout of that map. A node has two entries for each entry of weir_nodes.
func TunnelsSpec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: TunnelsName, Type: ebpf.LPMTrie, KeySize: 24, ValueSize: 40, MaxEntries: 2 * maxEntries, Flags: unix.BPF_F_NO_PREALLOC}
}

// OpenTunnels opens the pinned map, or creates and pins an empty one.
func OpenTunnels(root bpf.Root) (*Tunnels, error) {
	m, err := bpf.OpenOrCreate(TunnelsSpec(), root.Map(TunnelsName))
	if err != nil {
		return nil, err
	}
	return &Tunnels{m}, nil
}

// Map is the kernel's map, for the loader.
func (t *Tunnels) Map() *ebpf.Map { return t.m }

// Close closes the descriptor; the pin keeps the map.
func (t *Tunnels) Close() error { return t.m.Close() }

// Replace is like that of Map.
func (t *Tunnels) Replace(peers map[netip.Prefix]Peer) (changed int, err error) {
	return replace(t.m, TunnelsName, peers, func(_ *bpf.PrefixKey, p Peer) peer {
		v := peer{Family: bpf.FamilyV6, Shared: flag(p.Shared), Store: p.Store}
		if p.Local.Is4() {
			v.Family = bpf.FamilyV4
			binary.NativeEndian.PutUint32(v.Local[4:], uint32(p.Uplink))
			binary.BigEndian.PutUint16(v.Local[8:], p.Port)
			v.Local[10] = flag(p.SkipDevice)
		}
		copy(v.IP4[:], p.IPv4.AsSlice())
		copy(v.IP6[:], p.IPv6.AsSlice())
		copy(v.Local[:], p.Local.AsSlice())
		return v
	})
}

// Dump returns the content of the map.
func (t *Tunnels) Dump() (map[netip.Prefix]Peer, error) {
	out := map[netip.Prefix]Peer{}
	err := bpf.Each(t.m, func(k bpf.PrefixKey, v peer) {
		p := Peer{Local: bpf.Addr(uint8(v.Family), v.Local), Shared: v.Shared != 0, Store: v.Store}
		if v.Family == bpf.FamilyV4 {
			p.Uplink, p.Port = int(binary.NativeEndian.Uint32(v.Local[4:])), binary.BigEndian.Uint16(v.Local[8:])
			p.SkipDevice = v.Local[10] != 0
		}
		if v.IP4 != [4]byte{} {
			p.IPv4 = netip.AddrFrom4(v.IP4)
		}
		if v.IP6 != [16]byte{} {
			p.IPv6 = netip.AddrFrom16(v.IP6)
		}
		out[k.Prefix()] = p
	})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", TunnelsName, err)
	}
	return out, nil
}
