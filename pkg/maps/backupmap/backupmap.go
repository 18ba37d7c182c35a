package backupmap

import (
	"errors"
	"fmt"
	"net/netip"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// Backups for each entry of the conntrack table. A connection through a Service needs three.
const (
	tcpBackups   = 3
	otherBackups = 1
)

// Map is weir_backups with its ledger. It is safe for concurrent use.
type Map struct {
	outer, hash, array *ebpf.Map
	memory             []byte
	ledger             *ledger // in memory
}

// Open opens the pinned maps; the error wraps os.ErrNotExist if there are none.
func Open(root bpf.Root) (*Map, error) { return open(root, bpf.Open) }

// OpenOrCreate opens or creates the maps for conntrack tables of that many entries.
func OpenOrCreate(root bpf.Root, connections uint32) (*Map, error) {
	m, err := open(root, bpf.OpenOrCreate)
	if err != nil {
		return nil, err
	}
	if err := m.grow((tcpBackups + otherBackups) * connections); err != nil {
		return nil, errors.Join(fmt.Errorf("give %s room for %d connections: %w", Name, connections, err), m.Close())
	}

	m.ledger.Limit[poolTCP].Store(int32(tcpBackups * connections))
	m.ledger.Limit[poolOther].Store(int32(otherBackups * connections))
	return m, nil
}

func open(root bpf.Root, openPin func(*ebpf.MapSpec, string) (*ebpf.Map, error)) (_ *Map, err error) {
	m := &Map{}
	specs := Specs()
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()

	if m.outer, err = openPin(specs[0], root.Map(Name)); err != nil {
		return nil, err
	}
	if m.array, err = openPin(specs[1], root.Map(LedgerName)); err != nil {
		return nil, err
	}

	m.memory, err = unix.Mmap(m.array.FD(), 0, int(m.array.ValueSize()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s into memory: %w", LedgerName, err)
	}
	m.ledger = (*ledger)(unsafe.Pointer(&m.memory[0]))

	if err := m.outer.Lookup(uint32(0), &m.hash); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil, fmt.Errorf("open the table in %s: %w", Name, err)
	}
	return m, nil
}

// grow replaces a hash that is missing or too small.
func (m *Map) grow(entries uint32) error {
	if m.hash != nil && m.hash.MaxEntries() >= entries {
		return nil
	}
	larger, err := bpf.Create(hashSpec(entries))
	if err != nil {
		return err
	}

	copyMissing := func(k *key, b *backup) error {
		if err := larger.Update(k, b, ebpf.UpdateNoExist); !errors.Is(err, ebpf.ErrKeyExist) {
			return err
		}
		return nil
	}
	if err = m.each(copyMissing); err == nil {
		err = m.outer.Put(uint32(0), larger) // returns when no program uses the smaller one
	}
	if err == nil {
		err = m.each(copyMissing) // what programs wrote during the first pass
	}

	err = errors.Join(err, m.hash.Close())
	m.hash = larger
	return err
}

// Named returns the maps by their names in C.
func (m *Map) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{Name: m.outer, LedgerName: m.array}
}

// MemoryBytes is the memory that the kernel reports for the backups.
func (m *Map) MemoryBytes() (bytes uint64) {
	if info, err := m.hash.Info(); err == nil {
		bytes, _ = info.Memlock()
	}
	return bytes
}

// Close closes the descriptors; the pins keep the maps.
func (m *Map) Close() (err error) {
	if m.memory != nil {
		m.ledger = &ledger{}
		err = unix.Munmap(m.memory)
		m.memory = nil
	}
	return errors.Join(err, m.outer.Close(), m.hash.Close(), m.array.Close())
}

// each calls fn with every backup, until it fails.
func (m *Map) each(fn func(*key, *backup) error) (failed error) {
	if m.hash == nil {
		return nil
	}
	err := bpf.Chunks(m.hash, func(keys []key, backups []backup) bool {
		for i := 0; i < len(keys) && failed == nil; i++ {
			failed = fn(&keys[i], &backups[i])
		}
		return failed == nil
	})
	return errors.Join(failed, err)
}

