package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"runtime"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

const (
	sweptFlows  = 100000
	sweptRoom   = 262144
	sweptPods   = 100
	sweepRounds = 15
	floorBatch  = 4096
)

// sweeper compares the agent's sweep of a conntrack table with the bare system calls.
type sweeper struct {
	table    *ebpf.Map
	counters *endpointmanager.Counters
	open     *parser.Connections
	keys     [][16]byte // struct ct4_key
	values   [][56]byte // struct ct_entry
}

// measureSweeps measures a sweep when no flow has expired and when all have. It includes the
// counters of rules and the search for connections that were pushed out.
func measureSweeps(_ context.Context, _ options, r *report) (err error) {
	dir, err := os.MkdirTemp(bpf.DefaultFS, "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	maps, err := pinned.Open(bpf.Root{Path: dir}, pinned.Sizes{CTEntries: sweptRoom})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, maps.Close()) }()
	s := newSweeper(maps)
	runtime.LockOSThread() // for threadTime
	defer runtime.UnlockOSThread()
	return errors.Join(s.compare(r, "conntrack GC per entry, none expired", false), s.compare(r, "conntrack GC per entry, all expired", true))
}

func newSweeper(maps *pinned.Maps) *sweeper {
	s := &sweeper{table: maps.CT4.Map(), keys: make([][16]byte, sweptFlows), values: make([][56]byte, sweptFlows)}
	names := parser.New(nil, nil, nil)
	s.open = names.Connections(ctmap.DefaultEntries)
	maps.CT4.Observe(ctmap.Observer{ // as in pkg/flow/cell, which also reports a bounded number of ends
		Wanted: names.ReportsEnd, Found: s.open.Found, Removed: func(ctmap.Removed) {}, Swept: func(swept ctmap.Sweep) { s.open.Swept(swept, 0) },
	})
	pods := map[netip.Addr]uint16{}
	for i := range s.keys {
		from, to := byte(1+i%sweptPods), byte(1+(i+7)%sweptPods)
		s.keys[i] = [16]byte{0: 10, 3: from, 4: 10, 7: to, 11: 80, 12: unix.IPPROTO_TCP}
		binary.BigEndian.PutUint16(s.keys[i][8:], uint16(1024+i/sweptPods))
		s.values[i] = [56]byte{0: 10, 8: 200, 32: from, 36: to, 40: from, 42: to} // packets, bytes, both rules, both endpoints
		pods[netip.AddrFrom4([4]byte(s.keys[i][:4]))] = uint16(from)
	}
	s.counters = endpointmanager.NewCounters(maps, func(a netip.Addr) (uint16, bool) { id, ok := pods[a]; return id, ok })
	return s
}

// compare takes turns between the floor and the sweep.
func (s *sweeper) compare(r *report, what string, expired bool) error {
	var ns [2][]float64
	for range sweepRounds {
		for i, sweep := range []func() error{func() error { return s.floor(expired) }, s.counters.Sweep} {
			if err := s.fill(expired); err != nil {
				return err
			}
			began := threadTime()
			err := sweep()
			ns[i] = append(ns[i], float64(threadTime()-began)/sweptFlows)
			var first [16]byte
			if empty := errors.Is(s.table.NextKey(nil, &first), ebpf.ErrKeyNotExist); err != nil || empty != expired {
				return errors.Join(fmt.Errorf("%s: the table is empty: %t", what, empty), err)
			}
		}
	}
	all := ratios(ns[1], ns[0])
	r.add(line{What: what, Value: quantile(all, 0.5), Unit: "x", Baseline: "bare batch calls", Aim: 1.5,
		Note: fmt.Sprintf("%.0f against %.0f ns of CPU; %s", quantile(ns[1], 0.5), quantile(ns[0], 0.5), spread(all))})
	return nil
}

func (s *sweeper) fill(expired bool) error {
	expires := uint32(math.MaxUint32)
	if expired {
		expires = 0
	}
	end := &flow.End{}
	for i, k := range s.keys {
		binary.NativeEndian.PutUint32(s.values[i][16:], expires)
		s.open.Judged(&flow.Flow{Verdict: policytypes.Allow, Protocol: types.ProtoTCP,
			Source:      flow.Peer{End: end, Addr: netip.AddrFrom4([4]byte(k[:4])), Port: binary.BigEndian.Uint16(k[8:])},
			Destination: flow.Peer{End: end, Addr: netip.AddrFrom4([4]byte(k[4:8])), Port: 80}})
	}
	return bpf.Update(s.table, s.keys, s.values)
}

// floor reads the table in batches, and deletes all entries by one more call if they have expired.
func (s *sweeper) floor(expired bool) (err error) {
	keys, values := make([][16]byte, floorBatch), make([][56]byte, floorBatch)
	for cursor := new(ebpf.MapBatchCursor); err == nil; {
		_, err = s.table.BatchLookup(cursor, keys, values, nil)
	}
	if !errors.Is(err, ebpf.ErrKeyNotExist) {
		return err
	}
	if !expired {
		return nil
	}
	_, err = s.table.BatchDelete(s.keys, nil)
	return err
}

// threadTime is the CPU time of the calling thread.
func threadTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) // the clock exists since Linux 2.6.12
	return time.Duration(ts.Nano())
}
