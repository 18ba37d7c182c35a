package lbmap

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	clientsName = "weir_clients"
	maglevName  = "weir_maglev"
	natName     = "weir_nat"
	sourcesName = "weir_natsources"

	maglevSize   = 16381 // MAGLEV_SIZE
	clientLocal  = 1     // CLIENT_LOCAL
	clientDirect = 2     // CLIENT_DIRECT

	flowUnprotected = 1 << 12 // FLOW_UNPROTECTED
)

// clientKey is struct client_key.
type clientKey struct {
	Bits     uint32
	Frontend addr
	Client   [16]byte
}

// natKey is struct nat_key.
type natKey struct {
	Src, Dst addr
	Hook     uint32
}

// natFlow is struct nat_flow.
type natFlow struct {
	Client, Frontend, Backend, Source addr
	Expires, Checked, Flags           uint32
}

// natSources is struct nat_sources.
type natSources struct{ Pods, Node [16]byte }

// Outside holds the frontends for clients outside the node. Only Named, SetSources, SetSteered and Expire are
// safe for concurrent use.
type Outside struct {
	*Maps
	clients, maglev, nat, sources, steered *ebpf.Map

	allowed map[addr]map[clientKey]uint32 // the content of clients, by frontend
	tables  map[uint64]bool               // the keys of maglev
	losses  losses                        // may be nil
}

// OpenOutside opens or creates the maps below a root of their own. connections is as for
// OpenOrCreate.
func OpenOutside(root bpf.Root, connections uint32) (_ *Outside, err error) {
	o := &Outside{}
	if o.Maps, err = OpenOrCreate(root, activeFlows(connections)/2); err != nil {
		return nil, err
	}
	open := func(name string, kind ebpf.MapType, key, value, entries, flags uint32) (one *ebpf.Map) {
		if err != nil {
			return nil
		}
		spec := &ebpf.MapSpec{Name: name, Type: kind, KeySize: key, ValueSize: value, Flags: flags}
		if one, err = bpf.Open(spec, root.Map(name)); err != nil {
			spec.MaxEntries = entries
			one, err = bpf.OpenOrCreate(spec, root.Map(name))
		}
		return one
	}
	o.clients = open(clientsName, ebpf.LPMTrie, 40, 4, 131072, unix.BPF_F_NO_PREALLOC)
	o.maglev = open(maglevName, ebpf.Hash, 8, 2*maglevSize, 8192, unix.BPF_F_NO_PREALLOC)
	o.nat = open(natName, ebpf.LRUHash, 44, 92, 4*activeFlows(connections), 0)
	o.sources = open(sourcesName, ebpf.Array, 4, 32, 2, 0)
	o.steered = open(steeredName, ebpf.LPMTrie, 24, 4, 4096, unix.BPF_F_NO_PREALLOC)
	if err == nil {
		err = o.read()
	}
	if err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// read fills allowed and tables.
func (o *Outside) read() error {
	allowed, tables := map[addr]map[clientKey]uint32{}, map[uint64]bool{}
	err := bpf.Each(o.clients, func(k clientKey, flags uint32) {
		if allowed[k.Frontend] == nil {
			allowed[k.Frontend] = map[clientKey]uint32{}
		}
		allowed[k.Frontend][k] = flags
	})
	if err != nil {
		return fmt.Errorf("read %s: %w", clientsName, err)
	}
	var run uint64
	for err = o.maglev.NextKey(nil, &run); err == nil && !tables[run]; err = o.maglev.NextKey(run, &run) {
		tables[run] = true
	}
	if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return fmt.Errorf("read %s: %w", maglevName, err)
	}
	o.allowed, o.tables = allowed, tables
	return nil
}

// Named returns the maps by their names in C.
func (o *Outside) Named() map[string]*ebpf.Map {
	named := o.Maps.Named()
	maps.Copy(named, map[string]*ebpf.Map{clientsName: o.clients, maglevName: o.maglev, natName: o.nat, sourcesName: o.sources, steeredName: o.steered})
	return named
}

// Close closes the descriptors; the pins keep the maps.
func (o *Outside) Close() error {
	return errors.Join(o.Maps.Close(), o.clients.Close(), o.maglev.Close(), o.nat.Close(), o.sources.Close(), o.steered.Close())
}

// Exposed describes a frontend for outside clients.
type Exposed struct {
	Backends  []netip.AddrPort
	Affinity  uint32         // as for Maps.Set
	Clients   []netip.Prefix // of the frontend's family; only these may connect
	LocalOnly bool           // without a backend, clients get no answer
	Direct    bool           // requests are handed over; not with LocalOnly
	// Maglev makes the table for sorted backends.
	Maglev func(backends []netip.AddrPort, size int) []uint16
}

// Set is like Maps.Set. It changes the clients first, so a client that loses its right never
// reaches a new backend. Without room for a Maglev table, the backends change all the same,
// and the programs choose by a plain hash.
func (o *Outside) Set(owner string, f workload.Frontend, e Exposed) error {
	key, want := addrOf(f.Addr, f.Proto), map[clientKey]uint32{}
	for _, p := range e.Clients {
		k := clientKey{Bits: 160 + uint32(p.Bits()), Frontend: key}
		copy(k.Client[:], p.Masked().Addr().AsSlice())
		if want[k] = 0; e.LocalOnly {
			want[k] = clientLocal
		} else if e.Direct {
			want[k] = clientDirect
		}
	}
	if _, exists := o.written[key]; exists && !o.Owns(owner, f) { // the new owner's clients must not reach the former backends
		if err := o.Delete(f); err != nil {
			return err
		}
	}
	if err := o.setClients(key, want); err != nil {
		o.dirty = true
		return err
	}
	var noTable error
	if run := numberOf(runOf(e.Backends, f.Proto)); len(e.Backends) > 1 && len(e.Backends) <= maxRun && !o.tables[run] {
		table := e.Maglev(slices.SortedFunc(slices.Values(e.Backends), netip.AddrPort.Compare), maglevSize)
		if err := bpf.Counted(o.maglev, bpf.OpUpdate, o.maglev.Put(run, table)); err != nil {
			noTable = writeError(maglevName, o.maglev, err)
		} else {
			o.tables[run] = true
		}
	}
	host := key.withoutPort()
	return errors.Join(o.Maps.Set(owner, f, e.Backends, e.Affinity), noTable, o.setClients(host, map[clientKey]uint32{{Bits: 160, Frontend: host}: 0}))
}

