package service

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// webScene is a Balancer whose tables have the Service x/web and one backend.
type webScene struct {
	*Balancer
	node     *fakeNode
	frontend workload.Frontend
	pod      *workload.Pod
}

func newWebScene(t *testing.T) webScene {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	selector := map[string]string{"app": "web"}
	s := webScene{node: &fakeNode{has: counts{}}, frontend: workload.Frontend{Addr: netip.MustParseAddrPort("10.96.0.1:80"), Proto: types.ProtoTCP},
		pod: &workload.Pod{Namespace: "x", Name: "a", Node: "n2", Labels: workload.LabelsOf(selector), IPs: []netip.Addr{netip.MustParseAddr("10.0.2.1")}}}
	s.Balancer = New(Config{Node: "n1", Tables: rows, Kernel: s.node, Warnings: health.New(), Addresses: func() []netip.Addr { return nil },
		Endpoints: func() []*endpoint.Row { return nil }, Complete: func() bool { return true }})
	s.SetRanges([]netip.Prefix{netip.MustParsePrefix("10.96.0.0/12")})
	web := &workload.Service{Namespace: "x", Name: "web", Selector: selector,
		Ports: []workload.ServicePort{{NamedPort: workload.NamedPort{Proto: types.ProtoTCP, Port: 80}, Target: workload.PortRef{Number: 80}}}}
	web.ClusterIPs = []netip.Addr{s.frontend.Addr.Addr()}
	s.change(func(w *tables.Txn) { w.PutService(web); w.PutPod(s.pod); w.MarkSynced() })
	return s
}

func (s webScene) change(f func(*tables.Txn)) {
	w := s.cfg.Tables.Write()
	f(w)
	w.Commit()
}

func TestAFreshPlanRepairsAndCountsOnlyMissedChanges(t *testing.T) {
	s := newWebScene(t)
	in, err := newInput(&s.cfg)
	require.NoError(t, err)
	defer in.close()
	s.run(in, round{whole: true})
	replan := func(what string, want counts, missed uint64) {
		t.Helper()
		s.run(in, round{afresh: true, whole: true})
		require.Equal(t, want, s.node.has, what)
		require.Equal(t, missed, s.Missed(), what)
		require.Equal(t, missed > 0, len(s.cfg.Warnings.List()) > 0, what)
		listed, _ := s.List()
		require.Len(t, listed, len(want), what)
	}
	miss := func(f func(*tables.Txn)) {
		s.change(f)
		planner := in.planner
		in.planner = newPlanner(in.cfg)
		in.gather(false)
		in.planner = planner
	}
	replan("no change", counts{s.frontend: 1}, 0)
	s.change(func(w *tables.Txn) { w.DeletePod("x", "a") })
	replan("a change in the same round", counts{s.frontend: 0}, 0)
	miss(func(w *tables.Txn) { w.PutPod(s.pod) })
	replan("a missed pod", counts{s.frontend: 1}, 1)
	s.change(func(w *tables.Txn) { w.DeletePod("x", "a") })
	replan("the new planner follows the tables", counts{s.frontend: 0}, 1)
	miss(func(w *tables.Txn) { w.DeleteService("x", "web") })
	replan("a missed deletion", counts{}, 2)
}

func TestAMissedChangeHealsWithoutAnyEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWebScene(t)
		go func() { assert.NoError(t, s.Run(t.Context())) }()
		time.Sleep(time.Second)
		s.mu.Lock()
		s.pod.Phase = "Failed" // in place, so the table announces nothing
		s.mu.Unlock()
		time.Sleep(replanEvery)
		s.node.do(func() { require.Equal(t, counts{s.frontend: 0}, s.node.has) })
		require.EqualValues(t, 1, s.Missed())
	})
}
