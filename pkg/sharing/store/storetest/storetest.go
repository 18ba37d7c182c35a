package storetest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// Patience is the longest wait for a condition.
const Patience = 90 * time.Second

// Backend is a running store. The nodes of the tests are n0, n1 and so on.
type Backend struct {
	// Open returns a new connection of a node, which does not run yet.
	Open func(t *testing.T, node string) store.Store
	// Wipe replaces the store by an empty one at the same address. nil: that test is left out.
	Wipe func(t *testing.T)
	// Sets is the number of sets for which the 16 writers race: a multiple of 4, up to 200. 0: 200.
	Sets int
}

// Mirror is a store.Mirror that keeps exactly what was reported.
type Mirror struct {
	mu   sync.Mutex
	view View
}

// View is the content of a Mirror.
type View struct {
	Identities            identity.IdentityMap
	Endpoints             map[store.Key]store.Endpoint
	Lists, Lost, Replaced int // calls of Replace, of Lost, and of Lost(true)
}

// Replace implements store.Mirror.
func (m *Mirror) Replace(ids identity.IdentityMap, endpoints []store.Endpoint) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.view.Identities, m.view.Endpoints = identity.IdentityMap{}, map[store.Key]store.Endpoint{}
	m.view.Lists++
	m.apply(store.Change{Identities: ids, Endpoints: endpoints})
}

// Apply implements store.Mirror. It panics before the first Replace.
func (m *Mirror) Apply(c store.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apply(c)
}

func (m *Mirror) apply(c store.Change) {
	for _, id := range c.GoneIdentities {
		delete(m.view.Identities, id)
	}
	for _, k := range c.GoneEndpoints {
		delete(m.view.Endpoints, k)
	}
	maps.Copy(m.view.Identities, c.Identities)
	for _, e := range c.Endpoints {
		m.view.Endpoints[e.Key()] = e
	}
}

// Lost implements store.Mirror.
func (m *Mirror) Lost(replaced bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.view.Lost++; replaced {
		m.view.Replaced++
	}
}

// Await waits until the content fulfils a condition.
func (m *Mirror) Await(t *testing.T, what string, ok func(View) bool) {
	t.Helper()
	Retry(t, what, func(context.Context) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if v := m.view; !ok(v) {
			return fmt.Errorf("%d identities, %d endpoints, %d lists, %d losses", len(v.Identities), len(v.Endpoints), v.Lists, v.Lost)
		}
		return nil
	})
}

