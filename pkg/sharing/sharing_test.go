package sharing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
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
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

var set, pod = storetest.Set, storetest.Endpoint

type ids = identity.IdentityMap

// node is a Sharing with a store and an ipcache in memory. The test plays the store's watch.
type node struct {
	*Sharing
	guard     sync.Mutex
	away      error
	forged    string                              // name of a set whose claims fail
	slow      time.Duration                       // added to each claim
	lag       time.Duration                       // of each Publish
	full      error                               // of each Publish, although the store answers
	publishes int                                 // calls
	stored    map[string]identity.NumericIdentity // by name of the set
	used      map[identity.NumericIdentity]bool
	published []store.Endpoint
	rows      []*endpoint.Row
	owners    map[netip.Addr]map[string]labels.LabelArray

	takesObjects bool
}

type fakeStore struct{ *node }

func (fakeStore) Run(context.Context, store.Mirror) {}

// do runs f under the lock, unless the store is away.
func (n *node) do(f func()) error {
	n.guard.Lock()
	defer n.guard.Unlock()
	if n.away == nil {
		f()
	}
	return n.away
}

func (n *node) setAway(err error) {
	n.guard.Lock()
	defer n.guard.Unlock()
	n.away = err
}

func (s fakeStore) Status() store.Status {
	status := store.Status{Name: "fake"}
	status.Problem = s.do(func() { status.TakesObjects = s.takesObjects })
	return status
}

func (s fakeStore) Claim(_ context.Context, a labels.LabelArray, prefer identity.NumericIdentity) (id identity.NumericIdentity, err error) {
	takes := time.Millisecond
	s.do(func() { takes += s.slow })
	time.Sleep(takes)
	var forged bool
	if s.do(func() { forged = s.forged == store.SetName(a) }) == nil && forged {
		return 0, errors.New("forged")
	}
	err = s.do(func() {
		if id = s.stored[store.SetName(a)]; id == 0 {
			for id = range store.Candidates(a, prefer) {
				break
			}
		}
		s.stored[store.SetName(a)], s.used[id] = id, true
	})
	return id, err
}

func (s fakeStore) Release(_ context.Context, id identity.NumericIdentity) error {
	return s.do(func() { delete(s.used, id) })
}

func (s fakeStore) Publish(_ context.Context, all []store.Endpoint) error {
	time.Sleep(s.lag)
	var full error
	away := s.do(func() {
		s.publishes++
		if full = s.full; full == nil {
			s.published = all
		}
	})
	return errors.Join(away, full)
}

func (n *node) UpsertMetadata(p netip.Prefix, _ ipcache.Source, resource string, m ipcache.Metadata) {
	if n.owners[p.Addr()] == nil {
		n.owners[p.Addr()] = map[string]labels.LabelArray{}
	}
	n.owners[p.Addr()][resource] = m.Labels
}

func (n *node) RemoveMetadata(p netip.Prefix, resource string) { delete(n.owners[p.Addr()], resource) }

// at returns the applications that own the address of pod number i.
func (n *node) at(i byte) (apps []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range n.owners[pod("", i, "", 0).Addresses[0]] {
		app, _ := a.Get(labels.SourceK8s, "app")
		apps = append(apps, app)
	}
	return apps
}

// label gives this node one pod of an application; empty: no pod.
func (n *node) label(app string) {
	row := &endpoint.Row{State: regeneration.StateReady}
	row.IPv4, row.Labels, row.Layout = netip.MustParseAddr("10.9.0.1"), set(app), &regeneration.Layout{}
	n.guard.Lock()
	if n.rows = nil; app != "" {
		n.rows = append(n.rows, row)
	}
	n.guard.Unlock()
	n.EndpointChanged(nil, row)
}

func (n *node) warnings() (codes []string) {
	for _, w := range n.cfg.Warnings.List() {
		codes = append(codes, w.Code)
	}
	return codes
}

func noPorts(netip.Addr) bool { return false }

func pass(d time.Duration) { time.Sleep(d); synctest.Wait() }

