package flowmap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// Name is the map's name and the last part of its pin path.
const Name = "weir_rows"

// Row describes a proxied flow.
type Row struct {
	ClientIdentity, ServerIdentity uint32
	Egress, Ingress                Side // of the client, and of the server
	Denied                         bool // the policy no longer allows the connection
}

// Side is the policy of one end. It is zero if that end is no endpoint of this node.
type Side struct {
	Endpoint uint16
	// Sets are numbers of L7 sets; a request must match one of them. Both are 0 if this end
	// has no L7 rules for the flow.
	Sets  [2]uint16
	Audit bool
}

// key is struct row_key.
type key struct {
	Addr             [2][16]byte
	Port             [2][2]byte // big endian
	Protocol, Family uint8
	Pad              [2]byte
}

// row is struct flow_row.
type row struct {
	Identity, Revision [2]uint32
	Sets               [2][2]uint16
	Endpoint           [2]uint16
	Audit              [2]uint8
	Pad                [2]byte
}

func (r row) side(end int) Side { return Side{r.Endpoint[end], r.Sets[end], r.Audit[end] != 0} }

// Map is weir_rows. It is safe for concurrent use.
type Map struct{ m *ebpf.Map }

func spec(entries uint32) *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.LRUHash, KeySize: 40, ValueSize: 32, MaxEntries: entries}
}

// New takes over an open map.
func New(m *ebpf.Map) *Map { return &Map{m} }

// Open opens the pinned map; the error wraps os.ErrNotExist if there is none.
func Open(root bpf.Root) (*Map, error) {
	m, err := bpf.Open(spec(0), root.Map(Name))
	return New(m), err
}

// OpenOrCreate opens the pinned map, or creates one for that many flows.
func OpenOrCreate(root bpf.Root, entries uint32) (*Map, error) {
	m, err := Open(root)
	if errors.Is(err, os.ErrNotExist) {
		m.m, err = bpf.OpenOrCreate(spec(entries), root.Map(Name))
	}
	return m, err
}

// Map is the kernel's map, for the loader.
func (m *Map) Map() *ebpf.Map { return m.m }

// Close closes the descriptor; the pin keeps the map.
func (m *Map) Close() error { return m.m.Close() }

// Get reads the row of a flow. protocol is 6 for TCP and 17 for UDP.
func (m *Map) Get(client, server netip.AddrPort, protocol uint8) (_ Row, found bool, err error) {
	k := key{Protocol: protocol, Family: 2}
	if client.Addr().Unmap().Is4() {
		k.Family = 1
	}
	for i, end := range []netip.AddrPort{client, server} {
		copy(k.Addr[i][:], end.Addr().Unmap().AsSlice())
		binary.BigEndian.PutUint16(k.Port[i][:], end.Port())
	}
	var r row
	if err := m.lookup(&k, &r); err == unix.ENOENT {
		return Row{}, false, nil
	} else if err != 0 {
		return Row{}, false, fmt.Errorf("read the row of %s to %s: %w", client, server, err)
	}
	return Row{r.Identity[0], r.Identity[1], r.side(0), r.side(1), r.Revision == [2]uint32{}}, true, nil
}

// lookup is ebpf.Map.Lookup by a raw system call, which does not wake the runtime's monitor
// thread: the proxy reads a row for each request. It needs pointers of 64 bits.
func (m *Map) lookup(k *key, r *row) unix.Errno {
	if uintptr(m.m.KeySize()) != unsafe.Sizeof(*k) || uintptr(m.m.ValueSize()) != unsafe.Sizeof(*r) {
		return unix.EINVAL
	}
	attr := struct {
		fd, _ uint32
		key   *key
		value *row
	}{fd: uint32(m.m.FD()), key: k, value: r}
	_, _, errno := unix.RawSyscall(unix.SYS_BPF, unix.BPF_MAP_LOOKUP_ELEM, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr))
	return errno
}
