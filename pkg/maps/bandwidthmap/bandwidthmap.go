package bandwidthmap

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/types"
)

const (
	// Name is the map's name and the last part of its pin path.
	Name = "weir_bandwidth"

	endpoints  = 4096 // ids that an endpoint may have
	mmapable   = 1 << 10
	bucketSize = 32 // sizeof(struct bandwidth)
)

// bucket is struct bandwidth.
type bucket struct {
	Rate, Burst, Next, Told uint64
}

var errClosed = errors.New("the map of bandwidth limits is closed")

// Map is weir_bandwidth, mapped into memory. It is safe for concurrent use.
type Map struct {
	m *ebpf.Map

	mu   sync.Mutex
	mem  []byte                              // nil once closed
	note func(id uint16, limited bool) error // nil: none; see Mirror
}

// Spec is the layout of the map.
func Spec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.Array, KeySize: 4, ValueSize: bucketSize, MaxEntries: 2 * endpoints, Flags: mmapable}
}

// OpenOrCreate opens the pinned map or creates and pins one without limits.
func OpenOrCreate(root bpf.Root) (*Map, error) {
	m, err := bpf.OpenOrCreate(Spec(), root.Map(Name))
	if err != nil {
		return nil, err
	}
	page := os.Getpagesize()
	size := (2*endpoints*bucketSize + page - 1) / page * page
	mem, err := unix.Mmap(m.FD(), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		m.Close()
		return nil, fmt.Errorf("map %s into memory: %w", Name, err)
	}
	return &Map{m: m, mem: mem}, nil
}

// Map is the kernel's map, for the loader.
func (b *Map) Map() *ebpf.Map { return b.m }

// MemoryBytes is the kernel memory of the map, allocated at creation.
func (b *Map) MemoryBytes() uint64 { return 2 * endpoints * bucketSize }

// Close unmaps the map and closes the descriptor; the pin keeps the map.
func (b *Map) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mem == nil {
		return nil
	}
	err := unix.Munmap(b.mem)
	b.mem = nil
	return errors.Join(err, b.m.Close())
}

// Set sets the limits of an endpoint, which count from the next packet on. The bucket of
// an unchanged limit keeps its state. Set does not block.
func (b *Map) Set(id uint16, limits types.Bandwidth) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	buckets, err := b.buckets(id)
	if err != nil {
		return err
	}
	for direction, l := range []types.Limit{limits.Ingress, limits.Egress} {
		at := buckets[direction]
		if at.has(l) {
			continue
		}
		atomic.StoreUint64(&at.Burst, uint64(l.Hold()))
		atomic.StoreUint64(&at.Rate, l.Rate)
		atomic.StoreUint64(&at.Next, 0) // a changed limit starts with a full bucket
	}
	return b.noteLimited(id)
}

func (b *bucket) has(l types.Limit) bool {
	return atomic.LoadUint64(&b.Rate) == l.Rate && atomic.LoadUint64(&b.Burst) == uint64(l.Hold())
}

// Holds reports whether an endpoint has these limits.
func (b *Map) Holds(id uint16, limits types.Bandwidth) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	buckets, err := b.buckets(id)
	return err == nil && buckets[0].has(limits.Ingress) && buckets[1].has(limits.Egress)
}

// Mirror tells note whether an endpoint has a limit: now for all ids, and then in each Set.
func (b *Map) Mirror(note func(id uint16, limited bool) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.note = note
	for id := range uint16(endpoints) {
		if err := b.noteLimited(id); err != nil {
			return err
		}
	}
	return nil
}

// noteLimited is called with the lock held.
func (b *Map) noteLimited(id uint16) error {
	buckets, err := b.buckets(id)
	if err != nil || b.note == nil {
		return err
	}
	return b.note(id, atomic.LoadUint64(&buckets[0].Rate)|atomic.LoadUint64(&buckets[1].Rate) != 0)
}

// Limits returns the limits of an endpoint; the burst is the size of the bucket.
func (b *Map) Limits(id uint16) (types.Bandwidth, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	buckets, err := b.buckets(id)
	if err != nil {
		return types.Bandwidth{}, err
	}
	limit := func(at *bucket) types.Limit {
		return types.LimitHolding(atomic.LoadUint64(&at.Rate), time.Duration(atomic.LoadUint64(&at.Burst)))
	}
	return types.Bandwidth{Ingress: limit(buckets[0]), Egress: limit(buckets[1])}, nil
}

// buckets are those of an endpoint, ingress first. Locked.
func (b *Map) buckets(id uint16) (out [2]*bucket, err error) {
	if id >= endpoints {
		return out, fmt.Errorf("endpoint id %d is outside the map of bandwidth limits; ids go from 1 to %d", id, endpoints-1)
	}
	if b.mem == nil {
		return out, errClosed
	}
	for direction := range out { // aligned: the memory starts at a page
		out[direction] = (*bucket)(unsafe.Pointer(&b.mem[(2*int(id)+direction)*bucketSize]))
	}
	return out, nil
}