// run runs a test on a node whose clock moves only while everything waits.
func run(t *testing.T, test func(*testing.T, *node), before ...func(*node)) {
	synctest.Test(t, func(t *testing.T) {
		rows, err := tables.New(statedb.New(), nil)
		require.NoError(t, err)
		numbers, err := cache.New(cache.Config{})
		require.NoError(t, err)
		defer numbers.Close()
		n := &node{stored: map[string]identity.NumericIdentity{}, used: map[identity.NumericIdentity]bool{}, owners: map[netip.Addr]map[string]labels.LabelArray{}}
		n.Sharing = New(Config{Logger: slog.New(slog.DiscardHandler), Warnings: health.New(), Node: "n0", Pools: []netip.Prefix{netip.MustParsePrefix("10.0.0.200/32")},
			Store: fakeStore{n}, Tables: rows, Identities: numbers, Book: n, OnPods: func([]netip.Addr) {}, File: t.TempDir() + "/pods"})
		for _, prepare := range before {
			prepare(n)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.Run(ctx) })
		running.Go(func() {
			n.RunWrites(ctx, func() []*endpoint.Row { n.guard.Lock(); defer n.guard.Unlock(); return n.rows })
		})
		defer running.Wait()
		defer cancel()
		test(t, n)
	})
}

func TestAnAddressGetsItsLabelsByTheirNameAndNeverByANumber(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, []store.Endpoint{pod("n1", 1, "a", 300), pod("n1", 2, "b", 300), pod("n0", 3, "a", 300)})
		require.Equal(t, [][]string{{"a"}, nil, nil}, [][]string{n.at(1), n.at(2), n.at(3)})
		n.Apply(store.Change{Identities: ids{300: set("b")}})
		require.Equal(t, [][]string{{"a"}, {"b"}}, [][]string{n.at(1), n.at(2)})
		require.Equal(t, []workload.NamedPort{{Name: "http", Proto: 6, Port: 8080}}, n.pod("n1/10.0.0.2").NamedPorts)

		relabelled := pod("n1", 2, "b", 301)
		relabelled.Set = store.SetName(set("c"))
		n.Apply(store.Change{Endpoints: []store.Endpoint{pod("n1", 1, "c", 301), relabelled}})
		require.Equal(t, [][]string{nil, {"b"}}, [][]string{n.at(1), n.at(2)}, "only the same pod keeps its labels meanwhile")
		n.Apply(store.Change{Identities: ids{301: set("c")}})
		require.Equal(t, [][]string{{"c"}, {"c"}}, [][]string{n.at(1), n.at(2)})
	})
}

func TestOnlyAnEndpointThatDiffersIsToldAgain(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		e, told := pod("n1", 1, "a", 300), 0
		n.cfg.OnPods = func([]netip.Addr) { told++ }
		n.Replace(ids{300: set("a"), 301: set("b")}, nil)
		for i, change := range []func(){
			func() {},
			func() { e.Ports = []store.Port{{Name: "a", Proto: "TCP", Port: 1}, {Name: "b", Proto: "UDP", Port: 2}} },
			func() { e.Ports = []store.Port{e.Ports[0], {Name: "b", Proto: "UDP", Port: 3}} },
			func() { e.Addresses = []netip.Addr{e.Addresses[0], netip.MustParseAddr("fd00::99")} },
			func() { e.Set = store.SetName(set("b")) },
			func() { e.UID = "another" },
			func() { e.Pod = "t/another" },
		} {
			change()
			n.Apply(store.Change{Endpoints: []store.Endpoint{e}})
			n.Apply(store.Change{Endpoints: []store.Endpoint{e}})
			require.Equal(t, i+1, told)
		}
		n.Replace(nil, []store.Endpoint{e, pod("n1", 2, "a", 300)})
		require.Equal(t, []string{"b"}, n.at(1), "a list that repeats it keeps it")
		pass(time.Hour)
		saved := n.load()
		require.Len(t, saved, 4)
		e.Identity = 0
		require.Equal(t, e, saved[e.Addresses[1]].endpoint())
	})
}

