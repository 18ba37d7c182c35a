package lbmap

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// ProtoDraining takes the place of UDP in a frontend that only lists the terminating backends of the real
// one, which keep their flows. No packet matches it, because the programs read no ports of this protocol.
const ProtoDraining types.Proto = 253

// Maps are the maps of Services. Only Named, MemoryBytes and OpenSockets are safe for concurrent use.
type Maps struct {
	services, backends, flows, hairpins *ebpf.Map

	connections uint32
	hasTable    bool
	written     map[addr]service // the content of weir_services
	dirty       bool             // weir_backends may have runs that are neither in use nor retired
	retired     map[retiredRun]time.Time
	grace       time.Duration
}

// retiredRun is the former run of a frontend.
type retiredRun struct {
	frontend addr
	run      uint64
	count    uint32
}

// SetGrace makes Sweep leave the runs that were in use within that time, so that it may be called at any moment.
func (m *Maps) SetGrace(d time.Duration) { m.grace = d }

// retire notes that a frontend gives its run up.
func (m *Maps) retire(key addr) {
	if old, ok := m.written[key]; ok {
		m.retired[retiredRun{key, old.Run, old.Count}] = time.Now()
	}
}

// OpenOrCreate opens the pinned maps or creates them. connections is the room of the conntrack
// table; a table of translations that exists keeps its room.
func OpenOrCreate(root bpf.Root, connections uint32) (m *Maps, err error) {
	named := map[string]*ebpf.Map{}
	for _, spec := range Specs() {
		if spec.Name == BackendsName {
			named[spec.Name], err = openBackends(root, spec.MaxEntries)
		} else {
			named[spec.Name], err = bpf.OpenOrCreate(spec, root.Map(spec.Name))
		}
		if err != nil {
			break
		}
	}
	if err == nil {
		m, err = New(named, connections)
	}
	if err != nil {
		for _, open := range named {
			open.Close()
		}
	}
	return m, err
}

// ReserveBackends creates weir_backends with room for a number of entries, before OpenOrCreate
// does with the default. A map that exists keeps its room.
func ReserveBackends(root bpf.Root, entries uint32) error {
	m, err := openBackends(root, cmp.Or(entries, maxBackends))
	if err != nil {
		return err
	}
	return m.Close()
}

func openBackends(root bpf.Root, entries uint32) (*ebpf.Map, error) {
	if m, err := bpf.Open(backendsSpec(0), root.Map(BackendsName)); err == nil {
		return m, nil
	}
	return bpf.OpenOrCreate(backendsSpec(entries), root.Map(BackendsName))
}

// activeFlows is the room of the tables of translations, whose entries are large. It grows more
// slowly than the conntrack table: idle connections wait in their backups, and ended ones need no room.
func activeFlows(connections uint32) uint32 { return min(connections, max(connections/4, 65536)) }

// New is OpenOrCreate for open maps, which are given by their names.
func New(named map[string]*ebpf.Map, connections uint32) (*Maps, error) {
	m := &Maps{services: named[ServicesName], backends: named[BackendsName], flows: named[FlowsName], hairpins: named[HairpinsName],
		connections: activeFlows(connections), written: map[addr]service{}, dirty: true, retired: map[retiredRun]time.Time{}}
	var id uint32
	if m.flows.Lookup(uint32(0), &id) == nil { // an older agent made only this one
		if err := m.makeTables(); err != nil {
			return nil, fmt.Errorf("make the table of %s: %w", HairpinsName, err)
		}
	}
	if err := bpf.Each(m.services, func(k addr, v service) { m.written[k] = v }); err != nil {
		return nil, fmt.Errorf("read %s: %w", ServicesName, err)
	}
	for k, v := range m.written {
		var last addr
		if v.Count > 0 && m.backends.Lookup(backendKey{v.Run, v.Count - 1, k}, &last) != nil {
			m.written[k] = service{Owner: v.Owner} // weir_backends was replaced; the next Set writes the run again
		}
	}
	return m, nil
}

// Named returns the maps by their names in C.
func (m *Maps) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{ServicesName: m.services, BackendsName: m.backends, FlowsName: m.flows, HairpinsName: m.hairpins}
}

// MemoryBytes returns the memory that the kernel reports for each map, by name.
func (m *Maps) MemoryBytes() map[string]uint64 {
	named, out := m.Named(), map[string]uint64{}
	for _, name := range []string{FlowsName, HairpinsName} {
		var table *ebpf.Map
		if named[name].Lookup(uint32(0), &table) == nil {
			defer table.Close()
			named[name] = table
		}
	}
	for name, one := range named {
		if info, err := one.Info(); err == nil {
			out[name], _ = info.Memlock()
		}
	}
	return out
}

// Close closes the descriptors; the pins keep the maps.
func (m *Maps) Close() error {
	return errors.Join(m.services.Close(), m.backends.Close(), m.flows.Close(), m.hairpins.Close())
}

// Frontends returns the frontends that the kernel has, in no order.
func (m *Maps) Frontends() (out []workload.Frontend) {
	for k := range m.written {
		out = append(out, k.frontend())
	}
	return out
}

// Owns reports whether the kernel has a frontend for the Service with this namespace/name.
func (m *Maps) Owns(owner string, f workload.Frontend) bool {
	s, ok := m.written[addrOf(f.Addr, f.Proto)]
	return ok && s.Owner == hash([]byte(owner))
}

func hash(text []byte) uint64 {
	sum := sha256.Sum256(text)
	return binary.LittleEndian.Uint64(sum[:])
}

