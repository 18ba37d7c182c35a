package cache_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
)

// node has real endpoints and a real ipcache over one owner of identities. Its policy
// maps and its kernel notice when a packet could meet a number that they do not know.
type node struct {
	dir   string
	ids   *cache.Cache
	ips   *ipcache.IPCache
	queue *endpoint.BuildQueue
	ends  map[uint16]*endpoint.Endpoint
	far   map[identity.NumericIdentity]labels.LabelArray // learned
	stop  func()

	mu      sync.Mutex // guards all below
	known   identity.IdentityMap
	entries map[netip.Prefix]ipcachemap.Entry
	words   map[uint16]identity.NumericIdentity // of the programs of endpoints
	seen    map[identity.NumericIdentity]bool
	faults  int // so many calls to the policy fail yet
	broken  []string
}

func (n *node) must(ok bool, format string, args ...any) {
	if !ok {
		n.broken = append(n.broken, fmt.Sprintf(format, args...))
	}
}

// UpdateIdentities takes a while, in which others go on.
func (n *node) UpdateIdentities(_ context.Context, added, removed identity.IdentityMap) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range removed {
		delete(n.known, id)
		for p, e := range n.entries {
			n.must(e.Identity != uint32(id) && e.PrefixIdentity != uint32(id), "%s still has identity %s, which leaves the policy", p, id)
		}
		for number, used := range n.words {
			n.must(used != id, "endpoint %d still has identity %s, which leaves the policy", number, id)
		}
	}
	n.mu.Unlock()
	time.Sleep(time.Millisecond)
	n.mu.Lock()
	if n.faults > 0 {
		n.faults--
		return errors.New("injected fault")
	}
	for id, a := range added {
		n.must(n.known[id] == nil || n.known[id].Equal(a), "identity %s was %s and becomes %s", id, n.known[id], a)
		n.known[id], n.seen[id] = a, true
	}
	return nil
}

func (n *node) Room() int { return 1000 }

func (n *node) uses(who string, id identity.NumericIdentity) {
	n.must(id == 0 || id.IsReserved() || n.known[id] != nil, "%s gets identity %s before the policy knows it", who, id)
}

func (n *node) Write(ps []netip.Prefix, es []ipcachemap.Entry) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, p := range ps {
		n.uses(p.String(), identity.NumericIdentity(es[i].Identity))
		n.uses(p.String(), identity.NumericIdentity(es[i].PrefixIdentity))
		n.entries[p] = es[i]
	}
	return nil
}

func (n *node) Delete(ps ...netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range ps {
		delete(n.entries, p)
	}
	return nil
}

func (n *node) Dump() (map[netip.Prefix]ipcachemap.Entry, error) { return nil, nil }

func (n *node) Each(fn func(netip.Prefix, ipcachemap.Entry)) error {
	all, err := n.Dump()
	for p, e := range all {
		fn(p, e)
	}
	return err
}

func app(name string) labels.LabelArray {
	return labels.NewLabelArray(labels.New(labels.SourceK8s, "app", name))
}

func newNode(t require.TestingT, dir string) *node {
	n := &node{dir: dir, queue: endpoint.NewBuildQueue(2), ends: map[uint16]*endpoint.Endpoint{}, far: map[identity.NumericIdentity]labels.LabelArray{},
		known: identity.IdentityMap{}, entries: map[netip.Prefix]ipcachemap.Entry{}, words: map[uint16]identity.NumericIdentity{}, seen: map[identity.NumericIdentity]bool{}}
	log := slog.New(slog.DiscardHandler)
	var err error
	n.ids, err = cache.New(cache.Config{Policy: n, Min: 256, Max: 266, Rest: -1}) // few, so that free ones are taken at once
	require.NoError(t, err)
	n.ips = ipcache.New(ipcache.Config{Logger: log, Identities: n.ids, Kernel: n})
	require.NoError(t, n.ips.Start(context.Background()))
	ctx, cancel := context.WithCancel(context.Background())
	var builds sync.WaitGroup
	for range 2 {
		builds.Go(func() {
			for {
				b, err := n.queue.Next(ctx)
				if err != nil {
					return
				}
				n.build(b.Endpoint)
				n.queue.Done(b)
			}
		})
	}
	n.stop = func() {
		for _, e := range n.ends {
			e.Close()
		}
		cancel()
		builds.Wait()
		n.ips.Stop()
		n.ids.Close()
	}
	return n
}

func owner(number uint16) string { return fmt.Sprint("endpoint/", number) }

