package k8s

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	pods     = "/api/v1/pods"
	policies = "/apis/networking.k8s.io/v1/networkpolicies"
	cnps     = "/apis/cilium.io/v2/ciliumnetworkpolicies"
)

// server is an API server in memory, for tests on a simulated clock. Its maps are by path.
// test/apisource has the tests against a real one.
type server struct {
	mu      sync.Mutex
	uid     string
	version int
	names   map[string][]string // a kind without an entry is not found
	status  map[string]int      // of a kind that fails
	delay   map[string]time.Duration
	bodies  map[string]string // fixed answers
	watches map[string]*io.PipeWriter
	down    bool
	stuck   map[string]string // watches send "nothing", or only "headers"

	unwatchable bool // it forbids all watches

	streams  bool     // it has streaming lists
	requests []string // "list PATH", "stream PATH", "watch PATH" or "get PATH"
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	path, query := "/"+strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()
	s.mu.Lock()
	delay := s.delay[path]
	if query.Has("watch") && s.stuck[path] == "nothing" {
		delay = time.Hour
	}
	s.mu.Unlock()
	if !wait.Sleep(r.Context(), delay) {
		return nil, r.Context().Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := func(code int, body string) (*http.Response, error) {
		header := http.Header{"Content-Type": {"application/json"}}
		if code == http.StatusTooManyRequests {
			header.Set("Retry-After", "8")
		}
		return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
	s.requests = append(s.requests, verbOf(path, query)+" "+path)
	names, served := s.names[path]
	if strings.Contains(path, "/namespaces/kube-system/") {
		served = true
	}
	var item, next string
	switch page, _ := strconv.Atoi(query.Get("continue")); {
	case s.down:
		return nil, errors.New("connection refused")
	case s.bodies[path] != "":
		return answer(http.StatusOK, s.bodies[path])
	case s.status[path] != 0:
		return answer(s.status[path], "")
	case strings.Count(path, "/") == 2 && s.versionsOf(path) != "":
		return answer(http.StatusOK, `{"versions":[`+s.versionsOf(path)+`]}`)
	case !served:
		return answer(http.StatusNotFound, "")
	case query.Has("watch") && s.unwatchable:
		return answer(http.StatusForbidden, "")
	case query.Has("sendInitialEvents") && !s.streams:
		return answer(http.StatusUnprocessableEntity, "")
	case query.Has("watch"):
		body, events := io.Pipe()
		context.AfterFunc(r.Context(), func() { events.CloseWithError(r.Context().Err()) })
		seconds, _ := strconv.Atoi(query.Get("timeoutSeconds"))
		time.AfterFunc(time.Duration(seconds)*time.Second, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.stuck[path] == "" {
				events.Close()
			}
		})
		s.watches[path] = events
		var initial string
		if query.Has("sendInitialEvents") && s.stuck[path] == "" {
			for _, name := range names {
				initial += eventText(path, "ADDED", s.object(name))
			}
			initial += eventText(path, "BOOKMARK", fmt.Sprintf(`{"metadata":{"resourceVersion":"%d","annotations":{"k8s.io/initial-events-end":"true"}}}`, s.version))
		}
		resp, _ := answer(http.StatusOK, "")
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(strings.NewReader(initial), body), body}
		return resp, nil
	case query.Get("fieldSelector") == "metadata.name=kube-system":
		item = fmt.Sprintf(`{"metadata":{"uid":%q}}`, s.uid)
	case page < len(names) && !query.Has("fieldSelector"): // one object on each page
		item, next = s.object(names[page]), strconv.Itoa(page+1)
	}
	return answer(http.StatusOK, withKind(path, "List", fmt.Sprintf(`{"metadata":{"resourceVersion":"%d","continue":%q},"items":[%s]}`, s.version, next, item)))
}

func (*server) CloseIdleConnections() {}

func verbOf(path string, query url.Values) string {
	switch {
	case query.Has("sendInitialEvents"):
		return "stream"
	case query.Has("watch"):
		return "watch"
	case query.Has("fieldSelector"), strings.Count(path, "/") == 2:
		return "get"
	}
	return "list"
}