// eachOf is each for the flows of one address. It reads nothing if the address's accounts are
// empty, as those of a new pod usually are.
func (m *Map) eachOf(addr netip.Addr, fn func(*key, *backup) error) error {
	raw := rawAddr(addr)
	if !m.isCharged(raw) {
		return nil
	}
	return m.each(func(k *key, b *backup) error {
		if ends := b.ends(k.Kind); ends[0] == raw || ends[1] == raw {
			return fn(k, b)
		}
		return nil
	})
}

func (m *Map) isCharged(addr [16]byte) (charged bool) {
	for i := accountOf(addr); i < len(m.ledger.Accounts); i += accountsPerEnd {
		charged = charged || m.ledger.Accounts[i].Load() != 0
	}
	return charged
}

func (m *Map) delete(k *key) error {
	var b backup
	if err := m.hash.LookupAndDelete(k, &b); errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("delete an entry of %s: %w", Name, err)
	}

	m.ledger.Used[b.pool()].Add(-1)
	for _, account := range b.Account {
		m.ledger.Accounts[int(account)%len(m.ledger.Accounts)].Add(-1)
	}
	return nil
}

// Purge deletes all backups of an address.
func (m *Map) Purge(addr netip.Addr) error {
	return m.eachOf(addr, func(k *key, _ *backup) error { return m.delete(k) })
}

// PurgeRecords deletes the backups of addresses that are no conntrack entries, in one pass. An address
// that is in use again keeps its translations: they may be those of its new owner, and allow nothing.
func (m *Map) PurgeRecords(addrs []netip.Addr, inUse func(netip.Addr) bool) error {
	charged := map[[16]byte]netip.Addr{}
	for _, addr := range addrs {
		if raw := rawAddr(addr); m.isCharged(raw) {
			charged[raw] = addr
		}
	}
	if len(charged) == 0 {
		return nil
	}

	return m.each(func(k *key, b *backup) error {
		if k.Kind == Conntrack4 || k.Kind == Conntrack6 {
			return nil
		}
		for _, end := range b.ends(k.Kind) {
			if addr, ok := charged[end]; ok && (k.Kind == hostFlows || !inUse(addr)) {
				return m.delete(k)
			}
		}
		return nil
	})
}

// Expire deletes the backups that have expired at now, in seconds of bpf.FlowTime. It also
// corrects each counter of the ledger that did not change meanwhile.
func (m *Map) Expire(now uint32) error {
	var used [2]recount
	accounts := make([]recount, len(m.ledger.Accounts))
	for i := range used {
		used[i].before = m.ledger.Used[i].Load()
	}
	for i := range accounts {
		accounts[i].before = m.ledger.Accounts[i].Load()
	}

	err := m.each(func(k *key, b *backup) error {
		if b.Expires <= now {
			return m.delete(k)
		}
		used[b.pool()].found++
		for _, account := range b.Account {
			accounts[int(account)%len(accounts)].found++
		}
		return nil
	})
	if err != nil {
		return err
	}

	for i, r := range used {
		m.ledger.Used[i].CompareAndSwap(r.before, r.found)
	}
	for i, r := range accounts {
		m.ledger.Accounts[i].CompareAndSwap(r.before, r.found)
	}
	return nil
}

type recount struct{ before, found int32 }

// Usage describes the backups of TCP connections.
type Usage struct {
	Fill        float64 // from 0 to 1
	Unprotected uint32  // open connections without a backup
	Lost        uint32  // such connections that were evicted, since the boot
	// Client and Server are the ends of the last connection that got no backup.
	Client, Server netip.AddrPort
}

// Usage reads the ledger.
func (m *Map) Usage() Usage {
	l := m.ledger
	u := Usage{
		Fill:   float64(max(l.Used[poolTCP].Load(), 0)) / float64(l.Limit[poolTCP].Load()),
		Client: l.Refused[0].addrPort(),
		Server: l.Refused[1].addrPort(),
	}

	for i := range l.Unprotected {
		c := &l.Unprotected[i]
		u.Unprotected += uint32(max(c.open(c.Began.Load()), 0))
		u.Lost += c.Lost.Load()
	}
	return u
}
