package gc

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
)

// server has lists by resource. Its watches never bring an event, so each change leaves the caches behind.
type server struct {
	mu      sync.Mutex
	version int
	items   map[string]string
	failing string   // the lists of this resource fail
	lists   []string // the resources that were listed
	written []string
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	resource, query := path.Base(r.URL.Path), r.URL.Query()
	answer := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}}

	text := "{}"
	switch {
	case query.Has("watch"):
		body, events := io.Pipe()
		end := time.AfterFunc(2*time.Minute, func() { events.Close() })
		context.AfterFunc(r.Context(), func() { end.Stop(); events.Close() })
		answer.Body = body
		return answer, nil
	case r.Method != http.MethodGet:
		s.written = append(s.written, r.Method+" "+resource)
	case resource == "v1alpha1":
		text = `{"resources":[{"name":"weirpeers"}]}`
	case query.Has("fieldSelector"):
		text = fmt.Sprintf(`{"metadata":{"resourceVersion":"%d"}}`, s.version)
	case resource == s.failing:
		answer.StatusCode = http.StatusInternalServerError
	default:
		s.lists = append(s.lists, resource)
		kind := map[string]string{"pods": "PodList", "nodes": "NodeList"}[resource]
		text = fmt.Sprintf(`{"apiVersion":"v1","kind":%q,"metadata":{"resourceVersion":"%d"},"items":[%s]}`, kind, s.version, s.items[resource])
	}
	answer.Body = io.NopCloser(strings.NewReader(text))
	return answer, nil
}

func (s *server) change(edit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version++
	edit()
}

// simulate runs a test with a collector whose period is five minutes.
func simulate(t *testing.T, items map[string]string, test func(*testing.T, *server, *Collector)) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{version: 1, items: items}
		client, err := k8s.ClientFor(&rest.Config{Host: "http://api.invalid", Transport: s})
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		defer group.Wait()
		defer cancel()
		config := Config{Client: client, Caches: client.Caches(ctx, &group), After: 5 * time.Minute, Now: time.Now, Deleted: func(_, _ string) {}}
		test(t, s, New(ctx, &group, config))
	})
}

// passes makes one each minute.
func passes(t *testing.T, c *Collector, count int) {
	for range count {
		require.NoError(t, c.Sync(t.Context()))
		time.Sleep(time.Minute)
	}
}

func object(name, rest string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"uid":%[1]q}%s}`, name, rest)
}

func sliceOf(name, node string, number int, set, pod string) string {
	return object(name, fmt.Sprintf(`,"spec":{"node":%q,"endpoints":[{"identity":%d,"set":%q,"uid":%q}]}`, node, number, set, pod))
}

// inUse returns a cluster with two nodes and a peer, in which everything is needed.
func inUse() map[string]string {
	both := func(a, b string) string { return a + "," + b }
	return map[string]string{
		"nodes":          both(object("n1", ""), object("n2", "")),
		"pods":           both(object("p1", ""), object("p2", "")),
		"weirpeers":      object("west", ""),
		"weiridentities": both(object("i-a", `,"spec":{"number":300}`), object("i-b", `,"spec":{"number":301}`)),
		"weirnodes":      both(object("n1", ""), object("n2", `,"status":{"podCIDRs":["10.0.2.0/24"]}`)),
		"weirclaims":     both(object("identity-301", ""), object("podcidr-10.0.2.0-24", "")),
		"weirendpointslices": both(both(sliceOf("n1-0", "n1", 300, "a", "p1"), sliceOf("n2-0", "n2", 301, "b", "p2")),
			sliceOf("copy", "n1@west", 300, "a", "far")),
	}
}

func TestAnIdentityWithTheNumberOfAnotherIsDeleted(t *testing.T) {
	items := inUse()
	items["weiridentities"] += "," + object("i-forged", `,"spec":{"number":300}`)
	simulate(t, items, func(t *testing.T, s *server, c *Collector) {
		passes(t, c, 16)
		require.Equal(t, []string{"DELETE i-forged"}, s.written)
	})
}

func TestEachKindIsListedOnceWhileNothingIsDue(t *testing.T) {
	simulate(t, inUse(), func(t *testing.T, s *server, c *Collector) {
		passes(t, c, 120)
		require.ElementsMatch(t, []string{"nodes", "pods", "weirpeers", "weiridentities", "weirnodes", "weirclaims", "weirendpointslices"}, s.lists)
		require.Empty(t, s.written)
	})
}

func TestNothingGoesBecauseACacheIsBehindOrHasFailed(t *testing.T) {
	onlyFirstSlice := sliceOf("n1-0", "n1", 300, "a", "p1")
	for name, c := range map[string]struct {
		cached  map[string]string // in place of the lists of inUse
		stale   string            // the resource that the server then has in full
		minutes int               // until the writes are due
		writes  []string
	}{
		"a Pod":      {map[string]string{"pods": object("p1", "")}, "pods", 5, []string{"PUT n2-0"}},
		"a Node":     {map[string]string{"nodes": object("n1", "")}, "nodes", 5, []string{"DELETE n2", "DELETE n2-0"}},
		"a WeirPeer": {map[string]string{"weirpeers": ""}, "weirpeers", 5, []string{"DELETE copy"}},
		"a WeirNode": {map[string]string{"weirnodes": object("n1", "")}, "weirnodes", 5, []string{"PUT podcidr-10.0.2.0-24"}},
		"a slice":    {map[string]string{"weirendpointslices": onlyFirstSlice}, "weirendpointslices", 15, []string{"DELETE i-b"}},
		"an identity": {map[string]string{"weirendpointslices": onlyFirstSlice, "weiridentities": object("i-a", `,"spec":{"number":300}`)},
			"weiridentities", 30, []string{"PUT identity-301"}},
	} {
		run := func(then func(*testing.T, *server, *Collector)) {
			items := inUse()
			maps.Copy(items, c.cached)
			simulate(t, items, func(t *testing.T, s *server, collector *Collector) {
				passes(t, collector, c.minutes)
				require.Empty(t, s.written, name)
				then(t, s, collector)
			})
		}

		run(func(t *testing.T, s *server, collector *Collector) {
			s.change(func() {})
			passes(t, collector, 1)
			require.Equal(t, c.writes, s.written, "%s is really gone", name)
		})
		run(func(t *testing.T, s *server, collector *Collector) {
			s.change(func() { s.items[c.stale] = inUse()[c.stale] })
			passes(t, collector, 1)
			require.Empty(t, s.written, "%s is only missing in the cache", name)
		})
		run(func(t *testing.T, s *server, collector *Collector) {
			s.change(func() { s.failing = c.stale })
			for range 2 {
				require.ErrorContains(t, collector.Sync(t.Context()), c.stale, name)
			}
			s.change(func() { s.failing = "" })
			time.Sleep(time.Minute)
			passes(t, collector, c.minutes)
			require.Empty(t, s.written, "%s could not be listed, so its period has begun again", name)
		})
	}
}