// versionsOf returns the answer of discovery for the path of a group.
func (s *server) versionsOf(group string) string {
	var out []string
	for path := range s.names {
		if rest, ok := strings.CutPrefix(path, group+"/"); ok {
			out = append(out, fmt.Sprintf(`{"version":%q}`, strings.Split(rest, "/")[0]))
		}
	}
	return strings.Join(out, ",")
}

// withKind adds what client-go needs to decode a workload, or with the suffix their list.
func withKind(path, suffix, object string) string {
	for _, k := range table.All {
		if !k.Stored && k.Path("v1") == path {
			return fmt.Sprintf(`{"apiVersion":%q,"kind":%q,`, k.APIVersion("v1"), k.Name+suffix) + object[1:]
		}
	}
	return object
}

func eventText(path, event, object string) string {
	if event == "ERROR" {
		object = `{"apiVersion":"v1","kind":"Status","status":"Failure",` + object[1:]
	} else {
		object = withKind(path, "", object)
	}
	return fmt.Sprintf(`{"type":%q,"object":%s}`, event, object)
}

func (s *server) object(name string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"uid":%[1]q,"resourceVersion":"%d"}}`, name, s.version)
}

// fixture is a mirror with its server.
type fixture struct {
	*server
	t    *testing.T
	cfg  Config
	m    *Mirror
	stop func()
}

// simulate runs a test with a server that has one NetworkPolicy, a, and no CRDs.
func simulate(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{uid: "first", version: 100, names: map[string][]string{policies: {"a"}}, status: map[string]int{},
			delay: map[string]time.Duration{}, bodies: map[string]string{}, stuck: map[string]string{}, watches: map[string]*io.PipeWriter{}}
		for _, k := range kinds {
			if !k.isPolicy() {
				s.names[k.path("v1")] = nil
			}
		}
		f := &fixture{server: s, t: t, stop: func() {}, cfg: Config{
			Client: &Client{http: &http.Client{Transport: s}, base: &url.URL{Scheme: "https", Host: "api"}}, DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		}}
		defer func() { f.stop() }()
		test(t, f)
	})
}

// start replaces the mirror by that of an agent with these stored NetworkPolicies.
func (f *fixture) start(stored ...string) {
	f.stop()
	f.cfg.Warnings = health.New()
	f.m = New(f.cfg)
	for _, key := range stored {
		f.m.Restore("NetworkPolicy", key)
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.m.Run(ctx) })
	f.stop = func() { cancel(); running.Wait() }
	pass(5 * time.Second)
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// change changes the server without an event, and lets five seconds pass.
func (f *fixture) change(edit func()) {
	f.mu.Lock()
	edit()
	f.mu.Unlock()
	pass(5 * time.Second)
}

// cut breaks the connection. It is for the function of change.
func (f *fixture) cut() {
	for _, w := range f.watches {
		w.CloseWithError(io.ErrUnexpectedEOF)
	}
}

func (f *fixture) event(path, event, object string) {
	f.change(func() { fmt.Fprint(f.watches[path], eventText(path, event, object)) })
}

// objects prints the keys of all objects, those of held ones in brackets.
func (f *fixture) objects() string {
	var out []string
	for _, k := range f.m.Kinds() {
		for _, key := range slices.Sorted(maps.Keys(k.Objects)) {
			if k.Objects[key] == source.Held {
				key = "(" + key + ")"
			}
			out = append(out, key)
		}
	}
	return strings.Join(out, " ")
}

// warnings prints the warnings that break enforcement, notes all others.
func (f *fixture) warnings() string { return f.told(true) }
func (f *fixture) notes() string    { return f.told(false) }

func (f *fixture) told(breaks bool) (out string) {
	for _, w := range f.cfg.Warnings.List() {
		if (w.Breaks == health.BreaksEnforcement) == breaks {
			out += w.Code + ": " + w.Text + "\n"
		}
	}
	return out
}

func (f *fixture) synced() bool {
	select {
	case <-f.m.Synced():
		return true
	default:
		return false
	}
}
