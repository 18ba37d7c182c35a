package ctmap

import (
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

// UseBackups makes all methods see the flows that were evicted but have a backup. It is for Weir's
// own programs, which call it before any other method.
func (c *Map) UseBackups(b backups) { c.backups = b }

// scan is one reading of a table and its backups.
type scan[K rawKey] struct {
	table   *ebpf.Map
	backups backups    // nil: there are none
	of      netip.Addr // if valid, only the backups of this address are read

	saved map[K]savedEntry
}

type savedEntry struct {
	entry
	inTable bool
}

func bytesOf[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// chunks calls fn with the entries of the table, and then with those that only the backups have.
// It reads the backups first, so it also finds a flow that is evicted or restored meanwhile.
func (s *scan[K]) chunks(fn func([]K, []entry) bool) error {
	if s.backups != nil {
		s.saved = map[K]savedEntry{}
		err := s.backups.Each(s.of, func(key *[40]byte, value *[56]byte) {
			var k K
			var e entry
			copy(bytesOf(&k), key[:])
			copy(bytesOf(&e), value[:])
			s.saved[k] = savedEntry{entry: e}
		})
		if err != nil {
			return err
		}
	}
	more := true
	err := chunks(s.table, func(keys []K, entries []entry) bool {
		for i := 0; i < len(keys) && len(s.saved) > 0; i++ {
			if _, ok := s.saved[keys[i]]; ok {
				s.saved[keys[i]] = savedEntry{inTable: true}
			}
		}
		more = fn(keys, entries)
		return more
	})
	if err != nil || !more {
		return err
	}
	var keys []K
	var entries []entry
	for k, e := range s.saved {
		if !e.inTable {
			keys, entries = append(keys, k), append(entries, e.entry)
		}
	}
	fn(keys, entries)
	return nil
}

// release prepares the deletion of an entry, which would otherwise come back from its backup.
func (s *scan[K]) release(k *K, e *entry) error {
	if e.Flags&unprotected != 0 && s.backups != nil {
		s.backups.EndUnprotected()
	}
	if _, ok := s.saved[*k]; !ok {
		return nil
	}
	var padded [40]byte
	copy(padded[:], bytesOf(k))
	return s.backups.Delete(padded)
}
