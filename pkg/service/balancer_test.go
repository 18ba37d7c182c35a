package service

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// counts are the numbers of backends.
type counts = map[workload.Frontend]int

// fakeNode is the kernel and the rest of the agent.
type fakeNode struct {
	sync.Mutex
	has      counts
	err      error
	complete bool
	rows     []*endpoint.Row
}

func (n *fakeNode) do(f func()) { n.Lock(); defer n.Unlock(); f() }

func (n *fakeNode) Frontends() (out []workload.Frontend) {
	n.do(func() { out = slices.Collect(maps.Keys(n.has)) })
	return out
}

func (n *fakeNode) Owns(string, workload.Frontend) bool { return false }

func (n *fakeNode) Set(_ string, f workload.Frontend, backends []netip.AddrPort, _ uint32) (err error) {
	n.do(func() {
		if err = n.err; err == nil {
			n.has[f] = len(backends)
		}
	})
	return err
}

func (n *fakeNode) Delete(f workload.Frontend) error { n.do(func() { delete(n.has, f) }); return nil }
func (n *fakeNode) Repair() (int, int, error)        { return 0, 0, nil }
func (n *fakeNode) SetGrace(time.Duration)           {}
func (n *fakeNode) Sweep() error                     { return nil }

func TestT10NothingGoesBeforeAllIsKnownAndFailuresAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := workload.Frontend{Addr: netip.MustParseAddrPort("10.96.0.1:80"), Proto: types.ProtoTCP}
		old := workload.Frontend{Addr: web.Addr, Proto: types.ProtoUDP}
		n, warnings := &fakeNode{has: counts{web: 3, old: 3}, complete: true}, health.New()
		rows, err := tables.New(statedb.New(), nil)
		require.NoError(t, err)
		b := New(Config{Node: "n1", Tables: rows, Kernel: n, Warnings: warnings, Addresses: func() []netip.Addr { return nil },
			Endpoints: func() (out []*endpoint.Row) { n.do(func() { out = n.rows }); return out },
			Complete:  func() (ok bool) { n.do(func() { ok = n.complete }); return ok }})
		ranges := []netip.Prefix{netip.MustParsePrefix("10.96.0.0/12")}
		b.SetRanges(ranges)
		go b.Run(t.Context())
		after := func(what string, change func(*tables.Txn), want counts, warned bool) {
			t.Helper()
			txn := rows.Write()
			n.do(func() { change(txn) })
			txn.Commit()
			time.Sleep(2 * retry)
			n.do(func() { require.Equal(t, want, n.has, what) })
			require.Equal(t, warned, len(warnings.List()) > 0, what)
		}
		s := &workload.Service{Namespace: "x", Name: "web", Selector: map[string]string{"app": "web"},
			Ports: []workload.ServicePort{{NamedPort: workload.NamedPort{Proto: web.Proto, Port: 80}, Target: workload.PortRef{Number: 80}}}}
		s.ClusterIPs = []netip.Addr{web.Addr.Addr()}
		pod := func(node, addr string) *workload.Pod {
			return &workload.Pod{Namespace: "x", Name: node, Node: node, Labels: workload.LabelsOf(s.Selector), IPs: []netip.Addr{netip.MustParseAddr(addr)}}
		}
		container := &endpoint.Row{State: regeneration.StateReady, Restored: true}
		container.Pod.Namespace, container.RequestLabels, container.IPv4 = "x", s.Selector, netip.MustParseAddr("10.0.1.2")

		after("not in sync", func(w *tables.Txn) { w.PutService(s) }, counts{web: 3, old: 3}, false)
		after("objects are lost", func(w *tables.Txn) { w.MarkSynced(); n.complete = false }, counts{web: 3, old: 3}, true)
		after("all is known", func(*tables.Txn) { n.complete = true }, counts{web: 0}, false)
		after("a local pod without an endpoint", func(w *tables.Txn) { w.PutPod(pod("n1", "10.0.1.1")) }, counts{web: 0}, false)
		after("a full map", func(w *tables.Txn) { w.PutPod(pod("n2", "10.0.2.1")); n.err = errors.New("full") }, counts{web: 0}, true)
		after("room again", func(*tables.Txn) { n.err = nil }, counts{web: 1}, false)
		after("a container without a Pod object", func(*tables.Txn) { n.rows = append(n.rows, container); b.EndpointsChanged() }, counts{web: 2}, false)
		b.SetRanges(nil)
		after("switched off", func(*tables.Txn) {}, counts{}, false)
		b.SetRanges(ranges)
		after("switched on", func(*tables.Txn) {}, counts{web: 2}, false)
		after("deleted", func(w *tables.Txn) { w.DeleteService("x", "web") }, counts{}, false)
	})
}

func TestAFailedWriteMarksTheAnnouncementOfItsAddress(t *testing.T) {
	failing, other := netip.MustParseAddrPort("192.0.2.1:80"), netip.MustParseAddr("192.0.2.2")
	plan := &loadbalancer.Service{
		Service:       &workload.Service{},
		Frontends:     []loadbalancer.Frontend{{Frontend: workload.Frontend{Addr: failing}}},
		Announcements: []loadbalancer.Announcement{{Addr: failing.Addr()}, {Addr: other}},
	}
	b := New(Config{Kernel: &fakeNode{err: errors.New("full")}})
	require.Error(t, b.sides()[0].write([]loadbalancer.Change{{New: plan}}, true, true))
	require.Equal(t, []loadbalancer.Announcement{{Addr: failing.Addr(), Unwritten: true}, {Addr: other}}, plan.Announcements)
}
