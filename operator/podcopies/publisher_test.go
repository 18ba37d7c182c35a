package podcopies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/workload"
)

var errConflict = errors.New("conflict")

// cluster is a Publisher with a server in memory, and a clock. The test plays the caches.
type cluster struct {
	*Publisher
	t     *testing.T
	clock time.Time

	stored   map[string]*slice
	objects  map[string]*workload.Pod // in the server, by name
	cached   map[string]*workload.Pod // likewise
	events   []func()                 // of slices, which the cache has not seen
	isBehind bool                     // the cache of slices gets no events
	prunes   bool                     // the CRD has schema 1
	writes   int
}

// newCluster has the described pod "first" on n1, and has been renewed.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, clock: time.Unix(1e9, 0), stored: map[string]*slice{}, objects: map[string]*workload.Pod{}, cached: map[string]*workload.Pod{}}
	c.restart()
	c.setEntries("n1", c.put(pod("first", "n1", "web")))
	c.pass(longestPatience + time.Second)
	require.NotZero(t, c.renewed())
	return c
}

func (c *cluster) restart() {
	readPod := func(_ context.Context, _, name string) (*workload.Pod, error) { return c.objects[name], nil }
	c.Publisher = newPublisher(c, readPod, func() time.Time { return c.clock })
	for _, s := range c.stored {
		c.sliceChanged(nil, s)
	}
	for _, p := range c.cached {
		c.podChanged(nil, p)
	}
}

func (c *cluster) store(name string, after *slice) {
	before := c.stored[name]
	c.stored[name] = after
	if after == nil {
		delete(c.stored, name)
	}
	c.events = append(c.events, func() { c.sliceChanged(before, after) })
}

func (c *cluster) Create(ctx context.Context, s slice) (slice, error) {
	s.UID = "uid"
	return c.Update(ctx, s)
}

func (c *cluster) Update(_ context.Context, s slice) (slice, error) {
	if had := c.stored[s.Name]; had != nil && had.ResourceVersion != s.ResourceVersion {
		return s, errConflict
	}
	if c.prunes {
		s.Spec = v1alpha1.SliceSpec{}
	}
	c.writes++
	s.ResourceVersion = strconv.Itoa(c.writes)
	c.store(s.Name, &s)
	return s, nil
}

func (c *cluster) Delete(_ context.Context, s slice) error {
	c.store(s.Name, nil)
	return nil
}

// pass lets some time go by, with two passes a second.
func (c *cluster) pass(d time.Duration) {
	for end := c.clock.Add(d); c.clock.Before(end); c.clock = c.clock.Add(time.Second / 2) {
		for ; len(c.events) > 0 && !c.isBehind; c.events = c.events[1:] {
			c.events[0]()
		}
		if err := c.publish(c.t.Context()); !errors.Is(err, errConflict) {
			require.NoError(c.t, err)
		}
	}
}

