package routermap

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// The names of the maps and of their pins.
const (
	Name         = "weir_routers"
	ProgramsName = "weir_routing"
)

// Maps are both maps, for one writer at a time.
type Maps struct{ prefixes, programs *ebpf.Map }

// Specs returns their layouts.
func Specs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: Name, Type: ebpf.LPMTrie, KeySize: 24, ValueSize: 4, MaxEntries: 1024, Flags: unix.BPF_F_NO_PREALLOC},
		{Name: ProgramsName, Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 2},
	}
}

// OpenOrCreate opens the pinned maps, or creates and pins empty ones.
func OpenOrCreate(root bpf.Root) (*Maps, error) {
	prefixes, err := bpf.OpenOrCreate(Specs()[0], root.Map(Name))
	if err != nil {
		return nil, err
	}
	programs, err := bpf.OpenOrCreate(Specs()[1], root.Map(ProgramsName))
	if err != nil {
		return nil, errors.Join(err, prefixes.Close())
	}
	return &Maps{prefixes, programs}, nil
}

// Named returns the maps by their names in C.
func (m *Maps) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{Name: m.prefixes, ProgramsName: m.programs}
}

// Close closes the descriptors; the pins keep the maps.
func (m *Maps) Close() error { return errors.Join(m.prefixes.Close(), m.programs.Close()) }

// Replace makes links the content of weir_routers, and reports whether that differed.
func (m *Maps) Replace(links map[netip.Prefix]int) (changed bool, _ error) {
	missing := map[bpf.PrefixKey]uint32{}
	for prefix, link := range links {
		key, err := bpf.NewPrefixKey(prefix)
		if err != nil {
			return false, err
		}
		missing[key] = uint32(link)
	}

	var wrong []bpf.PrefixKey
	err := bpf.Each(m.prefixes, func(key bpf.PrefixKey, link uint32) {
		if want, ok := missing[key]; ok && want == link {
			delete(missing, key)
		} else {
			wrong = append(wrong, key)
		}
	})

	if len(wrong) > 0 {
		err = errors.Join(err, bpf.Delete(m.prefixes, wrong))
	}
	for key, link := range missing {
		err = errors.Join(err, bpf.Counted(m.prefixes, bpf.OpUpdate, m.prefixes.Put(key, link)))
	}
	if err != nil {
		return false, fmt.Errorf("write %s: %w", Name, err)
	}
	return len(wrong)+len(missing) > 0, nil
}

// Program is a loaded program. One with the ID 0 stands for none.
type Program interface {
	ID() uint32
	Handle() *ebpf.Program
}

// SetPrograms fills weir_routing, and reports whether it differed.
func (m *Maps) SetPrograms(from, to Program) (changed bool, _ error) {
	for slot, p := range []Program{from, to} {
		var held uint32
		err := m.programs.Lookup(uint32(slot), &held)
		switch {
		case err != nil && !errors.Is(err, ebpf.ErrKeyNotExist):
		case held == p.ID():
			continue
		case p.ID() == 0:
			err = m.programs.Delete(uint32(slot))
		default:
			err = m.programs.Put(uint32(slot), p.Handle())
		}
		if err != nil {
			return changed, fmt.Errorf("write %s: %w", ProgramsName, err)
		}
		changed = true
	}
	return changed, nil
}
