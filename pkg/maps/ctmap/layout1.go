package ctmap

import (
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// entry1Size is the size of struct ct_entry_1, by which maps of layout 1 are known.
const entry1Size = 40

// outside1 is the flag outside of layout 1.
const outside1 = 1 << 5

// entry1 is struct ct_entry_1.
type entry1 struct {
	Packets, Bytes                  uint64
	Expires, Flags                  uint32
	EgressRevision, IngressRevision uint32
	EgressRule, IngressRule         uint32
}

// spec1 is a family's map of layout 1, of any room.
func spec1(f Family) *ebpf.MapSpec {
	s := spec(f, 0)
	s.ValueSize = entry1Size
	return s
}

func (e entry1) now() entry {
	flags := e.Flags &^ outside1
	if e.Flags&outside1 != 0 {
		flags |= outside
	}
	return entry{
		Packets: e.Packets, Bytes: e.Bytes, Expires: e.Expires, Flags: flags,
		EgressRevision: e.EgressRevision, IngressRevision: e.IngressRevision, EgressRule: e.EgressRule, IngressRule: e.IngressRule,
	}
}

func (e entry) before() entry1 {
	flags := e.Flags &^ outside
	if e.Flags&outside != 0 {
		flags |= outside1
	}
	return entry1{
		Packets: e.Packets, Bytes: e.Bytes, Expires: e.Expires, Flags: flags,
		EgressRevision: e.EgressRevision, IngressRevision: e.IngressRevision, EgressRule: e.EgressRule, IngressRule: e.IngressRule,
	}
}

// chunks is bpf.Chunks for a map of either layout.
func chunks[K rawKey](m *ebpf.Map, fn func([]K, []entry) bool) error {
	if m.ValueSize() != entry1Size {
		return bpf.Chunks(m, fn)
	}
	var all []entry
	return bpf.Chunks(m, func(keys []K, entries []entry1) bool {
		all = all[:0]
		for _, e := range entries {
			all = append(all, e.now())
		}
		return fn(keys, all)
	})
}

// read looks a flow up in a map of either layout.
func read[K rawKey](m *ebpf.Map, key *K) (e entry, err error) {
	if m.ValueSize() != entry1Size {
		err = m.Lookup(key, &e)
		return e, err
	}
	var former entry1
	err = m.Lookup(key, &former)
	return former.now(), err
}

// write stores a flow in a map of either layout.
func write[K rawKey](m *ebpf.Map, key *K, e entry, how ebpf.MapUpdateFlags) error {
	if m.ValueSize() != entry1Size {
		return m.Update(key, &e, how)
	}
	former := e.before()
	return m.Update(key, &former, how)
}

// passFormerResize puts a map as wanted in the place of the newer one of two of layout 1,
// which an agent left that died during a change of size. The older one stays the former
// map, as all programs know it, and write new flows into it.
func passFormerResize(f Family, want *ebpf.MapSpec, path string) error {
	s := spec1(f)
	newer, err := bpf.Open(s, path)
	if err != nil {
		return nil // none, or of now
	}
	s.MaxEntries = newer.MaxEntries()
	newer.Close()
	newer, older, err := bpf.OpenResized(s, path, nil)
	if err != nil {
		return err
	}
	defer newer.Close()
	if older == nil {
		return nil
	}
	defer older.Close()
	m, err := bpf.Create(want)
	if err != nil {
		return err
	}
	defer m.Close()
	if err = fits(f, newer, m); err == nil {
		err = bringOver(f, newer, m)
	}
	if err == nil {
		err = bpf.Repin(m, path)
	}
	if err != nil {
		return fmt.Errorf("give %s room for %d: %w", want.Name, want.MaxEntries, err)
	}
	return nil
}