func TestT12AnAddressThatMovesEndsWithItsNewPodInAllOrders(t *testing.T) {
	a, b := pod("n1", 1, "a", 300), pod("n2", 1, "b", 301)
	addA, removeA, addB := store.Change{Endpoints: []store.Endpoint{a}}, store.Change{GoneEndpoints: []store.Key{a.Key()}}, store.Change{Endpoints: []store.Endpoint{b}}
	for _, order := range [][]store.Change{{addA, removeA, addB}, {addA, addB, removeA}, {addB, addA, removeA}} {
		run(t, func(t *testing.T, n *node) {
			n.Replace(ids{300: set("a"), 301: set("b")}, nil)
			for _, c := range order {
				n.Apply(c)
			}
			require.Equal(t, []string{"b"}, n.at(1))
		})
	}
}

func TestForeignAddressesAndReservedLabelsAreIgnored(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		host := pod("n1", 3, "", 302)
		host.Set = store.SetName(labels.NewLabelArray(labels.Reserved("host")))
		n.Replace(ids{300: set("a"), 302: labels.NewLabelArray(labels.Reserved("host"))},
			[]store.Endpoint{pod("n1", 1, "a", 300), pod("n1", 2, "a", 300), host, pod("n1", 130, "a", 300), pod("n1", 200, "a", 300), pod("n1", 220, "a", 300), pod("", 2, "a", 300)})
		require.NotEmpty(t, n.at(130))
		w := n.cfg.Tables.Write()
		w.PutNode(&workload.Node{Name: "n1", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/25")}})
		w.PutNode(&workload.Node{Name: "n2", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.128/26")}, Addresses: pod("", 2, "", 0).Addresses})
		w.Commit()
		pass(time.Second)
		require.Equal(t, []string{"a"}, slices.Concat(n.at(1), n.at(2), n.at(3), n.at(130), n.at(200), n.at(220)))
		require.Equal(t, []string{codeIgnored}, n.warnings())
	})
}

func TestWhatAStoreLacksStaysUntilTheOthersCouldWriteIt(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		a, b := pod("n1", 1, "a", 300), pod("n2", 2, "a", 300)
		require.NoError(t, n.cfg.Identities.Hold(400, set("former")))
		n.Restore(map[netip.Addr]identity.NumericIdentity{a.Addresses[0]: 400, pod("", 3, "", 0).Addresses[0]: 400}, noPorts)
		pass(time.Hour)
		n.Replace(ids{300: set("a")}, []store.Endpoint{a, b})
		pass(store.Grace - time.Second)
		require.Equal(t, []string{"a", "a", "former"}, slices.Concat(n.at(1), n.at(2), n.at(3)))
		pass(2 * time.Second)
		require.Empty(t, n.at(3))

		n.Lost(true)
		n.Replace(nil, nil)
		n.setAway(errors.New("away"))
		pass(time.Hour)
		require.ElementsMatch(t, []string{codeAway, codeLost}, n.warnings())
		n.setAway(nil)
		n.Replace(ids{300: set("a")}, []store.Endpoint{a})
		pass(store.Grace - time.Second)
		require.Equal(t, []string{"a", "a"}, slices.Concat(n.at(1), n.at(2)))
		pass(2 * time.Second)
		require.Equal(t, []string{"a"}, slices.Concat(n.at(1), n.at(2)))
		require.Empty(t, n.warnings())

		n.Replace(nil, nil) // of the same store
		require.Empty(t, n.at(1))
	})
}

func TestARestoredPodGoesWhenItsNodeLosesThePrefix(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		stays, goes := pod("n1", 1, "a", 300), pod("n1", 130, "a", 300)
		saved, err := json.Marshal([]store.Endpoint{stays, goes})
		require.NoError(t, err)
		require.NoError(t, atomicfile.Write(n.cfg.File, saved, 0o600))
		require.NoError(t, n.cfg.Identities.Hold(300, set("a")))
		n.Restore(map[netip.Addr]identity.NumericIdentity{stays.Addresses[0]: 300, goes.Addresses[0]: 300}, noPorts)
		w := n.cfg.Tables.Write()
		w.PutNode(&workload.Node{Name: "n1", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/25")}})
		w.Commit()
		pass(time.Second)
		require.Equal(t, [][]string{{"a"}, nil}, [][]string{n.at(1), n.at(130)})
	})
}

