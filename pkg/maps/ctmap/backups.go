package ctmap

import (
	"hash/maphash"
	"net/netip"
	"unsafe"

	"github.com/cilium/ebpf"
)

// unprotected is FLOW_UNPROTECTED.
const unprotected = 1 << 12

// backups are the copies of a table's established flows; see backupmap.Table.
type backups interface {
	Each(addr netip.Addr, fn func(key *[40]byte, value *[56]byte)) error
	Delete(key [40]byte) error
	Purge(addr netip.Addr) error
	EndUnprotected()
	CountLost() func(left int)
}

// UseBackups makes all methods see the flows that were evicted but have a backup. It must be called
// before any other method.
func (c *Map) UseBackups(b backups) { c.backups = b }

// scan is one reading of a table and its backups.
type scan[K rawKey] struct {
	table   *ebpf.Map
	backups backups    // nil: there are none
	of      netip.Addr // if valid, only the backups of this address are read

	// saved has the hash of each backup's key, and whether the table has that key too. Copies of the
	// backups would take more memory than the rest of the agent.
	saved map[uint64]bool
	seed  maphash.Seed
}

func (s *scan[K]) hash(k *K) uint64 { return maphash.Bytes(s.seed, bytesOf(k)) }

func bytesOf[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// chunks calls fn with the entries of the table, and then with those that only the backups have.
// It reads the backups first, so it also finds a flow that is evicted or restored meanwhile.
func (s *scan[K]) chunks(fn func([]K, []entry) bool) error {
	if s.backups != nil {
		s.saved = map[uint64]bool{}
		s.seed = maphash.MakeSeed()
		err := s.backups.Each(s.of, func(key *[40]byte, _ *[56]byte) { s.saved[s.hash((*K)(unsafe.Pointer(key)))] = false })
		if err != nil {
			return err
		}
	}

	more := true
	evicted := len(s.saved)
	err := chunks(s.table, func(keys []K, entries []entry) bool {
		for i := 0; i < len(keys) && evicted > 0; i++ {
			hash := s.hash(&keys[i])
			if inTable, ok := s.saved[hash]; ok && !inTable {
				s.saved[hash] = true
				evicted--
			}
		}
		more = fn(keys, entries)
		return more
	})
	if err != nil || !more || evicted == 0 {
		return err
	}

	keys, entries := make([]K, 1), make([]entry, 1)
	return s.backups.Each(s.of, func(key *[40]byte, value *[56]byte) {
		copy(bytesOf(&keys[0]), key[:])
		copy(bytesOf(&entries[0]), value[:])
		if inTable, ok := s.saved[s.hash(&keys[0])]; ok && !inTable && more {
			more = fn(keys, entries)
		}
	})
}

// release prepares the deletion of an entry, which would otherwise come back from its backup.
func (s *scan[K]) release(k *K, e *entry) error {
	if s.backups == nil {
		return nil
	}
	if e.Flags&unprotected != 0 {
		s.backups.EndUnprotected()
	}

	if _, ok := s.saved[s.hash(k)]; !ok {
		return nil
	}
	var padded [40]byte
	copy(padded[:], bytesOf(k))
	return s.backups.Delete(padded)
}