func runOf(backends []netip.AddrPort, proto types.Proto) (run []addr) {
	sorted := slices.Clone(backends)
	slices.SortFunc(sorted, netip.AddrPort.Compare)
	run = slices.Grow(run, len(sorted))
	for _, b := range sorted {
		run = append(run, addrOf(b, proto))
	}
	return run
}

func numberOf(run []addr) uint64 {
	var text []byte
	for _, a := range run {
		text = append(append(text, a.Addr[:]...), a.Port[:]...)
	}
	return hash(text)
}

// Set adds a frontend or replaces its backends, which must be of its family. affinity is in
// seconds; 0: none. After an error, such as a full map, the frontend is as it was.
// owner is the namespace/name of its Service.
func (m *Maps) Set(owner string, f workload.Frontend, backends []netip.AddrPort, affinity uint32) (err error) {
	if len(backends) > maxRun {
		return fmt.Errorf("%d backends are more than the %d that a frontend can have", len(backends), maxRun)
	}
	if err := m.makeTables(); err != nil {
		return fmt.Errorf("make the table of translations: %w", err)
	}
	flags, proto := listing(f)
	for _, b := range backends {
		if proto == types.ProtoSCTP && flags&listedRanges == 0 && b.Port() != f.Addr.Port() { // policy would judge a port that the packet lacks
			return fmt.Errorf("the SCTP backend %s has another port than its frontend", b)
		}
	}
	run := runOf(backends, proto)
	key, want := addrOf(f.Addr, f.Proto), service{numberOf(run), uint32(len(run)), affinity | flags, hash([]byte(owner))}
	if m.written[key] == want {
		return nil
	}
	var added []backendKey
	defer func() {
		if err != nil { // half a run must not take the room of the frontends that are written next
			left := bpf.Delete(m.backends, added)
			err, m.dirty = errors.Join(err, left), m.dirty || left != nil
		}
	}()
	for i := range run {
		// An entry that exists is right, and packets may be reading it.
		at := backendKey{want.Run, uint32(i), key}
		if err := bpf.Counted(m.backends, bpf.OpUpdate, m.backends.Update(&at, &run[i], ebpf.UpdateNoExist)); err == nil {
			added = append(added, at)
		} else if !errors.Is(err, ebpf.ErrKeyExist) {
			return writeError(BackendsName, m.backends, err)
		}
	}
	if err := bpf.Counted(m.services, bpf.OpUpdate, m.services.Put(&key, &want)); err != nil {
		return writeError(ServicesName, m.services, err)
	}
	m.retire(key)
	m.written[key] = want
	return nil
}

func writeError(name string, m *ebpf.Map, err error) error {
	if errors.Is(err, unix.E2BIG) && name == BackendsName {
		return fmt.Errorf("%s is full with %d entries; raise backend-entries and reboot the node", name, m.MaxEntries())
	} else if errors.Is(err, unix.E2BIG) {
		return fmt.Errorf("%s is full with %d entries; use fewer Services, ports or backends", name, m.MaxEntries())
	}
	return fmt.Errorf("write %s: %w", name, err)
}

func (m *Maps) makeTables() error {
	if m.hasTable {
		return nil
	}
	// A flow has an entry for each direction.
	err := errors.Join(makeTable(m.hairpins, 2*max(m.connections/8, 1024)), makeTable(m.flows, 2*m.connections))
	m.hasTable = err == nil
	return err
}

// makeTable puts a table into its outer map, unless that has one.
func makeTable(outer *ebpf.Map, entries uint32) error {
	var id uint32
	if outer.Lookup(uint32(0), &id) == nil {
		return nil
	}
	table, err := bpf.Create(tableSpec(entries))
	if err != nil {
		return err
	}
	defer table.Close()
	return outer.Put(uint32(0), table)
}

// Delete removes a frontend, if it is there.
func (m *Maps) Delete(f workload.Frontend) error {
	key := addrOf(f.Addr, f.Proto)
	if err := bpf.Counted(m.services, bpf.OpDelete, m.services.Delete(&key)); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return fmt.Errorf("delete %s from %s: %w", f, ServicesName, err)
	}
	m.retire(key)
	delete(m.written, key)
	return nil
}

// Sweep deletes the runs that no frontend uses, and the table of translations if there is no
// frontend. Packets that began before the last Set or Delete must have had time to finish; see SetGrace.
func (m *Maps) Sweep() error {
	var unused []backendKey
	recent := map[backendKey]bool{} // without the index
	for r, at := range m.retired {
		if time.Since(at) < m.grace {
			recent[backendKey{Run: r.run, Frontend: r.frontend}] = true
			continue
		}
		delete(m.retired, r)
		for i := uint32(0); i < r.count && !m.dirty && m.written[r.frontend].Run != r.run; i++ {
			unused = append(unused, backendKey{r.run, i, r.frontend})
		}
	}
	var err error
	if m.dirty {
		err = bpf.Each(m.backends, func(k backendKey, _ addr) {
			if m.written[k.Frontend].Run != k.Run && !recent[backendKey{Run: k.Run, Frontend: k.Frontend}] {
				unused = append(unused, k)
			}
		})
	}
	if err == nil {
		err = bpf.Delete(m.backends, unused)
	}
	if err == nil && m.hasTable && len(m.written)+len(m.retired) == 0 {
		err = errors.Join(m.flows.Delete(uint32(0)), m.hairpins.Delete(uint32(0)))
		m.hasTable = false
	}
	if m.dirty = err != nil; err != nil {
		return fmt.Errorf("delete former backends: %w", err)
	}
	return nil
}
