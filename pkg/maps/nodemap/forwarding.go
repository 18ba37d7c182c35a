package nodemap

import (
	"errors"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// The names of the maps of Forwarding, and the last parts of their pin paths.
const (
	ForwardingName = "weir_forwarding"
	APIServersName = "weir_apiservers"
)

// Forwarding holds the maps by which policy gets the addresses of forwarded clients. It is for one writer at a time.
type Forwarding struct{ programs, apiServers *ebpf.Map }

// ForwardingSpecs returns their layouts.
func ForwardingSpecs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: ForwardingName, Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 2},
		{Name: APIServersName, Type: ebpf.LPMTrie, KeySize: 24, ValueSize: 4, MaxEntries: 1024, Flags: unix.BPF_F_NO_PREALLOC},
	}
}

// OpenForwarding opens the pinned maps, or creates and pins empty ones.
func OpenForwarding(root bpf.Root) (*Forwarding, error) {
	programs, err := bpf.OpenOrCreate(ForwardingSpecs()[0], root.Map(ForwardingName))
	if err != nil {
		return nil, err
	}
	apiServers, err := bpf.OpenOrCreate(ForwardingSpecs()[1], root.Map(APIServersName))
	if err != nil {
		return nil, errors.Join(err, programs.Close())
	}
	return &Forwarding{programs, apiServers}, nil
}

// Named returns the maps by their names in C.
func (f *Forwarding) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{ForwardingName: f.programs, APIServersName: f.apiServers}
}

// Close closes the descriptors; the pins keep the maps.
func (f *Forwarding) Close() error { return errors.Join(f.programs.Close(), f.apiServers.Close()) }

// SetPrograms fills weir_forwarding, or empties it. It reports whether that differed.
func (f *Forwarding) SetPrograms(programs []bpf.Program) (changed bool, err error) {
	return bpf.SetPrograms(f.programs, ForwardingName, programs)
}

// SetAPIServers replaces the addresses that no forwarded client may have. It reports whether they differed.
func (f *Forwarding) SetAPIServers(addresses []netip.Addr) (changed bool, _ error) {
	entries := map[netip.Prefix]uint32{}
	for _, a := range addresses {
		entries[netip.PrefixFrom(a, a.BitLen())] = 0
	}
	n, err := replace(f.apiServers, APIServersName, entries, func(*bpf.PrefixKey, uint32) uint32 { return 0 })
	return n > 0, err
}
