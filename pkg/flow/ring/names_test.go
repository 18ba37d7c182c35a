package ring_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// nodeOfEvents knows one identity and one rule until it forgets them.
type nodeOfEvents struct{ forgot bool }

var eventLabels = labels.NewLabelArray(labels.New(labels.SourceK8s, "app", "web"))

func (n *nodeOfEvents) Held(identity.NumericIdentity) labels.LabelArray {
	if n.forgot {
		return nil
	}
	return eventLabels
}

func (n *nodeOfEvents) Rule(policytypes.RuleID) (policytypes.RuleRef, bool) {
	return policytypes.RuleRef{Line: 3}, !n.forgot
}

func (n *nodeOfEvents) Policies() (uint64, []*policytypes.Policy)               { return 1, nil }
func (n *nodeOfEvents) Pod(_, _ string) *workload.Pod                           { return nil }
func (n *nodeOfEvents) Services() []loadbalancer.Service                        { return nil }
func (n *nodeOfEvents) At(netip.Addr) (identity.NumericIdentity, *workload.Pod) { return 9, nil }

// packetOf attaches a pod and returns an event of it.
func packetOf(names *parser.Parser) (*endpoint.Row, monitor.Event) {
	pod := &endpoint.Row{
		Spec: endpoint.Spec{ID: 7, Created: time.Now(), Link: endpoint.Link{IPv4: netip.MustParseAddr("10.0.0.1")}, Pod: endpoint.Pod{Namespace: "shop", Name: "web"}},
		Wish: endpoint.Wish{Identity: 1000},
	}
	names.Observe(endpointmanager.Event{Kind: endpointmanager.EventCreated, New: pod})
	return pod, monitor.Event{
		Type: flow.Drop, Time: time.Now(), Rule: 17, Endpoint: 7,
		Source:      monitor.Peer{Addr: pod.IPv4, Port: 4000, Identity: 1000},
		Destination: monitor.Peer{Addr: netip.MustParseAddr("192.0.2.1"), Port: 80, Identity: 9},
	}
}

func TestALateReaderGetsTheNamesOfThen(t *testing.T) {
	node := &nodeOfEvents{}
	names, flows := parser.New(node, node, node), ring.New(&flow.Origin{}, 1024)
	pod, event := packetOf(names)
	flows.Put(names.Flow(event))
	node.forgot = true
	names.Observe(endpointmanager.Event{Kind: endpointmanager.EventDeleted, Old: pod, New: pod})
	next := *pod
	next.Created, next.Pod.Name = time.Now().Add(time.Second), "db"
	names.Observe(endpointmanager.Event{Kind: endpointmanager.EventCreated, New: &next})

	f, err := flows.Open(ring.Query{Last: 1}).Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, &flow.End{Identity: 1000, Labels: eventLabels, Pod: "shop/web", Endpoint: 7}, f.Source.End)
	require.Equal(t, &policytypes.RuleRef{Line: 3}, f.Ref)
}

func TestReadingAnEventAllocatesNothing(t *testing.T) {
	node := &nodeOfEvents{}
	names, flows := parser.New(node, node, node), ring.New(&flow.Origin{}, 128) // memory is taken for 128 at a time
	_, event := packetOf(names)
	flows.Put(names.Flow(event))
	if n := testing.AllocsPerRun(1000, func() { flows.Put(names.Flow(event)) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkReadingAnEvent is what the goroutine that reads the kernel's ring pays for
// one event, with readers who want something else. They get time after each burst.
// cpu-ns/op leaves out what others on the machine take from that goroutine.
func BenchmarkReadingAnEvent(b *testing.B) {
	for _, readers := range []int{0, 1, 100} {
		b.Run(fmt.Sprintf("readers=%d", readers), func(b *testing.B) {
			node := &nodeOfEvents{}
			names, flows := parser.New(node, node, node), ring.New(&flow.Origin{}, 16384)
			_, event := packetOf(names)
			for range 16384 {
				flows.Put(names.Flow(event))
			}
			none, _ := flow.CompileFilters([]flow.Filter{{"port": {"81"}}}, nil)
			for range readers {
				go func() {
					_ = flows.Follow(b.Context(), none, func() error { return nil }, func(flow.Flow) error { return nil })
				}()
			}
			const burst = 10000
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var cpu time.Duration
			b.ReportAllocs()
			b.ResetTimer()
			for left := b.N; left > 0; left -= burst {
				before := threadTime()
				for range min(left, burst) {
					flows.Put(names.Flow(event))
				}
				cpu += threadTime() - before
				b.StopTimer()
				time.Sleep(20 * time.Millisecond)
				b.StartTimer()
			}
			b.ReportMetric(float64(cpu)/float64(b.N), "cpu-ns/op")
		})
	}
}

// BenchmarkDecodeAndFilter takes records of the kernel to a reader that wants none of them.
func BenchmarkDecodeAndFilter(b *testing.B) {
	node := &nodeOfEvents{}
	names, flows, booted := parser.New(node, node, node), ring.New(&flow.Origin{}, 16384), time.Now()
	pod, _ := packetOf(names)
	open := names.Connections(65536)
	record := make([]byte, 88)
	record[8], record[11] = byte(flow.Verdict), 1 // IPv4
	record[14] = unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(record[24:], uint32(pod.Identity))
	binary.NativeEndian.PutUint32(record[40:], 17) // the rule
	copy(record[56:], pod.IPv4.AsSlice())
	none, _ := flow.CompileFilters([]flow.Filter{{"label": {"app=web"}, "pod": {"shop/"}, "port": {"81"}}}, nil)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadTime()
	for b.Loop() {
		for port := range uint16(16384) {
			binary.BigEndian.PutUint16(record[16:], 1000+port)
			e, _ := monitor.Decode(record, booted)
			f := names.Flow(e)
			open.Judged(&f)
			flows.Put(f)
		}
		require.NoError(b, flows.Open(ring.Query{Wanted: none}).Each(b.Context(), nil, nil))
	}
	b.ReportMetric(float64(flows.Status().Seen)/(threadTime()-before).Seconds(), "events/cpu-s")
}

// threadTime is the time that the calling thread has had a processor.
func threadTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) // cannot fail: the clock exists
	return time.Duration(ts.Nano())
}