func (n *node) build(e *endpoint.Endpoint) {
	row, _, ok := e.BeginBuild()
	if !ok {
		return
	}
	time.Sleep(time.Millisecond)
	n.mu.Lock()
	n.uses(owner(e.ID), row.Identity)
	n.words[e.ID] = row.Identity
	n.mu.Unlock()
	n.ips.Publish(row.IPv4, owner(e.ID), row.Identity)
	layout := row.Desired()
	e.CommitBuild(endpoint.Realized{Layout: &layout, PolicyRevision: max(row.NextPolicyRevision, 1), KernelSettings: row.Settings})
}

// label gives an endpoint its labels, and makes it before if there is none.
func (n *node) label(t require.TestingT, number uint16, a labels.LabelArray) {
	e := n.ends[number]
	if e == nil {
		var err error
		e, err = endpoint.New(endpoint.Config{Logger: slog.New(slog.DiscardHandler), StateDir: n.dir, Queue: n.queue, Identities: n.ids}, endpoint.Spec{ID: number,
			Link: endpoint.Link{ContainerID: owner(number), IPv4: netip.AddrFrom4([4]byte{10, 0, 0, byte(number)})}})
		require.NoError(t, err)
		n.ends[number] = e
	}
	require.NoError(t, e.SetLabels(a, nil, nil))
}

func (n *node) remove(t require.TestingT, number uint16) {
	e := n.ends[number]
	if e == nil {
		return
	}
	delete(n.ends, number)
	e.BeginDelete("test")
	require.NoError(t, e.WaitBuilds(context.Background()))
	n.ips.Withdraw(e.Row().IPv4, owner(number))
	n.mu.Lock()
	delete(n.words, number)
	n.mu.Unlock()
	require.NoError(t, e.RemoveRecord())
	require.NoError(t, e.ReleaseIdentities(context.Background()))
	e.FinishDelete()
}

func address(id identity.NumericIdentity) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, 0, byte(id)}), 32)
}

// settled waits until nothing is to be done any more, and compares the numbers that are
// kept with those that are used.
func (n *node) settled(t require.TestingT) {
	time.Sleep(10 * time.Minute)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	require.Empty(t, n.broken)
	used := identity.IdentityMap{}
	for id, a := range n.far {
		used[id] = a
	}
	for _, e := range n.ends {
		row := e.Row()
		require.NotZero(t, row.Identity, row.Reason)
		require.Equal(t, row.Identity, n.words[e.ID])
		require.EqualValues(t, row.Identity, n.entries[netip.PrefixFrom(row.IPv4, 32)].Identity)
		require.Equal(t, row.Labels, n.known[row.Identity], "what the policy takes the number for")
		used[row.Identity] = row.Labels
	}
	for _, e := range n.entries {
		for _, id := range []identity.NumericIdentity{identity.NumericIdentity(e.Identity), identity.NumericIdentity(e.PrefixIdentity)} {
			if id != 0 && !id.IsReserved() {
				used[id] = n.known[id]
			}
		}
	}
	require.Equal(t, used, n.known, "what the policy knows")
	for id, a := range identity.ReservedIdentities() {
		used[id] = a
	}
	require.Equal(t, used, n.ids.Snapshot(), "what the owner keeps")
	for id := range n.seen {
		require.Equal(t, used[id] != nil, n.ids.Held(id) != nil, "whether identity %s is free", id)
	}
}

// step is one of a random history.
type step struct {
	Does     string
	Endpoint uint16
	App      string
	Far      identity.NumericIdentity // a number of another node
	Prefix   string
	Count    int
}

var steps = rapid.Custom(func(t *rapid.T) step {
	return step{
		Does:     rapid.SampledFrom([]string{"label", "label", "remove", "learn", "forget", "reach", "lose", "name", "name for pods", "unname", "fail", "wait", "settle"}).Draw(t, "does"),
		Endpoint: rapid.Uint16Range(1, 4).Draw(t, "endpoint"),
		App:      rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "app"),
		Far:      identity.NumericIdentity(rapid.IntRange(1000, 1003).Draw(t, "far")),
		Prefix:   rapid.SampledFrom([]string{"10.0.0.0/24", "10.1.0.0/16", "192.0.2.0/24"}).Draw(t, "prefix"),
		Count:    rapid.IntRange(1, 4).Draw(t, "count"),
	}
})

