package purgemap

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// The names of the maps and of their pins.
const (
	Name     = "weir_purges"
	TimeName = "weir_purgetime"
)

// key is struct lb_addr.
type key struct {
	Addr             [16]byte
	Port             [2]byte
	Protocol, Family uint8
}

func keyOf(addr netip.Addr) key {
	k := key{Family: bpf.FamilyV6}
	if addr.Is4() {
		k.Family = bpf.FamilyV4
	}
	copy(k.Addr[:], addr.AsSlice())
	return k
}

// Purge is struct purge. The zero value covers no flow.
type Purge struct {
	Revision uint32 // all revisions of the next owner are higher
	Second   uint32 // of bpf.FlowTime
}

// Covers is purge_covers of bpf/lib/purges.h.
func (p Purge) Covers(opened, revision uint32, deniedOrRouted bool) bool {
	if deniedOrRouted {
		return opened != 0 && opened < p.Second
	}
	return opened <= p.Second && revision < p.Revision
}

// Pending are the purges that wait for a sweep.
type Pending map[netip.Addr]Purge

// Specs returns the layouts of the maps.
func Specs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: Name, Type: ebpf.Hash, KeySize: 20, ValueSize: 8, MaxEntries: 4096, Flags: unix.BPF_F_NO_PREALLOC},
		{Name: TimeName, Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1},
	}
}

// Read returns the pending purges of a node; none if it has no such map.
func Read(root bpf.Root) (Pending, error) {
	m, err := bpf.Open(Specs()[0], root.Map(Name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = m.Close() }()
	return (&Maps{purges: m}).Pending()
}

// Maps writes both maps. It is safe for concurrent use.
type Maps struct {
	mu           sync.Mutex
	purges, time *ebpf.Map
}

// New takes the open maps by their names, and does not own them.
func New(named map[string]*ebpf.Map) *Maps { return &Maps{purges: named[Name], time: named[TimeName]} }

// Pending reads the purges.
func (m *Maps) Pending() (Pending, error) {
	all := Pending{}
	return all, bpf.Each(m.purges, func(k key, p Purge) { all[bpf.Addr(k.Family, k.Addr)] = p })
}

// Add ends the present flows of an address. revision must be higher than all that flows have.
func (m *Maps) Add(addr netip.Addr, revision uint32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := Purge{revision, uint32(bpf.FlowTime().Seconds())}
	if err := errors.Join(m.time.Put(uint32(0), p.Second+1), m.purges.Put(keyOf(addr), p)); err != nil {
		return fmt.Errorf("add %s to %s: %w", addr, Name, err)
	}
	return nil
}

// Finish removes the purges that a sweep has carried out, except those that were renewed meanwhile.
func (m *Maps) Finish(swept Pending) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	var done []key
	var after uint32
	err := bpf.Each(m.purges, func(k key, p Purge) {
		if swept[bpf.Addr(k.Family, k.Addr)] == p {
			done = append(done, k)
		} else {
			after = max(after, p.Second+1)
		}
	})
	if err != nil {
		return err
	}

	return errors.Join(bpf.Delete(m.purges, done), m.time.Put(uint32(0), after))
}
