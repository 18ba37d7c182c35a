package connections

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// enum lb_kind, and LB_ADOPTED.
const (
	forward  backupmap.Kind = 0
	reverse  backupmap.Kind = 1
	affinity backupmap.Kind = 2
	adopted  backupmap.Kind = 3
	client   backupmap.Kind = 17
)

// The layout of struct lb_addr, which begins with the address.
const (
	portOffset     = 16
	protocolOffset = 18
	familyOffset   = 19
	endSize        = 20
)

// key is struct lb_flow_key.
type key struct {
	Ends [2 * endSize]byte
	Kind backupmap.Kind
}

func encode(t nfct.Tuple) (ends [2 * endSize]byte) {
	for i, a := range []netip.AddrPort{t.From, t.To} {
		end := ends[i*endSize:]
		copy(end, a.Addr().AsSlice())
		binary.BigEndian.PutUint16(end[portOffset:], a.Port())
		end[protocolOffset] = t.Protocol
		end[familyOffset] = bpf.FamilyV6
		if a.Addr().Is4() {
			end[familyOffset] = bpf.FamilyV4
		}
	}
	return ends
}

func decodeEnd(end []byte) netip.AddrPort {
	return netip.AddrPortFrom(bpf.Addr(end[familyOffset], [16]byte(end)), binary.BigEndian.Uint16(end[portOffset:]))
}

func decode(ends []byte) nfct.Tuple {
	return nfct.Tuple{Protocol: ends[protocolOffset], From: decodeEnd(ends), To: decodeEnd(ends[endSize:])}
}

// HairpinSource is the source that a pod with this address sees when it is its own backend.
func HairpinSource(pod netip.Addr) netip.Addr {
	if pod.Is4() {
		return netip.AddrFrom4([4]byte{169, 254, 42, 1})
	}
	return netip.AddrFrom16([16]byte{0xfd, 0x57, 0x65, 0x69, 0, 0x72, 15: 1})
}

// ServiceTables are the maps that hold translations.
type ServiceTables struct {
	Services *lbmap.Maps
	Backups  *backupmap.Map
}

// Serves reports whether the programs translate new connections to the tuple's destination. It takes any
// address for that of a node, so a caller must know that a Service is there.
func (t ServiceTables) Serves(tuple nfct.Tuple) bool {
	_, found := t.frontend(tuple)
	return found
}

// IsClusterIP reports whether the tuple's destination is a cluster IP that the programs translate.
func (t ServiceTables) IsClusterIP(tuple nfct.Tuple) bool {
	frontend, found := t.frontend(tuple)
	return found && !frontend.Exposed
}

func (t ServiceTables) frontend(tuple nfct.Tuple) (lbmap.Listed, bool) {
	return t.Services.Find(workload.Frontend{Addr: tuple.To, Proto: types.Proto(tuple.Protocol)})
}

// KeepAffinity binds the client of a connection to the backend that kube-proxy chose, if the Service has session affinity.
func (t ServiceTables) KeepAffinity(e nfct.Entry) error {
	if frontend, _ := t.frontend(e.Original); frontend.Affinity == 0 {
		return nil
	}

	session := e.Original
	session.From = netip.AddrPortFrom(session.From.Addr(), 0)
	backend := encode(e.Reply)
	return t.withTable(lbmap.FlowsName, func(_, table *ebpf.Map) error {
		value := binary.NativeEndian.AppendUint32(backend[:endSize], uint32(bpf.FlowTime().Seconds()))
		return table.Put(&key{encode(session), affinity}, value)
	})
}

// withTable calls use with the table in an outer map, if that has one.
func (t ServiceTables) withTable(name string, use func(outer, table *ebpf.Map) error) error {
	var table *ebpf.Map
	outer := t.Services.Named()[name]
	err := outer.Lookup(uint32(0), &table)
	if errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil
	}

	if err == nil {
		err = errors.Join(use(outer, table), table.Close())
	}
	if err != nil {
		return fmt.Errorf("use the table in %s: %w", name, err)
	}
	return nil
}

// follow returns the tuple to which a struct lb_flow leads from that of its key.
func follow(t nfct.Tuple, flow []byte) nfct.Tuple {
	if moved := binary.BigEndian.Uint16(flow[endSize:]); moved != 0 {
		t.From = netip.AddrPortFrom(t.From.Addr(), moved)
	}
	return t.WithDestination(decodeEnd(flow))
}

// Translate returns a client's tuple as the programs have last passed it on. It stays as it is if
// they have no translation, or have evicted it.
func (t ServiceTables) Translate(sent nfct.Tuple) (nfct.Tuple, error) {
	err := t.withTable(lbmap.FlowsName, func(_, table *ebpf.Map) error {
		flow, err := table.LookupBytes(&key{encode(sent), forward})
		if flow != nil {
			sent = follow(sent, flow)
		}
		return err
	})
	return sent, err
}