func (n *node) do(t require.TestingT, s step) {
	prefix := netip.MustParsePrefix(s.Prefix)
	switch s.Does {
	case "label":
		n.label(t, s.Endpoint, app(s.App))
	case "remove":
		n.remove(t, s.Endpoint)
	case "learn":
		if a := app(s.App); n.far[s.Far] == nil && n.ids.Hold(s.Far, a) == nil {
			if got, err := n.ids.Acquire(context.Background(), a); err == nil && got.ID == s.Far {
				n.far[s.Far] = a
			} else if err == nil { // the number was no longer reserved
				n.ids.Release(got.ID)
			}
		}
	case "forget":
		if n.far[s.Far] != nil {
			delete(n.far, s.Far)
			n.ids.Release(s.Far)
		}
	case "reach":
		n.ips.UpsertMetadata(address(s.Far), ipcache.SourceKVStore, "far", ipcache.Metadata{Identity: s.Far})
	case "lose":
		n.ips.RemoveMetadata(address(s.Far), "far")
	case "name", "name for pods":
		n.ips.ChangeSharedPrefixes(map[netip.Prefix]bool{prefix: s.Does != "name"}, nil, nil)
	case "unname":
		n.ips.ChangeSharedPrefixes(nil, []netip.Prefix{prefix}, nil)
	case "fail":
		n.mu.Lock()
		n.faults = s.Count
		n.mu.Unlock()
	case "wait":
		time.Sleep(time.Duration(s.Count) * time.Millisecond / 2)
	case "settle":
		n.settled(t)
	}
}

// empty takes away all that there may be.
func (n *node) empty(t require.TestingT) {
	for i := range uint16(4) {
		n.do(t, step{Does: "remove", Endpoint: i + 1, Prefix: "10.0.0.0/24"})
		far := step{Far: identity.NumericIdentity(1000 + i), Prefix: []string{"10.0.0.0/24", "10.1.0.0/16", "192.0.2.0/24", "10.0.0.0/24"}[i]}
		for _, far.Does = range []string{"forget", "lose", "unname"} {
			n.do(t, far)
		}
	}
}

// failure ends a history: rapid cannot see into the bubble.
type failure string

type asserts struct{}

func (asserts) Errorf(format string, args ...any) { panic(failure(fmt.Sprintf(format, args...))) }
func (asserts) FailNow()                          {}

// Endpoints, prefixes and numbers of other nodes come and go in any order, while the
// policy fails now and then: no number is free while it is used, and none is kept that
// nobody uses. After a failure rapid prints the seed.
func TestNumbersAreKeptAsLongAsTheyAreUsed(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(r *rapid.T) {
		history := rapid.SliceOfN(steps, 1, 40).Draw(r, "history")
		var problem any
		synctest.Test(t, func(*testing.T) {
			n := newNode(asserts{}, dir)
			defer func() { problem = recover() }()
			defer n.stop()
			for _, s := range history {
				n.do(asserts{}, s)
			}
			n.settled(asserts{})
			n.empty(asserts{})
			n.settled(asserts{})
			require.Empty(asserts{}, n.known, "everybody has gone")
		})
		if problem != nil {
			r.Fatal(problem)
		}
	})
}

// The labels return before, during and after the removal of their first number. The node notes
// it if a number leaves the policy while it is in use.
func TestB49LabelsThatReturnKeepAUsableIdentity(t *testing.T) {
	for pause := time.Duration(0); pause < 6*time.Millisecond; pause += 250 * time.Microsecond {
		for faults := range 3 { // a failed removal is repeated each second
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, t.TempDir())
				defer n.stop()
				n.label(t, 1, app("a"))
				n.settled(t)
				n.label(t, 1, app("b"))
				time.Sleep(pause)
				n.mu.Lock()
				n.faults = faults
				n.mu.Unlock()
				n.label(t, 1, app("a"))
				n.settled(t)
				require.Equal(t, identity.IdentityMap{n.words[1]: app("a")}, n.known, "after %s", pause)
			})
		}
	}
}

func TestB50APodWithoutANumberSaysWhyAndGetsTheNextFreeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, t.TempDir())
		defer n.stop()
		const last = 12 // the node has 11 numbers
		for number := uint16(1); number <= last; number++ {
			n.label(t, number, app(owner(number)))
			time.Sleep(time.Minute)
		}
		require.Contains(t, n.ends[last].Row().Reason, cache.ErrExhausted.Error())
		n.remove(t, 1)
		n.settled(t)
		require.Equal(t, app(owner(last)), n.known[n.words[last]])
	})
}