// Retry repeats a call until it succeeds, as the agent does.
func Retry(t *testing.T, what string, call func(context.Context) error) {
	t.Helper()
	if err := retry(t, call); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func retry(t *testing.T, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	for ; ; time.Sleep(10 * time.Millisecond) {
		if err := call(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// Node is a running connection with its mirror.
type Node struct {
	store.Store
	*Mirror
	Stop func() // ends Run, as the end of the test does
}

// Start runs a connection and waits for its first list.
func Start(t *testing.T, s store.Store) Node {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	n := Node{s, &Mirror{}, func() { cancel(); running.Wait() }}
	running.Go(func() { s.Run(ctx, n.Mirror) })
	t.Cleanup(n.Stop)
	n.Await(t, "the first list", func(v View) bool { return v.Lists > 0 })
	return n
}

// Number claims the number of a set.
func (n Node) Number(t *testing.T, set labels.LabelArray, prefer identity.NumericIdentity) (id identity.NumericIdentity) {
	t.Helper()
	Retry(t, "claim "+set.String(), func(ctx context.Context) (err error) { id, err = n.Claim(ctx, set, prefer); return err })
	return id
}

// Tell publishes endpoints.
func (n Node) Tell(t *testing.T, all ...store.Endpoint) {
	t.Helper()
	Retry(t, "publish", func(ctx context.Context) error { return n.Publish(ctx, all) })
}

// Sees waits until the mirror has exactly these endpoints.
func (n Node) Sees(t *testing.T, all ...store.Endpoint) {
	t.Helper()
	want := map[store.Key]store.Endpoint{}
	for _, e := range all {
		want[e.Key()] = e
	}
	n.Await(t, fmt.Sprintf("%d endpoints as they were published", len(all)), func(v View) bool { return reflect.DeepEqual(v.Endpoints, want) })
}

// Set returns the labels of an application.
func Set(app string) labels.LabelArray {
	return labels.NewLabelArray(labels.Label{Source: labels.SourceK8s, Key: "app", Value: app}, labels.Label{Source: labels.SourceK8s, Key: "example.com/team", Value: "a"})
}

// Endpoint returns pod number i of a node. Its addresses depend only on i.
func Endpoint(node string, i byte, app string, id identity.NumericIdentity) store.Endpoint {
	return store.Endpoint{
		Node: node, Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, i}), netip.AddrFrom16([16]byte{0xfd, 15: i})}, Identity: id, Set: store.SetName(Set(app)),
		Pod: fmt.Sprintf("shop/%s-%d", app, i), UID: fmt.Sprintf("%s-%s-%d", node, app, i), Ports: []store.Port{{Name: "http", Proto: "TCP", Port: 8080}},
	}
}

// Run runs all tests of the contract.
func Run(t *testing.T, b Backend) {
	t.Run("a set keeps its number, and a preferred number counts only if it is free", b.claims)
	t.Run("T5 16 writers race for the same sets", b.race)
	t.Run("T5 one Deployment starts on all nodes", b.crowd)
	t.Run("T9 a claim that is broken off blocks nobody", b.brokenOff)
	t.Run("endpoints come, change and go, also those of an earlier agent", b.endpoints)
	t.Run("T12 a late removal leaves the address to its new node", b.reuse)
	if b.Wipe != nil {
		t.Run("T7 a wiped store is noticed and filled again", b.wiped)
	}
}

func (b Backend) start(t *testing.T, node int) Node {
	return Start(t, b.Open(t, fmt.Sprint("n", node)))
}

func (b Backend) claims(t *testing.T) {
	n0, n1 := b.start(t, 0), b.start(t, 1)
	got := []identity.NumericIdentity{n0.Number(t, Set("a"), 300), n0.Number(t, Set("a"), 0), n1.Number(t, Set("a"), 301)}
	Retry(t, "release", func(ctx context.Context) error { return n0.Release(ctx, 300) })
	other := n1.Number(t, Set("b"), 300)
	if got[0] != 300 || got[1] != 300 || got[2] != 300 || other == 300 || !store.Shareable(other) {
		t.Fatalf("set a has the numbers %v, set b has %d", got, other)
	}
	n0.Await(t, "both numbers", func(v View) bool { return v.Identities[300].Equal(Set("a")) && v.Identities[other].Equal(Set("b")) })
	if s := n0.Status(); s.Name == "" || s.Damaged != 0 {
		t.Fatalf("status %+v", s)
	}
}

// race lets every writer claim the same sets. They prefer numbers of a small range, so
// they race for numbers as well as for sets.
func (b Backend) race(t *testing.T) {
	const writers, most = 16, 200
	sets := cmp.Or(b.Sets, most)
	var nodes [writers]Node
	var got [writers][most]identity.NumericIdentity
	for w := range nodes {
		nodes[w] = b.start(t, w)
	}
	var all sync.WaitGroup
	for w, n := range nodes {
		all.Go(func() {
			for i := range sets {
				i ^= w % 4 // four writers are at each set, and four sets are claimed at a time
				prefer := identity.NumericIdentity(1000 + i/4*4 + rand.IntN(4))
				if err := retry(t, func(ctx context.Context) (err error) {
					got[w][i], err = n.Claim(ctx, Set(fmt.Sprint("race-", i)), prefer)
					return err
				}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	want := identity.IdentityMap{}
	for i, id := range got[0][:sets] {
		want[id] = Set(fmt.Sprint("race-", i))
	}
	if len(want) != sets {
		t.Fatalf("%d sets have %d numbers", sets, len(want))
	}
	for w, n := range nodes {
		if got[w] != got[0] {
			t.Fatalf("writers 0 and %d have different numbers:\n%v\n%v", w, got[0], got[w])
		}
		n.Await(t, "each set with its number and no other", func(v View) bool {
			names := map[string]bool{}
			for _, set := range v.Identities {
				names[set.Key()] = true
			}
			for id, set := range want {
				if !v.Identities[id].Equal(set) {
					return false
				}
			}
			return len(names) == len(v.Identities)
		})
	}
	t.Logf("%d claims: %d sets, %d numbers, equal for all %d writers", writers*sets, sets, len(want), writers)
}

func (b Backend) brokenOff(t *testing.T) {
	n0, n1 := b.start(t, 0), b.start(t, 1)
	for i := range 40 {
		set := Set(fmt.Sprint("broken-", i))
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i*i)*10*time.Microsecond)
		first, err := n0.Claim(ctx, set, 0)
		cancel()
		if id := n1.Number(t, set, 0); err == nil && id != first || id != n0.Number(t, set, 0) {
			t.Fatalf("%s has two numbers", set)
		}
	}
}

func (b Backend) endpoints(t *testing.T) {
	n0, n1 := b.start(t, 0), b.start(t, 1)
	var all []store.Endpoint
	for i := range byte(150) {
		all = append(all, Endpoint("n0", i, "a", 300))
	}
	n0.Tell(t, all...)
	n1.Sees(t, all...)
	all[20] = Endpoint("n0", 20, "b", 301)
	n0.Tell(t, all[10:]...)
	n1.Sees(t, all[10:]...)
	n0.Stop()
	n0 = b.start(t, 0)
	n0.Sees(t, all[10:]...)
	n0.Tell(t, all[:30]...)
	n1.Sees(t, all[:30]...)
	n0.Tell(t)
	n1.Sees(t)
}

func (b Backend) reuse(t *testing.T) {
	n0, n1, n2 := b.start(t, 0), b.start(t, 1), b.start(t, 2)
	former, later := Endpoint("n0", 1, "a", 300), Endpoint("n1", 1, "b", 301)
	n0.Tell(t, former)
	n1.Tell(t, later)
	n2.Sees(t, former, later)
	n0.Tell(t)
	n2.Sees(t, later)
	n1.Tell(t)
	n2.Sees(t)
}

func (b Backend) wiped(t *testing.T) {
	n0, n1 := b.start(t, 0), b.start(t, 1)
	e := Endpoint("n0", 1, "wiped", n0.Number(t, Set("wiped"), 777))
	n0.Tell(t, e)
	n1.Sees(t, e)
	b.Wipe(t)
	for _, n := range []Node{n0, n1} {
		n.Await(t, "the new store", func(v View) bool { return v.Replaced > 0 && len(v.Identities) == 0 })
	}
	if id := n0.Number(t, Set("wiped"), e.Identity); id != e.Identity {
		t.Fatalf("the set had number %d and has %d", e.Identity, id)
	}
	n0.Tell(t, e)
	n1.Sees(t, e)
	n1.Await(t, "the number", func(v View) bool { return v.Identities[e.Identity].Equal(Set("wiped")) })
}