func TestT6LabelsThatChangeDuringAClaimNeverGetAnotherNumber(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		for i := range 1000 {
			n.label(fmt.Sprint(i % 7))
			pass(time.Duration(i%4) * 400 * time.Microsecond)
			n.do(func() {
				for _, e := range n.published {
					require.Equal(t, n.stored[e.Set], e.Identity)
				}
			})
		}
		n.label("last")
		pass(time.Second)
		require.Equal(t, store.SetName(set("last")), n.published[0].Set)
		require.Equal(t, map[identity.NumericIdentity]bool{n.published[0].Identity: true}, n.used)
	})
}

func TestT7T8ANodeWritesAgainWhatTheStoreHasLost(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		require.NoError(t, n.cfg.Identities.Hold(400, set("a")))
		n.label("a")
		pass(time.Second)
		want := n.published
		require.EqualValues(t, 400, want[0].Identity, "the node's own number is preferred")
		for _, lose := range []func(){
			func() { n.Lost(false) },
			func() { n.Lost(true); n.Replace(nil, nil) },
			func() {
				n.Apply(store.Change{GoneIdentities: []identity.NumericIdentity{400}, GoneEndpoints: []store.Key{want[0].Key()}})
			},
		} {
			n.do(func() { n.published = nil; clear(n.stored); clear(n.used) })
			lose()
			pass(time.Second)
			require.Equal(t, want, n.published)
			require.True(t, n.used[400])
			require.Equal(t, []string{codeLost}, n.warnings(), "the loss is told although it is mended")
		}
		n.label("")
		pass(time.Second)
		require.Empty(t, n.published)
		require.Empty(t, n.used)
	})
}

func TestOnlyANewSetWaitsForTheStore(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, nil)
		n.setAway(errors.New("away"))
		known, err := n.Identities().Acquire(t.Context(), set("a"))
		require.NoError(t, err)
		require.EqualValues(t, 300, known.ID)
		n.label("new")
		_, err = n.Identities().Acquire(t.Context(), set("of no running pod"))
		require.ErrorContains(t, err, "fake has not given them a number: away")
		require.Equal(t, 1, n.Status().Unpublished)
		n.setAway(nil)
		fresh, err := n.Identities().Acquire(t.Context(), set("new"))
		require.NoError(t, err)
		require.True(t, store.Shareable(fresh.ID))
		pass(time.Second)
		require.Zero(t, n.Status().Unpublished)
	})
}

func TestAPodWithAKnownSetWaitsForItsClaimOnlyAfterALoss(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, nil)
		pass(time.Second)
		after := func(d time.Duration, published, claimed int) {
			t.Helper()
			pass(d)
			n.do(func() { require.Equal(t, []int{published, claimed}, []int{len(n.published), len(n.used)}) })
		}
		n.label("a")
		after(0, 1, 0) // a claim takes a millisecond
		after(time.Second, 1, 1)
		n.do(func() { n.published = nil; clear(n.used) })
		n.Lost(false)
		after(0, 0, 0)
		after(time.Second, 1, 1)
	})
}

func TestNewPodsDoNotDelayThePublishAfterALoss(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		known := ids{}
		for i := range 20 {
			known[identity.NumericIdentity(300+i)] = set(fmt.Sprint(i))
		}
		n.Replace(known, nil)
		n.label("0")
		pass(time.Second)
		n.do(func() { n.published, n.slow = nil, time.Second })
		n.Lost(false)
		for i := range len(known) { // each round of claims ends with labels that it has not seen
			n.label(fmt.Sprint(i))
			pass(700 * time.Millisecond)
		}
		n.do(func() { require.Len(t, n.published, 1) })
	})
}

