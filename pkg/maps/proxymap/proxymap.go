package proxymap

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// The maps' names and the last parts of their pin paths.
const (
	DeviceName    = "weir_proxy"
	ListenersName = "weir_listeners"
)

// Map is the pair of maps. It is safe for concurrent use.
type Map struct{ device, listeners *ebpf.Map }

func deviceSpec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: DeviceName, Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1}
}

func listenersSpec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: ListenersName, Type: ebpf.SockMap, KeySize: 4, ValueSize: 8, MaxEntries: 4}
}

// New takes over open maps, which are given by their names.
func New(named map[string]*ebpf.Map) *Map { return &Map{named[DeviceName], named[ListenersName]} }

// Open opens the pinned maps; the error wraps os.ErrNotExist if one is missing.
func Open(root bpf.Root) (*Map, error) { return open(root, bpf.Open) }

// OpenOrCreate opens the pinned maps or creates empty ones.
func OpenOrCreate(root bpf.Root) (*Map, error) { return open(root, bpf.OpenOrCreate) }

func open(root bpf.Root, by func(*ebpf.MapSpec, string) (*ebpf.Map, error)) (*Map, error) {
	device, err := by(deviceSpec(), root.Map(DeviceName))
	if err != nil {
		return nil, err
	}
	listeners, err := by(listenersSpec(), root.Map(ListenersName))
	if err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return &Map{device, listeners}, nil
}

// Named returns the maps by their names in C.
func (m *Map) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{DeviceName: m.device, ListenersName: m.listeners}
}

// Close closes the descriptors; the pins keep the maps.
func (m *Map) Close() error { return errors.Join(m.device.Close(), m.listeners.Close()) }

// Device returns the value of SetDevice; 0 if there is none.
func (m *Map) Device() int {
	var ifindex uint32
	_ = m.device.Lookup(uint32(0), &ifindex) // an array has all its elements
	return int(ifindex)
}

// SetDevice stores the index of the node's side of the proxy's veth.
func (m *Map) SetDevice(ifindex int) error {
	if err := m.device.Put(uint32(0), uint32(ifindex)); err != nil {
		return fmt.Errorf("write %s: %w", DeviceName, err)
	}
	return nil
}

// Put makes a socket the listener of a protocol and family. A TCP socket must be listening
// and must not use MPTCP; a UDP socket must be bound and not connected.
func (m *Map) Put(udp, ipv6 bool, fd int) error {
	var slot uint32 // as in find_listener
	if udp {
		slot |= 2
	}
	if ipv6 {
		slot |= 1
	}
	if err := m.listeners.Put(slot, uint64(fd)); err != nil {
		return fmt.Errorf("put a socket into %s: %w", ListenersName, err)
	}
	return nil
}