// withoutPort returns the key that marks the address of a frontend in the map of clients.
func (a addr) withoutPort() addr { return addr{Addr: a.Addr, Family: a.Family} }

// setClients adds before it deletes, so a client of both versions loses no packet. It deletes
// after a failure too.
func (o *Outside) setClients(frontend addr, want map[clientKey]uint32) (err error) {
	have := o.allowed[frontend]
	if have == nil {
		have = map[clientKey]uint32{}
		o.allowed[frontend] = have
	}
	for k, flags := range want {
		if old, ok := have[k]; ok && old == flags {
			continue
		}
		if failed := bpf.Counted(o.clients, bpf.OpUpdate, o.clients.Put(&k, flags)); failed != nil {
			err = writeError(clientsName, o.clients, failed)
		} else {
			have[k] = flags
		}
	}
	for k := range have {
		if _, ok := want[k]; ok {
			continue
		}
		if failed := bpf.Delete(o.clients, []clientKey{k}); failed != nil {
			err = writeError(clientsName, o.clients, failed)
		} else {
			delete(have, k)
		}
	}
	if len(have) == 0 {
		delete(o.allowed, frontend)
	}
	return err
}

// Sweep is like Maps.Sweep. It also deletes the clients and tables that no frontend uses.
func (o *Outside) Sweep() error {
	if !o.dirty && len(o.retired) == 0 {
		return nil
	}
	err, used := o.Maps.Sweep(), map[uint64]bool{}
	for r := range o.retired {
		used[r.run] = true
	}
	hosts := map[addr]bool{}
	for frontend := range o.written {
		hosts[frontend.withoutPort()] = true
	}
	for frontend := range o.allowed {
		if _, ok := o.written[frontend]; !ok && !hosts[frontend] {
			err = errors.Join(err, o.setClients(frontend, nil))
		}
	}
	for _, s := range o.written {
		used[s.Run] = true
	}
	for run := range o.tables {
		if used[run] {
			continue
		}
		if failed := bpf.Delete(o.maglev, []uint64{run}); failed != nil {
			err = errors.Join(err, writeError(maglevName, o.maglev, failed))
			break
		}
		delete(o.tables, run)
	}
	o.dirty = err != nil
	return err
}

// Repair is like Maps.Repair. Changed clients and missing tables are put right by the next Set and Sweep.
func (o *Outside) Repair() (read, damaged int, err error) {
	read, damaged, err = o.Maps.Repair()
	allowed, tables := o.allowed, o.tables
	err = errors.Join(err, o.read())
	if !maps.EqualFunc(allowed, o.allowed, maps.Equal) || !maps.Equal(tables, o.tables) {
		damaged, o.dirty = damaged+1, true
	}
	return read + len(allowed) + len(tables), damaged, err
}

// SetSources gives the addresses of one family that backends on other hosts see: pods the first,
// others the second. An invalid address means that there is none.
func (o *Outside) SetSources(ipv4 bool, pods, node netip.Addr) error {
	index, want, have := uint32(bpf.FamilyV6-1), natSources{}, natSources{}
	if ipv4 {
		index = bpf.FamilyV4 - 1
	}
	copy(want.Pods[:], pods.AsSlice())
	copy(want.Node[:], node.AsSlice())
	if o.sources.Lookup(index, &have) == nil && have == want {
		return nil
	}
	if err := o.sources.Put(index, &want); err != nil {
		return writeError(sourcesName, o.sources, err)
	}
	return nil
}

// losses counts the connections that were evicted without a backup; see backupmap.Table.
type losses interface {
	EndUnprotected()
	CountLost() func(left int)
}

// CountLosses makes Expire count lost connections. It must be called before Expire.
func (o *Outside) CountLosses(l losses) { o.losses = l }

// Expire deletes the entries of ended flows. now is that of bpf.FlowTime.
func (o *Outside) Expire(now time.Duration) error {
	seconds := uint32(now / time.Second)
	var err error
	countLost, exposed := func(int) {}, 0
	if o.losses != nil {
		countLost = o.losses.CountLost()
	}
	failed := bpf.Each(o.nat, func(k natKey, e natFlow) {
		unprotected := o.losses != nil && e.Flags&flowUnprotected != 0 && k == natKey{Src: e.Client, Dst: e.Frontend}
		if unprotected {
			exposed++
		}
		// Both lookups come late, because a client may have used its port again.
		var main natFlow
		if seconds < e.Expires || o.nat.Lookup(&natKey{Src: e.Client, Dst: e.Frontend}, &main) == nil && seconds < main.Expires && main.Backend == e.Backend && main.Source == e.Source {
			return
		}
		if o.nat.Lookup(&k, &main) == nil && main == e {
			if unprotected {
				exposed--
				o.losses.EndUnprotected()
			}
			if failed := o.nat.Delete(&k); failed != nil && !errors.Is(failed, ebpf.ErrKeyNotExist) {
				err = failed
			}
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return fmt.Errorf("delete ended flows from %s: %w", natName, err)
	}
	countLost(exposed)
	return nil
}
