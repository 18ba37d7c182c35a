package parser

import (
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

var (
	podAddr   = netip.MustParseAddr("10.0.0.1")
	worldAddr = netip.MustParseAddr("192.0.2.1")
)

func app(name string) labels.LabelArray {
	return labels.NewLabelArray(labels.New(labels.SourceK8s, "app", name))
}

// fakeIdentities holds labels by number.
type fakeIdentities map[identity.NumericIdentity]labels.LabelArray

func (f fakeIdentities) Held(id identity.NumericIdentity) labels.LabelArray { return f[id] }

// fakeRules holds rules by number and counts the questions.
type fakeRules struct {
	refs    map[policytypes.RuleID]policytypes.RuleRef
	asked   int
	inForce []*policytypes.Policy
}

func (f *fakeRules) Policies() (uint64, []*policytypes.Policy) { return 1, f.inForce }

func (f *fakeRules) Rule(id policytypes.RuleID) (policytypes.RuleRef, bool) {
	f.asked++
	ref, ok := f.refs[id]
	return ref, ok
}

// attached returns an endpoint that was made just now.
func attached(pod string, id identity.NumericIdentity) *endpoint.Row {
	return &endpoint.Row{
		Spec: endpoint.Spec{ID: 7, Created: time.Now(), Link: endpoint.Link{IPv4: podAddr}, Pod: endpoint.Pod{Namespace: "shop", Name: pod}},
		Wish: endpoint.Wish{Identity: id},
	}
}

func created(r *endpoint.Row) endpointmanager.Event {
	return endpointmanager.Event{Kind: endpointmanager.EventCreated, New: r}
}

func deleted(r *endpoint.Row) endpointmanager.Event {
	return endpointmanager.Event{Kind: endpointmanager.EventDeleted, Old: r, New: r}
}

// from returns an event of a packet from the pod's address to the world.
func from(at time.Time, id identity.NumericIdentity) monitor.Event {
	return monitor.Event{Time: at, Type: flow.Drop, Rule: 17, Source: monitor.Peer{Addr: podAddr, Port: 4000, Identity: id}, Destination: monitor.Peer{Addr: worldAddr, Port: 80, Identity: 9, PrefixIdentity: 1 << 24}}
}

func TestAFlowSaysWhoAndWhereBothEndsAre(t *testing.T) {
	rule := policytypes.RuleRef{Resource: policytypes.Resource{Kind: "NetworkPolicy", Name: "p"}, Line: 3}
	rules := &fakeRules{refs: map[policytypes.RuleID]policytypes.RuleRef{17: rule}}
	p := New(fakeIdentities{1000: app("web"), 9: app("world")}, rules, &fakeCluster{})
	p.Observe(created(attached("web", 1000)))
	f := p.Flow(from(time.Now(), 1000))
	require.Equal(t, flow.Peer{Addr: podAddr, Port: 4000, End: &flow.End{Identity: 1000, Labels: app("web"), Pod: "shop/web", Endpoint: 7}}, f.Source)
	require.Equal(t, flow.Peer{Addr: worldAddr, Port: 80, PrefixIdentity: 1 << 24, End: &flow.End{Identity: 9, Labels: app("world")}}, f.Destination)
	require.Equal(t, &rule, f.Ref)

	again := p.Flow(from(time.Now(), 1000))
	require.Same(t, f.Source.End, again.Source.End)
	require.Same(t, f.Destination.End, again.Destination.End)
	require.Same(t, f.Ref, again.Ref)
	for range 2 {
		unknown := from(time.Now(), 1000)
		unknown.Rule = 18
		require.Nil(t, p.Flow(unknown).Ref)
	}
	require.Equal(t, 2, rules.asked, "once for each number")

	lost := monitor.Event{Type: flow.Lost, Lost: 4, Endpoint: 7, Time: time.Now()}
	require.Equal(t, flow.Flow{Type: flow.Lost, Lost: 4, Endpoint: 7, Time: lost.Time}, p.Flow(lost))
}

func TestAPodKeepsItsNameForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := fakeIdentities{1000: app("web")}
		p := New(ids, &fakeRules{}, &fakeCluster{})
		web := attached("web", 1000)
		p.Observe(created(web))
		p.Observe(deleted(web))
		delete(ids, 1000)
		time.Sleep(59 * time.Second)
		require.Equal(t, &flow.End{Identity: 1000, Labels: app("web"), Pod: "shop/web", Endpoint: 7}, p.Flow(from(time.Now(), 1000)).Source.End)
		time.Sleep(2 * time.Second)
		require.Equal(t, &flow.End{Identity: 1000}, p.Flow(from(time.Now(), 1000)).Source.End)
		p.Observe(created(&endpoint.Row{}))
		require.Empty(t, p.ends.tenants)
	})
}