func pod(name, node, app string) *workload.Pod {
	return &workload.Pod{Namespace: "t", Name: name, UID: "uid-" + name, Node: node, Phase: "Running",
		Labels: workload.Labels{{Key: "app", Value: app}}, IPs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
}

// put changes a Pod in the server and in the cache.
func (c *cluster) put(p *workload.Pod) *workload.Pod {
	c.podChanged(c.cached[p.Name], p)
	c.objects[p.Name], c.cached[p.Name] = p, p
	return p
}

func (c *cluster) remove(name string) {
	c.podChanged(c.cached[name], nil)
	delete(c.objects, name)
	delete(c.cached, name)
}

func sliceOf(node string, pods ...*workload.Pod) *slice {
	s := &slice{ObjectMeta: metav1.ObjectMeta{Name: node + "-0"}, Spec: v1alpha1.SliceSpec{Node: node}}
	for _, p := range pods {
		s.Spec.Endpoints = append(s.Spec.Endpoints, v1alpha1.Endpoint{Pod: p.Key(), UID: p.UID, Addresses: []string{"10.0.0.1"}, Description: k8s.Describe(p)})
	}
	return s
}

func (c *cluster) setEntries(node string, pods ...*workload.Pod) {
	c.store(node+"-0", sliceOf(node, pods...))
}

// setFormerEntry writes an entry without a description.
func (c *cluster) setFormerEntry(p *workload.Pod) {
	s := sliceOf(p.Node, p)
	s.Spec.Endpoints[0].Description = v1alpha1.Description{}
	c.store(s.Name, s)
}

func (c *cluster) renewed() int64 { return c.stored[v1alpha1.PublisherSlice].Renewal() }

// copies returns the names and labels of all copies.
func (c *cluster) copies() (out []string) {
	for _, name := range slices.Sorted(maps.Keys(c.stored)) {
		for _, p := range c.stored[name].Spec.Pods {
			if p.Deleted {
				p.Labels = "deleted"
			}
			out = append(out, p.Pod+" "+p.Labels)
		}
	}
	return out
}

func TestEachPodThatNoEntryDescribesGetsACopy(t *testing.T) {
	for name, change := range map[string]func(*cluster, *workload.Pod){
		"no entry":     func(*cluster, *workload.Pod) {},
		"pending":      func(_ *cluster, p *workload.Pod) { p.IPs = nil },
		"former agent": func(c *cluster, p *workload.Pod) { c.setFormerEntry(p) },
		"ended":        func(c *cluster, p *workload.Pod) { c.setEntries("n2", p); p.Phase = "Failed" },
		"host port":    func(c *cluster, p *workload.Pod) { c.setEntries("n2", p); p.HostPorts = make([]workload.HostPort, 1) },
		"other labels": func(c *cluster, _ *workload.Pod) { c.setEntries("n2", pod("a", "n2", "old")) },
		"other UID":    func(c *cluster, p *workload.Pod) { c.setEntries("n2", p); p.UID = "new" },
		"other node":   func(c *cluster, p *workload.Pod) { c.setEntries("n3", p) },
		"two entries":  func(c *cluster, p *workload.Pod) { c.setEntries("n2", p); c.setEntries("n3", p) },
		"other address": func(c *cluster, p *workload.Pod) {
			c.setEntries("n2", p)
			p.IPs[0] = p.IPs[0].Next()
		},
		"namesake in a peer": func(c *cluster, p *workload.Pod) { c.setEntries("n2@east", p) },
	} {
		c, p := newCluster(t), pod("a", "n2", "db")
		change(c, p)
		c.put(p)
		c.pass(longestPatience + time.Second)
		require.Equal(t, []string{"t/a app=db"}, c.copies(), name)
	}
}

func TestAnOrdinaryPodCostsNoWrite(t *testing.T) {
	c, running := newCluster(t), pod("a", "n2", "db")
	pending := *running
	pending.IPs = nil
	for _, step := range []func(){
		func() { c.put(&pending) },
		func() { c.setEntries("n2", running) },
		func() { c.put(running) },
		func() { c.setEntries("n2") },
		func() { c.remove("a") },
	} {
		step()
		c.pass(3 * time.Second)
		require.NotContains(t, c.stored, "pods.0")
	}
}

func TestACopyFollowsItsPodUntilANodeDescribesIt(t *testing.T) {
	c := newCluster(t)
	c.put(pod("a", "n2", "db"))
	c.pass(time.Second)
	require.Equal(t, []string{"t/a app=db"}, c.copies())

	relabelled := c.put(pod("a", "n2", "new"))
	c.pass(time.Second)
	require.Equal(t, []string{"t/a app=new"}, c.copies())

	c.setEntries("n2", relabelled)
	c.pass(time.Second)
	require.Empty(t, c.copies())

	c.remove("a")
	c.pass(longestPatience + time.Second)
	require.Equal(t, []string{"t/a deleted"}, c.copies())
}

func TestACacheThatIsBehindANodeBringsNoLabelsBack(t *testing.T) {
	c := newCluster(t)
	before := c.renewed()
	c.objects["first"] = pod("first", "n1", "quarantined")
	c.setEntries("n1", c.objects["first"])
	c.pass(time.Minute)
	require.Empty(t, c.copies())
	require.Equal(t, before, c.renewed())

	c.put(c.objects["first"])
	c.pass(time.Second)
	require.Empty(t, c.copies())
	require.NotEqual(t, before, c.renewed())
}

func TestNoRenewalPassesWhatTheCacheHasNotSeen(t *testing.T) {
	c := newCluster(t)
	c.pass(time.Second)
	c.isBehind = true
	c.setEntries("n1")
	writes := c.writes
	c.pass(time.Minute)
	require.Equal(t, writes+1, c.writes)

	first := c.renewed()
	for c.isBehind = false; c.renewed() == first; {
		c.pass(time.Second / 2)
	}
	require.Equal(t, []string{"t/first app=web"}, c.copies())
}

func TestTheNextLeaderKeepsEachCopyInItsSlice(t *testing.T) {
	c := newCluster(t)
	for i := range 40 {
		c.put(pod(fmt.Sprint("p", i), "n2", "db"))
	}
	c.pass(time.Second)
	c.remove("p0")
	c.pass(time.Second)
	require.Len(t, c.copies(), 39)

	writes := c.writes
	c.restart()
	c.pass(longestPatience)
	require.Equal(t, writes, c.writes)

	c.store("pods.1", nil)
	c.pass(time.Second)
	require.Len(t, c.copies(), 39)
}

func TestCopiesBeginAndEndWithTheAgentsThatNeedThem(t *testing.T) {
	c := newCluster(t)
	c.setFormerEntry(c.cached["first"])
	c.pass(unusedAfter - time.Second)
	require.Equal(t, []string{"t/first app=web"}, c.copies())
	c.pass(time.Minute)
	require.Empty(t, c.copies())
	require.Zero(t, c.renewed())

	c.setEntries("n2", c.put(pod("second", "n2", "db")))
	c.pass(time.Minute)
	require.Zero(t, c.renewed())
	c.setEntries("n1", c.cached["first"])
	c.pass(time.Second)
	require.NotZero(t, c.renewed())
}

func TestAnOlderCRDIsReported(t *testing.T) {
	c := newCluster(t)
	c.store(v1alpha1.PublisherSlice, nil)
	c.restart()
	c.prunes = true
	require.ErrorIs(t, c.publish(t.Context()), errPruned)
}
