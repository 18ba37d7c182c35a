package backupmap

import (
	"encoding/binary"
	"net/netip"
	"sync/atomic"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// Names of the maps, which are also the last parts of their pin paths.
const (
	Name       = "weir_backups"
	LedgerName = "weir_ledger"
)

// Kind is enum backup_kind.
type Kind uint32

// The tables whose unprotected connections are counted.
const (
	Conntrack4 Kind = 4
	Conntrack6 Kind = 5
	NodePorts  Kind = 6 // and 7
)

const (
	hostFlows      = 8    // BACKUP_HOST
	accountsPerEnd = 4096 // BACKUP_ACCOUNTS
	poolTCP        = 0
	poolOther      = 1
)

// key is struct backup_key.
type key struct {
	Key  [40]byte
	Kind Kind
}

// backup is struct backup.
type backup struct {
	Expires        uint32
	Account        [2]uint16
	Value          [56]byte
	Client, Server end
}

// end is struct lb_addr.
type end struct {
	Addr             [16]byte
	Port             [2]byte
	Protocol, Family uint8
}

// unprotected is struct unprotected.
type unprotected struct{ Began, Ended, Lost atomic.Uint32 }

// ledger is struct ledger.
type ledger struct {
	Limit, Used [2]atomic.Int32
	Unprotected [3]unprotected
	Refused     [2]end
	Accounts    [4 * accountsPerEnd]atomic.Int32
}

func (e end) addrPort() netip.AddrPort {
	return netip.AddrPortFrom(bpf.Addr(e.Family, e.Addr), binary.BigEndian.Uint16(e.Port[:]))
}

func (b *backup) pool() int { return int(b.Account[0]) / (2 * accountsPerEnd) % 2 }

func (b *backup) ends(kind Kind) [2][16]byte {
	if kind == NodePorts || kind == NodePorts+1 {
		const client, backend = 0, 40 // offsets in struct nat_flow
		return [2][16]byte{[16]byte(b.Value[client:]), [16]byte(b.Value[backend:])}
	}
	return [2][16]byte{b.Client.Addr, b.Server.Addr}
}

func rawAddr(addr netip.Addr) (raw [16]byte) {
	copy(raw[:], addr.AsSlice())
	return raw
}

// accountOf is account_of in C.
func accountOf(addr [16]byte) int {
	var folded uint32
	for i := 0; i < len(addr); i += 4 {
		folded ^= binary.BigEndian.Uint32(addr[i:])
	}
	return int((folded + folded/accountsPerEnd*0x9e3779b1>>20) % accountsPerEnd)
}

func hashSpec(entries uint32) *ebpf.MapSpec {
	return &ebpf.MapSpec{
		Name:       "weir_backup",
		Type:       ebpf.Hash,
		KeySize:    uint32(unsafe.Sizeof(key{})),
		ValueSize:  uint32(unsafe.Sizeof(backup{})),
		MaxEntries: entries,
		Flags:      unix.BPF_F_NO_PREALLOC,
	}
}

// Specs are the layouts of the pinned maps.
func Specs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: Name, Type: ebpf.ArrayOfMaps, KeySize: 4, ValueSize: 4, MaxEntries: 1, InnerMap: hashSpec(1)},
		{
			Name:       LedgerName,
			Type:       ebpf.Array,
			KeySize:    4,
			ValueSize:  uint32(unsafe.Sizeof(ledger{})),
			MaxEntries: 1,
			Flags:      unix.BPF_F_MMAPABLE,
		},
	}
}