func TestAPodThatIsRelabelledDuringTheFirstClaimsIsNotWithdrawn(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		pass(time.Second)
		n.mu.Lock()
		n.written, n.Sharing.published = nil, make(chan struct{}) // as at the start
		n.mu.Unlock()
		n.do(func() { n.slow = time.Second })
		n.label("a")
		n.Replace(nil, nil)
		pass(100 * time.Millisecond)
		n.do(func() { n.published = []store.Endpoint{pod("n0", 1, "a", 300)} }) // by the last agent
		n.label("b")
		for range 30 {
			pass(100 * time.Millisecond)
			n.do(func() { require.Len(t, n.published, 1) })
		}
		n.do(func() { require.Equal(t, store.SetName(set("b")), n.published[0].Set) })
	})
}

func TestTheRetriesOfARefusedWriteDoNotMultiply(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, nil)
		n.do(func() { n.forged, n.full = store.SetName(set("a")), errors.New("full") })
		n.label("a")
		n.Lost(false)
		pass(time.Minute)
		n.do(func() { n.publishes = 0 })
		pass(10 * retryAfter)
		n.do(func() {
			require.InDelta(t, 15, n.publishes, 6, "one for its own retry, and at most one for each round of claims")
		})
	})
}

func TestARunningPodGetsItsNewLabelsWithoutTheStore(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.setAway(errors.New("away"))
		n.label("quarantine")
		got, err := n.Identities().Acquire(t.Context(), set("quarantine"))
		require.NoError(t, err)
		require.False(t, store.Shareable(got.ID))
	})
}

func TestAFailedClaimHoldsUpNoOtherPod(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.label("a")
		pass(time.Second)
		require.Len(t, n.published, 1)
		n.do(func() {
			row := &endpoint.Row{State: regeneration.StateWaitingForIdentity}
			row.Labels = set("b")
			n.rows, n.forged = []*endpoint.Row{row}, store.SetName(row.Labels)
		})
		n.wakeWriters()
		pass(time.Second)
		n.do(func() { require.Empty(t, n.published) })
		require.Equal(t, []string{codeWrites}, n.warnings())
	})
}

func TestAFailedRenumberingIsRepeatedAlsoWhenTheNumbersAgree(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(ids{300: set("a")}, nil)
		a, err := n.Identities().Acquire(t.Context(), set("a"))
		require.NoError(t, err)
		n.Replace(ids{301: set("a")}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		calls := 0
		n.RunNumbers(ctx, Renumberer{InKernel: func() []identity.NumericIdentity { return nil }, Renumber: func(ctx context.Context) error {
			if calls++; calls > 1 {
				return nil
			}
			require.NoError(t, n.cfg.Identities.Release(a.ID)(ctx))
			return context.DeadlineExceeded
		}})
		require.Equal(t, 2, calls)
	})
}

func TestANewPodStartsAlthoughTheStoreTakesNoWrite(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.label("former")
		pass(time.Second)
		row := endpoint.Row{State: regeneration.StateWaitingForIdentity}
		row.Labels = set("new")
		n.do(func() {
			n.rows, n.forged, n.full = []*endpoint.Row{new(row)}, store.SetName(row.Labels), errors.New(`failed calling webhook "engine"`)
		})
		n.wakeWriters()
		got, err := n.Identities().Acquire(t.Context(), row.Labels)
		require.NoError(t, err)
		require.False(t, store.Shareable(got.ID))
		require.Contains(t, n.cfg.Warnings.List()[0].Next, "admission webhook")

		startAt := func(address string) error {
			row.IPv4, row.Layout = netip.MustParseAddr(address), &regeneration.Layout{}
			return n.AwaitPublished(t.Context(), func() *endpoint.Row { return &row })
		}
		require.ErrorContains(t, startAt("10.9.0.1"), "still has other labels")
		require.NoError(t, startAt("10.9.0.2"))
	})
}

func TestANewSetWaitsForAStoreThatWasNeverRead(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		row := &endpoint.Row{State: regeneration.StateWaitingForIdentity}
		row.Labels = set("new")
		pass(time.Second)
		n.setAway(errors.New("away"))
		n.putRows(row)
		_, err := n.Identities().Acquire(t.Context(), row.Labels)
		require.ErrorContains(t, err, "has not given them a number")
	})
}
