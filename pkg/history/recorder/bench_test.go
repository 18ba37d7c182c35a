package recorder

import (
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/flow"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// cpuOf returns the process's CPU time in nanoseconds for each of n calls.
func cpuOf(n int, call func(i int)) float64 {
	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &before)
	for i := range n {
		call(i)
	}
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &after)
	return float64(after.Nano()-before.Nano()) / float64(n)
}

// shortConnection returns the CPU time of connect, request, response and close on loopback.
func shortConnection(b *testing.B) float64 {
	must := func(n int, err error) int {
		if err != nil {
			b.Fatal(err)
		}
		return n
	}
	listener, data := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)), []byte{0}
	defer func() { must(0, unix.Close(listener)) }()
	must(0, errors.Join(unix.Bind(listener, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(listener, 1)))
	to, err := unix.Getsockname(listener)
	must(0, err)
	runtime.GC()
	return cpuOf(3000, func(int) {
		client := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0))
		must(0, unix.Connect(client, to))
		server, _, err := unix.Accept(listener)
		must(0, err)
		must(unix.Write(client, data))
		must(unix.Read(server, data))
		must(unix.Write(server, data))
		must(unix.Read(client, data))
		must(0, errors.Join(unix.Close(server), unix.Close(client)))
	})
}

// BenchmarkRecording takes a minute at 1,000 connections a second. A connection between pods has two verdicts.
func BenchmarkRecording(b *testing.B) {
	const connections = 60_000
	for name, connect := range map[string]func(r *Recorder, f *flow.Flow, i int){
		"100 pairs of pods": func(r *Recorder, f *flow.Flow, i int) {
			f.Source.Addr = address(i % 100)
			for _, f.Direction = range []policytypes.Direction{policytypes.Egress, policytypes.Ingress} {
				r.Observe(f)
			}
		},
		"a new visitor each time": func(r *Recorder, f *flow.Flow, i int) {
			f.Source = flow.Peer{End: world, Addr: address(i * 257)}
			r.Observe(f)
		},
	} {
		b.Run(name, func(b *testing.B) {
			r, f := newRecorder(node{}, 35, b.TempDir()), verdict(80)
			recording := cpuOf(b.N*connections, func(i int) {
				f.Time = f.Time.Add(time.Millisecond)
				if connect(r, f, i); len(r.inbox.all) >= inboxBatch || (i+1)%connections == 0 {
					r.drain()
				}
			})
			b.ReportMetric(recording, "ns/op")
			b.ReportMetric(100*recording/shortConnection(b), "%/connection")
		})
	}
}

// BenchmarkFullTable has 500 workloads, each with 80 others and 20 outside addresses as peers.
func BenchmarkFullTable(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	workload := func(n int) flow.Peer {
		return flow.Peer{End: pod(fmt.Sprint("Deployment/app-", n), fmt.Sprint("k8s:app=app-", n)), Addr: address(n), Port: 80}
	}
	before, r := heap(), newRecorder(node{}, 35, b.TempDir())
	r.load()
	for i := range maxRows {
		f := verdict(80)
		if f.Source, f.Destination = workload(i/100), workload(i%100); i%5 == 0 {
			f.Destination.End, f.Destination.Addr = world, address(i)
		}
		r.Observe(f)
		r.drain()
	}
	require.Len(b, r.Rows(), maxRows)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(heap()-before, "MiB")
	b.ReportMetric(cpuOf(b.N, func(int) { r.save(true, "") })/1e9, "s/save")
	b.ReportMetric(cpuOf(b.N, func(int) { newRecorder(node{}, 35, r.store.Dir).load() })/1e9, "s/load")
}
