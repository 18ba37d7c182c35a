package k8s

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requestsDuring returns the requests that the server gets while a function runs.
func (f *fixture) requestsDuring(run func()) []string {
	f.change(func() { f.requests = nil })
	run()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.requests)
}

func TestWatchesOfWorkloadsResumeWithoutAList(t *testing.T) {
	for name, outage := range map[string]func(*fixture){
		"a cut connection": func(f *fixture) { f.change(f.cut) },
		"no connection for 30 s": func(f *fixture) {
			f.change(func() { f.down = true; f.cut() })
			pass(30 * time.Second)
			f.change(func() { f.down = false })
		},
		"no answer for 30 s": func(f *fixture) {
			f.change(func() { f.delay["/api/v1/namespaces"] = time.Hour })
			pass(probeEvery + 30*time.Second)
			f.change(func() { clear(f.delay) })
		},
		"too many requests": func(f *fixture) {
			f.change(func() { f.status[pods] = http.StatusTooManyRequests; f.cut() })
			pass(time.Minute)
			f.change(func() { clear(f.status) })
		},
	} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.names[pods] = []string{"p"}
			f.start()
			requests := f.requestsDuring(func() {
				outage(f)
				pass(time.Minute)
			})
			require.Contains(t, requests, "watch "+pods, name)
			for _, k := range kinds {
				if k.isWorkload() {
					require.NotContains(t, requests, "list "+k.path("v1"), name)
					require.NotContains(t, requests, "stream "+k.path("v1"), name)
				}
			}
			f.event(pods, "ADDED", f.object("q"))
			require.Equal(t, "p q a", f.objects(), name)
			require.Empty(t, f.warnings(), name)
		})
	}
}

func TestAfterALongOutageWorkloadsAreListedAgain(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		f.change(func() { f.down = true; f.cut() })
		pass(resumeWithin + time.Second)
		f.change(func() { f.down, f.names[pods] = false, []string{"p"} })
		pass(5 * time.Second)
		require.Equal(t, "p a", f.objects())
	})
}

func TestAThrottledAgentWaitsAsLongAsItIsAsked(t *testing.T) {
	for _, path := range []string{pods, policies} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.start()
			f.change(func() { f.status[path] = http.StatusTooManyRequests; _ = f.watches[path].Close() })
			requests := f.requestsDuring(func() { pass(2 * time.Minute) })
			requests = slices.DeleteFunc(requests, func(r string) bool { return r != "watch "+path })
			require.NotEmpty(t, requests, path)
			require.LessOrEqual(t, len(requests), 120/8, path)
		})
	}
}

func TestAnIdleAgentSendsAtMostTenRequestsAMinute(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		pass(5 * time.Minute) // the search for CRDs slows down
		requests := f.requestsDuring(func() { pass(time.Hour) })
		require.LessOrEqual(t, len(requests), 10*60)
		require.False(t, slices.ContainsFunc(requests, func(r string) bool { return strings.HasPrefix(r, "list") }))
		t.Logf("%.1f requests a minute", float64(len(requests))/60)
	})
}

func TestAServerWithStreamingListsGetsNoListOfWorkloads(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.streams, f.names[pods] = true, []string{"p", "q"}
		requests := f.requestsDuring(func() { f.start() })
		require.True(t, f.synced())
		require.Contains(t, requests, "stream "+pods)
		require.NotContains(t, requests, "list "+pods)
		f.event(pods, "DELETED", f.object("p"))
		require.Equal(t, "q a", f.objects())
		require.NotContains(t, f.requestsDuring(func() { f.change(f.cut) }), "stream "+pods)
		f.event(pods, "ADDED", f.object("r"))
		require.Equal(t, "q r a", f.objects())
	})
}
