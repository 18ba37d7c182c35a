package lbmap

import (
	"encoding/binary"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Names of the maps, which are also the last parts of their pin paths.
const (
	ServicesName = "weir_services"
	BackendsName = "weir_backends"
	FlowsName    = "weir_svcflows"
	HairpinsName = "weir_hairpins"
)

const (
	maxFrontends = 32768
	maxBackends  = 131072  // of all frontends, by default
	maxRun       = 1 << 16 // LB_INDEX_BITS
)

// addr is struct lb_addr.
type addr struct {
	Addr             [16]byte
	Port             [2]byte
	Protocol, Family uint8
}

// service is struct lb_service.
type service struct {
	Run             uint64
	Count, Affinity uint32
	Owner           uint64
}

// backendKey is struct lb_backend_key.
type backendKey struct {
	Run      uint64
	Index    uint32
	Frontend addr
}

func addrOf(a netip.AddrPort, proto types.Proto) addr {
	out := addr{Protocol: uint8(proto), Family: bpf.FamilyV6}
	if a.Addr().Is4() {
		out.Family = bpf.FamilyV4
	}
	copy(out.Addr[:], a.Addr().AsSlice())
	binary.BigEndian.PutUint16(out.Port[:], a.Port())
	return out
}

func (a addr) frontend() workload.Frontend {
	return workload.Frontend{Addr: netip.AddrPortFrom(bpf.Addr(a.Family, a.Addr), binary.BigEndian.Uint16(a.Port[:])), Proto: types.Proto(a.Protocol)}
}

// tableSpec is the layout of the table of translations.
func tableSpec(entries uint32) *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: "weir_svcflow", Type: ebpf.LRUHash, KeySize: 44, ValueSize: 24, MaxEntries: entries}
}

// Specs are the layouts of the pinned maps.
func Specs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: ServicesName, Type: ebpf.Hash, KeySize: 20, ValueSize: 24, MaxEntries: maxFrontends, Flags: unix.BPF_F_NO_PREALLOC},
		backendsSpec(maxBackends),
		{Name: FlowsName, Type: ebpf.ArrayOfMaps, KeySize: 4, ValueSize: 4, MaxEntries: 1, InnerMap: tableSpec(1)},
		{Name: HairpinsName, Type: ebpf.ArrayOfMaps, KeySize: 4, ValueSize: 4, MaxEntries: 1, InnerMap: tableSpec(1)},
	}
}

func backendsSpec(entries uint32) *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: BackendsName, Type: ebpf.Hash, KeySize: 32, ValueSize: 20, MaxEntries: entries, Flags: unix.BPF_F_NO_PREALLOC}
}
