package podnamesmap

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

const (
	// Name is the map's name and the last part of its pin path.
	Name = "weir_podnames"
	// MaxEntries is the number of pairs of pod and address that the map holds.
	MaxEntries = 262144
)

// Key is struct pod_name_key.
type Key struct {
	Addr     [16]byte
	IfIndex  uint32
	Endpoint uint16
	Family   uint16
}

// NewKey returns the key of an address for a pod.
func NewKey(endpoint uint16, ifindex uint32, addr netip.Addr) Key {
	k := Key{IfIndex: ifindex, Endpoint: endpoint, Family: bpf.FamilyV6}
	addr = addr.Unmap()
	if addr.Is4() {
		k.Family = bpf.FamilyV4
	}
	copy(k.Addr[:], addr.AsSlice())
	return k
}

// Address returns the outside address.
func (k Key) Address() netip.Addr { return bpf.Addr(uint8(k.Family), k.Addr) }

// Entry is struct pod_name. Times are seconds on the clock of Now.
type Entry struct {
	Identity       uint32
	Expires        uint32
	UsedUntil      uint32 // the programs set it to now + Idle at each new flow
	Idle           uint32
	Server         [16]byte
	ServerIdentity uint32
	ServerPort     uint32
}

// End returns the time from which the entry no longer counts.
func (e Entry) End() uint32 { return max(e.Expires, e.UsedUntil) }

// Now returns the seconds of CLOCK_MONOTONIC.
func Now() uint32 { return uint32(time.Since(clockStart()).Seconds()) }

// clockStart is the zero of CLOCK_MONOTONIC. Package time reads that clock without a system call.
var clockStart = sync.OnceValue(func() time.Time { return time.Now().Add(-bpf.FlowTime()) })

// Map is weir_podnames. It is safe for concurrent use.
type Map struct{ m *ebpf.Map }

func spec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.Hash, KeySize: 24, ValueSize: 40, MaxEntries: MaxEntries, Flags: unix.BPF_F_NO_PREALLOC}
}

// Open opens the pinned map; the error wraps os.ErrNotExist if there is none.
func Open(root bpf.Root) (*Map, error) {
	m, err := bpf.Open(spec(), root.Map(Name))
	return &Map{m}, err
}

// OpenOrCreate opens the pinned map or creates an empty one.
func OpenOrCreate(root bpf.Root) (*Map, error) {
	m, err := bpf.OpenOrCreate(spec(), root.Map(Name))
	return &Map{m}, err
}

// Map is the kernel's map, for the loader.
func (m *Map) Map() *ebpf.Map { return m.m }

// Close closes the descriptor; the pin keeps the map.
func (m *Map) Close() error { return m.m.Close() }

// Put writes entries by one system call. After an error only some of them are written.
func (m *Map) Put(keys []Key, entries []Entry) error { return bpf.Update(m.m, keys, entries) }

// Delete removes entries; a missing one is no error.
func (m *Map) Delete(keys []Key) error { return bpf.Delete(m.m, keys) }

// Get returns an entry, also an expired one.
func (m *Map) Get(k Key) (e Entry, found bool) {
	err := m.m.Lookup(&k, &e)
	return e, err == nil
}

// Dump reads all entries.
func (m *Map) Dump() (map[Key]Entry, error) {
	all := map[Key]Entry{}
	return all, bpf.Each(m.m, func(k Key, e Entry) { all[k] = e })
}

// Clear removes all entries.
func (m *Map) Clear() error {
	all, err := m.Dump()
	if err != nil {
		return err
	}
	return m.Delete(slices.Collect(maps.Keys(all)))
}
