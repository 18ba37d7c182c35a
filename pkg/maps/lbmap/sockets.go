package lbmap

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"sort"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

const maxSockets = 16384

// peer is struct sock_peer.
type peer struct{ Frontend, Backend addr }

// Sockets are the maps of bpf/bpf_sock.c.
type Sockets struct {
	services, backends          *ebpf.Map // those of Maps
	netns, peers, flows, closed *ebpf.Map
}

// OpenSockets opens or creates the maps of the socket hooks below root. netns is the cookie
// of the network namespace whose sockets are balanced.
func (m *Maps) OpenSockets(root bpf.Root, netns uint64) (_ *Sockets, err error) {
	open := func(name string, kind ebpf.MapType, key, value, entries uint32) (one *ebpf.Map) {
		if err == nil {
			one, err = bpf.OpenOrCreate(&ebpf.MapSpec{Name: name, Type: kind, KeySize: key, ValueSize: value, MaxEntries: entries}, root.Map(name))
		}
		return one
	}
	s := &Sockets{
		services: m.services, backends: m.backends, netns: open("weir_socknetns", ebpf.Array, 4, 8, 1),
		peers: open("weir_sockpeers", ebpf.LRUHash, 8, 40, maxSockets), flows: open("weir_sockflows", ebpf.LRUHash, 32, 24, maxSockets),
		closed: open("weir_sockclosed", ebpf.Array, 4, 20, 2),
	}
	if err == nil {
		err = s.netns.Put(uint32(0), netns)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Named returns all maps that the socket hooks use, by their names in C.
func (s *Sockets) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{
		ServicesName: s.services, BackendsName: s.backends, "weir_socknetns": s.netns, "weir_sockpeers": s.peers, "weir_sockflows": s.flows,
		"weir_sockclosed": s.closed,
	}
}

// Close closes the descriptors that OpenSockets opened; the pins keep the maps.
func (s *Sockets) Close() error {
	return errors.Join(s.netns.Close(), s.peers.Close(), s.flows.Close(), s.closed.Close())
}

// SetOwnAddress names an address of the node. A UDP socket of its family is connected to a closed
// port there while its Service has no backend.
func (s *Sockets) SetOwnAddress(a netip.Addr) error {
	const unassignedPort = 4
	closed := addrOf(netip.AddrPortFrom(a, unassignedPort), unix.IPPROTO_UDP)
	return s.closed.Put(uint32(closed.Family-1), &closed)
}

// Stranded returns the cookies of the UDP sockets that were connected to a backend which
// their frontend does not have any more.
func (s *Sockets) Stranded() (map[uint64]bool, error) {
	cookies := map[uint64]bool{}
	err := bpf.Each(s.peers, func(cookie uint64, p peer) {
		if p.Frontend.Protocol == unix.IPPROTO_UDP && s.removed(p) && s.removed(peer{p.Frontend.draining(), p.Backend}) {
			cookies[cookie] = true
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the connected sockets: %w", err)
	}
	return cookies, nil
}

func (a addr) draining() addr {
	a.Protocol = uint8(ProtoDraining)
	return a
}

// BackendsOf returns the present backends of the frontend to which a socket was connected.
func (s *Sockets) BackendsOf(cookie uint64) (ready, draining []netip.AddrPort) {
	var p peer
	if s.peers.Lookup(cookie, &p) != nil {
		return nil, nil
	}
	return s.run(p.Frontend), s.run(p.Frontend.draining())
}

func (s *Sockets) run(frontend addr) (backends []netip.AddrPort) {
	var v service
	if s.services.Lookup(&frontend, &v) != nil {
		return nil
	}
	for i := range v.Count {
		var b addr
		if s.backends.Lookup(&backendKey{v.Run, i, frontend}, &b) == nil {
			backends = append(backends, b.frontend().Addr)
		}
	}
	return backends
}

// removed reports whether the frontend certainly lacks the backend.
func (s *Sockets) removed(p peer) bool {
	var v service
	if err := s.services.Lookup(&p.Frontend, &v); err != nil {
		return errors.Is(err, ebpf.ErrKeyNotExist)
	}
	swept := false
	_, found := sort.Find(int(v.Count), func(i int) int {
		var b addr
		swept = swept || s.backends.Lookup(&backendKey{v.Run, uint32(i), p.Frontend}, &b) != nil
		return cmp.Or(bytes.Compare(p.Backend.Addr[:], b.Addr[:]), bytes.Compare(p.Backend.Port[:], b.Port[:]))
	})
	return !found && !swept
}