// The events of a pod may wait in the kernel while another pod gets its address.
func TestTrap2AnEventIsOfThePodThatHadTheAddress(t *testing.T) {
	for name, late := range map[string]bool{"the deletion is told first": false, "the deletion is told late": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := New(fakeIdentities{1000: app("web"), 1001: app("db")}, &fakeRules{}, &fakeCluster{})
				web := attached("web", 1000)
				p.Observe(created(web))
				time.Sleep(time.Second)
				of := from(time.Now(), 1000)
				time.Sleep(time.Millisecond)
				if !late {
					p.Observe(deleted(web))
				}
				db := attached("db", 1001)
				p.Observe(created(db))
				if late {
					p.Observe(deleted(web))
				}
				require.Equal(t, "shop/web", p.Flow(of).Source.Pod)
				require.Equal(t, "shop/db", p.Flow(from(time.Now(), 1001)).Source.Pod)
				time.Sleep(2 * nameStays)
				p.Observe(created(&endpoint.Row{}))
				require.Nil(t, p.ends.tenants[podAddr].former)
				require.Equal(t, "shop/db", p.Flow(from(time.Now(), 1001)).Source.Pod, "who is there keeps the name")
			})
		})
	}
}

func TestLabelsFollowTheIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := fakeIdentities{9: app("world")}
		p := New(ids, &fakeRules{}, &fakeCluster{})
		row := attached("web", 0)
		p.Observe(created(row))
		require.Nil(t, p.Flow(from(time.Now(), 1000)).Source.Labels)
		ids[1000] = app("web")
		require.Equal(t, app("web"), p.Flow(from(time.Now(), 1000)).Source.Labels, "known by now")

		change := func(pod string, id identity.NumericIdentity) {
			old := row
			next := *row
			next.Identity, next.Pod.Name = id, pod
			row = &next
			p.Observe(endpointmanager.Event{Kind: endpointmanager.EventChanged, Old: old, New: row})
		}
		change("web", 1000)
		ids[1001] = app("blue")
		change("web", 1001)
		require.Equal(t, app("blue"), p.Flow(from(time.Now(), 1001)).Source.Labels)
		require.Equal(t, app("web"), p.Flow(from(time.Now(), 1000)).Source.Labels, "an event of before the change")
		ids[1000] = app("green") // the number was released, rested, and came back
		change("web", 1000)
		require.Equal(t, app("green"), p.Flow(from(time.Now(), 1000)).Source.Labels)
		change("other", 1000)
		require.Equal(t, "shop/other", p.Flow(from(time.Now(), 1000)).Source.Pod)

		world := p.Flow(from(time.Now(), 1000)).Destination.End
		time.Sleep(2 * askAgain)
		require.Same(t, world, p.Flow(from(time.Now(), 1000)).Destination.End, "nothing changed")
		ids[9] = app("moon")
		time.Sleep(2 * askAgain)
		require.Equal(t, app("moon"), p.Flow(from(time.Now(), 1000)).Destination.Labels)
	})
}

func TestWhatIsRememberedIsBounded(t *testing.T) {
	p := New(fakeIdentities{}, &fakeRules{}, &fakeCluster{})
	p.Observe(created(attached("web", 1000)))
	for i := range 2 * maxIdentities {
		e := from(time.Now(), identity.NumericIdentity(i))
		e.Destination.Identity, e.Rule = identity.NumericIdentity(i), policytypes.RuleID(i)
		p.Flow(e)
	}
	require.LessOrEqual(t, len(p.ends.others), maxIdentities)
	require.LessOrEqual(t, len(p.rules.refs), maxRules)
	require.LessOrEqual(t, len(p.ends.tenants[podAddr].ends), maxPodEnds)
}

func TestEndpointsChangeWhileEventsAreRead(t *testing.T) {
	p := New(fakeIdentities{1000: app("web")}, &fakeRules{}, &fakeCluster{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for range 500 {
				r := attached("web", 1000)
				p.Observe(created(r))
				p.Observe(deleted(r))
			}
		})
		wg.Go(func() {
			for range 500 {
				p.Flow(from(time.Now(), 1000))
			}
		})
	}
	wg.Wait()
}

func busy() (*Parser, monitor.Event) {
	rules := &fakeRules{refs: map[policytypes.RuleID]policytypes.RuleRef{17: {Line: 3}}}
	p := New(fakeIdentities{1000: app("web"), 9: app("world")}, rules, &fakeCluster{})
	p.Observe(created(attached("web", 1000)))
	return p, from(time.Now(), 1000)
}

func TestNamingAllocatesNothing(t *testing.T) {
	p, e := busy()
	if n := testing.AllocsPerRun(100, func() { p.Flow(e) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkFlow(b *testing.B) {
	p, e := busy()
	b.ReportAllocs()
	for b.Loop() {
		p.Flow(e)
	}
}
