package namesmap

import (
	"net/netip"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

const (
	// Name is the map's name and the last part of its pin path.
	Name = "weir_names"
	// MaxEntries is the number of addresses that the map holds.
	MaxEntries = 65536
)

// Entry is struct names_entry.
type Entry struct {
	Identity uint32
	Expires  uint32 // seconds, on the clock of Now
}

// Now returns the seconds of CLOCK_MONOTONIC.
func Now() uint32 { return uint32(time.Since(clockStart()).Seconds()) }

// clockStart is the zero of CLOCK_MONOTONIC. Package time reads that clock without a system call.
var clockStart = sync.OnceValue(func() time.Time { return time.Now().Add(-bpf.FlowTime()) })

// key is struct endpoint_key.
type key struct {
	Addr   [16]byte
	Family uint8
	Pad    [3]byte
}

func keyOf(a netip.Addr) key {
	k := key{Family: 2}
	if a = a.Unmap(); a.Is4() {
		k.Family = 1
	}
	copy(k.Addr[:], a.AsSlice())
	return k
}

func (k key) addr() netip.Addr {
	if k.Family == 1 {
		return netip.AddrFrom4([4]byte(k.Addr[:]))
	}
	return netip.AddrFrom16(k.Addr)
}

// Map is weir_names. It is safe for concurrent use.
type Map struct{ m *ebpf.Map }

func spec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.Hash, KeySize: 20, ValueSize: 8, MaxEntries: MaxEntries, Flags: unix.BPF_F_NO_PREALLOC}
}

// New takes over an open map.
func New(m *ebpf.Map) *Map { return &Map{m} }

// Open opens the pinned map; the error wraps os.ErrNotExist if there is none.
func Open(root bpf.Root) (*Map, error) {
	m, err := bpf.Open(spec(), root.Map(Name))
	return New(m), err
}

// OpenOrCreate opens the pinned map or creates an empty one.
func OpenOrCreate(root bpf.Root) (*Map, error) {
	m, err := bpf.OpenOrCreate(spec(), root.Map(Name))
	return New(m), err
}

// Map is the kernel's map, for the loader.
func (m *Map) Map() *ebpf.Map { return m.m }

// Close closes the descriptor; the pin keeps the map.
func (m *Map) Close() error { return m.m.Close() }

// Put writes entries by one system call. If the map is full, the error wraps unix.E2BIG,
// and only some of them were written.
func (m *Map) Put(entries map[netip.Addr]Entry) error {
	keys, values := make([]key, 0, len(entries)), make([]Entry, 0, len(entries))
	for a, e := range entries {
		keys, values = append(keys, keyOf(a)), append(values, e)
	}
	return bpf.Update(m.m, keys, values)
}

// Delete removes addresses; a missing one is no error.
func (m *Map) Delete(addrs ...netip.Addr) error {
	keys := make([]key, len(addrs))
	for i, a := range addrs {
		keys[i] = keyOf(a)
	}
	return bpf.Delete(m.m, keys)
}

// Get returns the entry of an address, if it has one that has not expired.
func (m *Map) Get(a netip.Addr) (e Entry, found bool) {
	if m.m.Lookup(keyOf(a), &e) != nil || e.Expires <= Now() {
		return Entry{}, false
	}
	return e, true
}

// Dump reads all entries, expired ones too.
func (m *Map) Dump() (map[netip.Addr]Entry, error) {
	all := map[netip.Addr]Entry{}
	return all, bpf.Each(m.m, func(k key, e Entry) { all[k.addr()] = e })
}