// Called returns the destination that the client of a translated connection has called, or else the tuple's own.
func (t ServiceTables) Called(translated nfct.Tuple) netip.AddrPort {
	called := translated.To
	_ = t.withTable(lbmap.FlowsName, func(_, table *ebpf.Map) error { // an unread record is like an evicted one
		flow, err := table.LookupBytes(&key{encode(translated), reverse})
		if flow != nil {
			called = decodeEnd(flow)
		}
		return err
	})
	return called
}

// Translation is the programs' choice for a client's port and a frontend. It may outlive its connection.
type Translation struct {
	nfct.Tuple      // with the backend, and the client's port that it sees
	BackedUp   bool // its connection is established
}

// Read returns the translations by client and frontend. It leaves out those whose client's port
// has since reached the same backend through another frontend.
func (t ServiceTables) Read() (map[nfct.Tuple]Translation, error) {
	targets := map[key]nfct.Tuple{}
	backedUp := map[key]bool{}
	var errs []error
	for _, kind := range []backupmap.Kind{forward, reverse} {
		errs = append(errs, t.Backups.Table(kind).Each(netip.Addr{}, func(ends *[40]byte, value *[56]byte) {
			k := key{*ends, kind}
			targets[k] = follow(decode(ends[:]), value[:])
			backedUp[k] = true
		}))
	}
	for _, name := range []string{lbmap.FlowsName, lbmap.HairpinsName} {
		errs = append(errs, t.withTable(name, func(_, table *ebpf.Map) error {
			return bpf.Each(table, func(k key, flow [endSize + 4]byte) { targets[k] = follow(decode(k.Ends[:]), flow[:]) })
		}))
	}

	all := map[nfct.Tuple]Translation{}
	for k, translated := range targets {
		sent := decode(k.Ends[:])
		owner, known := targets[key{encode(translated), reverse}]
		if k.Kind == forward && (!known || owner == sent) {
			all[sent] = Translation{translated, backedUp[k]}
		}
	}
	return all, errors.Join(errs...)
}

// EachHairpin reports the client and the frontend of the translations that lead a pod to itself.
func (t ServiceTables) EachHairpin(report func(sent nfct.Tuple)) error {
	return t.withTable(lbmap.HairpinsName, func(_, table *ebpf.Map) error {
		return bpf.Each(table, func(k key, _ [endSize + 4]byte) {
			if k.Kind == forward {
				report(decode(k.Ends[:]))
			}
		})
	})
}

// Forget ends the translation of packets with these tuples. It leaves those of hairpins.
func (t ServiceTables) Forget(sent []nfct.Tuple) error {
	return t.withTable(lbmap.FlowsName, func(_, table *ebpf.Map) error {
		keys := make([]key, len(sent))
		for i, tuple := range sent {
			keys[i] = key{encode(tuple), forward}
			if err := t.Backups.Table(forward).Delete(keys[i].Ends); err != nil {
				return err
			}
		}
		return bpf.Delete(table, keys)
	})
}

// AwaitPackets returns when the kernel has finished the packets that it is handling: the update
// of an outer map waits for a grace period of RCU.
func (t ServiceTables) AwaitPackets() error {
	return t.withTable(lbmap.FlowsName, func(outer, table *ebpf.Map) error { return outer.Put(uint32(0), table) })
}

// SetRealEnds tells the programs the client and the backend of a connection that netfilter
// translates; see bpf/lib/adopted.h. The record ends with its pod, or by PruneRealEnds.
func (t ServiceTables) SetRealEnds(seen, actual nfct.Tuple) error {
	var value [56]byte
	ends := encode(actual)
	copy(value[:], ends[:])
	owner := backupmap.Owner{Protocol: seen.Protocol, Client: seen.From, Server: seen.To}
	return t.Backups.Table(adopted).Put(encode(seen), value, owner, math.MaxUint32)
}

// PruneRealEnds deletes the records of connections that are not tracked any more, and returns the others.
func (t ServiceTables) PruneRealEnds(tracked func(seen nfct.Tuple) bool) (left map[nfct.Tuple]nfct.Tuple, failed error) {
	left = map[nfct.Tuple]nfct.Tuple{}
	records := t.Backups.Table(adopted)
	err := records.Each(netip.Addr{}, func(ends *[40]byte, actual *[56]byte) {
		if seen := decode(ends[:]); tracked(seen) {
			left[seen] = decode(actual[:])
		} else if failed == nil {
			failed = records.Delete(*ends)
		}
	})
	return left, errors.Join(err, failed)
}
