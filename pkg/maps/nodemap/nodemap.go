package nodemap

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/types"
)

const (
	// Name is the map's name and the last part of its pin path.
	Name = "weir_nodes"

	maxEntries = 16384
)

// Hop is the neighbour that has a pod prefix.
type Hop struct {
	IfIndex int        // of the device on which it is
	Via     netip.Addr // of the prefix's family
	MAC     types.MAC  // from which its packets must come
	Tunnel  bool       // the device is the tunnel, which needs no neighbour lookup
	// Filtered says that packets between pods must pass the stack. Only the programs for outside clients find such a hop.
	Filtered bool
}

// value is struct node_hop.
type value struct {
	IfIndex uint32
	Via     [16]byte
	MAC     types.MAC
	Tunnel  uint16
}

// Map is weir_nodes. It is for one writer at a time.
type Map struct{ m *ebpf.Map }

// Spec is the layout of the map.
func Spec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.LPMTrie, KeySize: 24, ValueSize: 28, MaxEntries: maxEntries, Flags: unix.BPF_F_NO_PREALLOC}
}

// OpenOrCreate opens the pinned map, or creates and pins an empty one.
func OpenOrCreate(root bpf.Root) (*Map, error) {
	m, err := bpf.OpenOrCreate(Spec(), root.Map(Name))
	if err != nil {
		return nil, err
	}
	return &Map{m}, nil
}

// Map is the kernel's map, for the loader.
func (n *Map) Map() *ebpf.Map { return n.m }

// Close closes the descriptor; the pin keeps the map.
func (n *Map) Close() error { return n.m.Close() }

// Replace makes hops the content of the map, and returns the number of entries that differed. A
// prefix moves to another neighbour by one write.
func (n *Map) Replace(hops map[netip.Prefix]Hop) (changed int, err error) {
	return replace(n.m, Name, hops, func(k *bpf.PrefixKey, h Hop) value {
		k.Pad[0] = flag(h.Filtered)
		v := value{IfIndex: uint32(h.IfIndex), MAC: h.MAC, Tunnel: uint16(flag(h.Tunnel))}
		copy(v.Via[:], h.Via.AsSlice())
		return v
	})
}

// Bypasses reports whether the map has a hop that is not Filtered.
func (n *Map) Bypasses() (found bool, err error) {
	err = bpf.Each(n.m, func(k bpf.PrefixKey, _ value) { found = found || k.Pad[0] == 0 })
	return found, err
}

func flag(on bool) uint8 {
	if on {
		return 1
	}
	return 0
}

func replace[E any, V comparable](m *ebpf.Map, name string, entries map[netip.Prefix]E, encode func(*bpf.PrefixKey, E) V) (changed int, err error) {
	missing := make(map[bpf.PrefixKey]V, len(entries))
	for p, e := range entries {
		k, err := bpf.NewPrefixKey(p)
		if err != nil {
			return 0, err
		}
		v := encode(&k, e)
		missing[k] = v
	}
	var surplus []bpf.PrefixKey
	err = bpf.Each(m, func(k bpf.PrefixKey, v V) {
		if want, ok := missing[k]; !ok {
			surplus = append(surplus, k)
		} else if v == want {
			delete(missing, k)
		}
	})
	if err == nil {
		err = bpf.Delete(m, surplus)
		for k, v := range missing {
			err = errors.Join(err, bpf.Counted(m, bpf.OpUpdate, m.Put(k, v)))
		}
	}
	if err != nil {
		return 0, fmt.Errorf("write %d prefixes into %s: %w", len(entries), name, err)
	}
	return len(surplus) + len(missing), nil
}
