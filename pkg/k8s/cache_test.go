package k8s

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

// podCache is a cache of the fixture's Pods, and what its listener has heard.
type podCache struct {
	*Cache[workload.Pod]
	heard []string
}

// cachePods starts a cache of Pods with these names, which are also their UIDs.
func (f *fixture) cachePods(names ...string) *podCache {
	f.setPods(names...)

	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	f.stop = func() { cancel(); running.Wait() }
	c := &podCache{Cache: f.cfg.Client.CachePods(ctx, &running)}
	c.OnChange(func(before, after *workload.Pod) {
		switch {
		case before == nil:
			c.heard = append(c.heard, "new "+after.Name)
		case after == nil:
			c.heard = append(c.heard, "deleted "+before.Name)
		default:
			c.heard = append(c.heard, "changed "+after.Name)
		}
	})
	pass(5 * time.Second)
	return c
}

// news returns what the listener has heard since the last call.
func (c *podCache) news() (heard []string) {
	c.locked(func() { heard, c.heard = c.heard, nil })
	return heard
}

// setPods changes the Pods without an event. It is for the function of change.
func (f *fixture) setPods(names ...string) {
	f.version++
	f.names[pods] = names
}

func (f *fixture) podEvent(event, name, status string) {
	f.change(func() { f.version++ })
	f.event(pods, event, fmt.Sprintf(`{"metadata":{"name":%q,"uid":%[1]q,"resourceVersion":"%d"},"status":{%s}}`, name, f.version, status))
}

func countOf(requests []string, request string) int {
	return len(slices.DeleteFunc(requests, func(r string) bool { return r != request }))
}

func TestACachedPodHasOnlyWhatSaysWhoItIs(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		c := f.cachePods()
		f.event(pods, "ADDED", `{"metadata":{"namespace":"shop","name":"web-1","uid":"mirror","resourceVersion":"200","labels":{"app":"web"},
			"annotations":{"kubernetes.io/config.mirror":"static","weir.dev/x":"y"},"ownerReferences":[{"kind":"Job","name":"web","controller":true}]},
			"spec":{"nodeName":"n1","serviceAccountName":"sa","containers":[{"ports":[{"name":"http","containerPort":80,"hostPort":80}]}]},
			"status":{"phase":"Running","podIPs":[{"ip":"10.0.0.1"}]}}`)

		all, err := c.All()
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Len(t, all[0].NamedPorts, 1)
		require.Equal(t, "http", all[0].NamedPorts[0].Name)
		require.Len(t, all[0].HostPorts, 1)
		all[0].NamedPorts, all[0].HostPorts = nil, nil
		require.Equal(t, workload.Pod{Namespace: "shop", Name: "web-1", UID: "static", Labels: workload.Labels{{Key: "app", Value: "web"}}, Node: "n1",
			Phase: "Running", IPs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}, ServiceAccount: "sa", Workload: "Job/web"}, all[0])
	})
}

func TestAnUnreadablePodStaysInTheCache(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		c := f.cachePods()
		f.podEvent("ADDED", "???", "")
		all, _ := c.All()
		require.Len(t, all, 1)
		require.Equal(t, "???", all[0].UID)
	})
}

func TestAListenerHearsOnlyOfChanges(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		c := f.cachePods("a", "b")
		require.ElementsMatch(t, []string{"new a", "new b"}, c.news())

		revision := c.Revision()
		f.podEvent("MODIFIED", "a", `"message":"nobody reads this"`)
		f.podEvent("BOOKMARK", "", "")
		require.Equal(t, revision, c.Revision())
		f.podEvent("MODIFIED", "a", `"phase":"Running"`)
		f.podEvent("DELETED", "a", "")
		require.Equal(t, []string{"changed a", "deleted a"}, c.news())

		f.podEvent("ADDED", "c", "")
		f.change(func() { f.status[pods] = http.StatusInternalServerError; f.cut() })
		all, err := c.All()
		require.Error(t, err)
		require.Empty(t, all)
		require.Equal(t, []string{"new c"}, c.news(), "a failed list deletes nothing")

		f.change(func() { f.setPods("b", "d"); clear(f.status) })
		require.Equal(t, []string{"deleted c", "new d"}, c.news())
	})
}

func TestACacheOfPodsListsOnce(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.cachePods("a")
		requests := f.requestsDuring(func() {
			pass(time.Hour)
			f.change(f.cut)
			pass(time.Hour)
		})
		require.Contains(t, requests, "watch "+pods)
		require.NotContains(t, requests, "list "+pods)
	})
}

func TestCatchUpBringsWhatTheWatchHasNot(t *testing.T) {
	for name, version := range map[string]int{"a stuck watch": 200, "a restored store": 50} {
		simulate(t, func(t *testing.T, f *fixture) {
			c := f.cachePods("a")
			c.news()
			f.change(func() { f.setPods("a", "b"); f.version = version })
			require.NoError(t, c.CatchUp(t.Context()), name)
			require.Equal(t, []string{"new b"}, c.news(), name)

			f.change(func() { f.setPods(); f.status[pods] = http.StatusInternalServerError })
			require.Error(t, c.CatchUp(t.Context()), name)
		})
	}
}

func TestCatchUpNeedsNoListIfTheWatchPassesTheVersion(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		var names []string
		for i := range 1000 {
			names = append(names, fmt.Sprint("p", i))
		}
		c := f.cachePods(names...)
		f.change(func() { f.version = 200 })

		requests := f.requestsDuring(func() {
			time.AfterFunc(time.Second/2, func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				_, _ = fmt.Fprint(f.watches[pods], eventText(pods, "BOOKMARK", `{"metadata":{"resourceVersion":"201"}}`))
			})
			require.NoError(t, c.CatchUp(t.Context()))
		})
		require.NotContains(t, requests, "list "+pods)
	})
}

func TestACacheThatMayNotWatchListsOnceAMinute(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.unwatchable = true
		c := f.cachePods()
		require.ErrorContains(t, c.Unwatched(), "watch "+pods)
		require.InDelta(t, 10, countOf(f.requestsDuring(func() { pass(10 * time.Minute) }), "list "+pods), 1)

		f.change(func() { f.setPods("a") })
		require.NoError(t, c.CatchUp(t.Context()))
		require.Equal(t, []string{"new a"}, c.news())

		f.change(func() { f.unwatchable = false })
		pass(2 * listEvery)
		require.NoError(t, c.Unwatched())
	})
}
