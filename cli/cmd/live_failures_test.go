package cmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// liveArguments complete the commands that need more than --live. DIR has the cluster's policies, and FILE a history.
var liveArguments = map[string][]string{
	"check enforcement":    {"", "-f DIR"},
	"config set":           {"debug true --node n1"},
	"endpoint audit":       {"1 on --node n1"},
	"endpoint enforcement": {"1 never --node n1"},
	"endpoint get":         {"1"},
	"endpoint log":         {"1"},
	"endpoint quiet":       {"1 on --node n1"},
	"endpoint timeline":    {"1"},
	"flows history":        {"", "-o -"},
	"fqdn clean":           {"--node n1"},
	"fqdn get":             {"example.test"},
	"identity get":         {"1"},
	"monitor":              {"--node n1"},
	"policy apply":         {"DIR/a.yaml --node n1"},
	"policy delete":        {"NetworkPolicy shop/closed --node n1"},
	"policy diff":          {"DIR"},
	"policy explain":       {"shop/web shop/db 5432"},
	"policy get":           {"NetworkPolicy shop/closed"},
	"policy learn":         {"shop/deploy/web --into DIR --dry-run"},
	"policy suggest":       {"", "--denied --for shop/deploy/web"},
	"policy unused":        {"DIR --replay FILE"},
	"service get":          {"shop/db"},
	"source accept":        {"/policies --node n1"},
	"sysdump":              {"-f DIR.zip"},
	"why":                  {"shop/web shop/db:5432"},
}

// liveCommandLines returns at least one for each command that offers --live.
func liveCommandLines(c *cobra.Command) (lines []string) {
	for _, sub := range c.Commands() {
		lines = append(lines, liveCommandLines(sub)...)
	}
	if live := c.Flags().Lookup("live"); live == nil || live.Hidden {
		return lines
	}

	name := strings.TrimPrefix(c.CommandPath(), "weir ")
	if liveArguments[name] == nil {
		return append(lines, name)
	}
	for _, arguments := range liveArguments[name] {
		lines = append(lines, strings.TrimSpace(name+" "+arguments))
	}
	return lines
}

// silence stands for the status of a request that gets no answer.
const silence = 0

var failureKinds = []int{http.StatusForbidden, http.StatusTooManyRequests, http.StatusInternalServerError, silence}

// nthRequest tells the requests of a command apart, in whichever order they arrive.
type nthRequest struct {
	url string
	n   int
}

// faultyServer fails one request of a command, and counts all.
type faultyServer struct {
	next http.Handler

	mu      sync.Mutex
	counts  map[string]int
	failing nthRequest
	status  int
	ended   <-chan struct{} // with the command
}

func (s *faultyServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	url := r.URL.RequestURI()
	isFallback := r.Method == http.MethodPost // client-go repeats a refused exec with SPDY

	s.mu.Lock()
	if !isFallback {
		s.counts[url]++
	}
	fails := isFallback || s.failing == nthRequest{url, s.counts[url]}
	status, ended := s.status, s.ended
	s.mu.Unlock()

	switch {
	case !fails:
		s.next.ServeHTTP(w, r)
	case status == silence:
		<-ended
	case status == http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "0")
		fallthrough
	default:
		refuse(w, status, "planted failure")
	}
}

// answerWriter collects both outputs. It ends weir ui once that serves its page.
type answerWriter struct {
	mu   sync.Mutex
	text bytes.Buffer
	end  context.CancelFunc
}

func (w *answerWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if bytes.Contains(p, []byte("end with Ctrl-C")) {
		w.end()
		return len(p), nil
	}
	return w.text.Write(p)
}

// momentary matches what differs between two right answers.
var momentary = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d(:\d\d(\.\d+)?)?|\b\d+ ?(s|m|h|min|minutes)\b`)

// run returns the outputs and the exit code of a command, one of whose requests fails.
func (s *faultyServer) run(ctx context.Context, args []string, failing nthRequest, status int) (answer string, code int) {
	ctx, end := context.WithCancel(ctx)
	defer end()

	s.mu.Lock()
	s.counts = map[string]int{}
	s.failing, s.status = failing, status
	s.ended = ctx.Done()
	s.mu.Unlock()

	if status == silence && failing.url != "" {
		args = append(slices.Clip(args), "--request-timeout=200ms")
	}

	out := &answerWriter{end: end}
	root := (&app{out: out, errOut: out, args: args}).root()
	root.PersistentPreRunE = nil // it takes over the signals
	root.SetArgs(args)
	root.SetErr(out)
	err := root.ExecuteContext(ctx)

	if exit, ok := errors.AsType[exitError](err); ok {
		code = int(exit)
	} else if err != nil {
		code = exitFailed
		_, _ = fmt.Fprintln(out, err)
	}

	out.mu.Lock()
	defer out.mu.Unlock()
	return momentary.ReplaceAllString(out.text.String(), "TIME"), code
}

// requests returns those of the last command.
func (s *faultyServer) requests() (all []nthRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, url := range slices.Sorted(maps.Keys(s.counts)) {
		for n := range s.counts[url] {
			all = append(all, nthRequest{url, n + 1})
		}
	}
	return all
}

// namesFailure matches an answer that passes a planted failure on.
var namesFailure = regexp.MustCompile(`planted failure|you may not|list the server's kinds|not answer|no answer|deadline exceeded|(?i:timeout)`)

// The cluster has a second engine that blocks a call which Weir allows, so that a lost object changes the answers.
// The short form tries one kind of failure for each request, and the long form all.
func TestAFailedRequestNeverChangesAnAnswerSilently(t *testing.T) {
	const ofCilium = "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config, namespace: kube-system}, data: {debug: 'false'}}"
	cluster := mockClusterWithWeir(t, pluginWith("kube-router", "kube-router"), dbIsClosed, webMayCallDB, ofCilium)

	dir := filepath.Join(t.TempDir(), "policies")
	write(t, filepath.Join(dir, "a.yaml"), webMayCallDB)
	var record bytes.Buffer
	require.NoError(t, (&mockAgent{node: "n1"}).record().Write(&record))
	require.NoError(t, os.WriteFile(dir+".jsonl", record.Bytes(), 0o600))
	paths := strings.NewReplacer("DIR", dir, "FILE", dir+".jsonl")

	for i, line := range liveCommandLines(Root()) {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			server := &faultyServer{next: cluster}
			args := append(strings.Fields(paths.Replace(line)), "--kubeconfig", kubeconfigOf(t, server.ServeHTTP))
			failEachRequest(t, server, args, i)
		})
	}
}

// failEachRequest begins the rotation of the failureKinds at an offset.
func failEachRequest(t *testing.T, server *faultyServer, args []string, offset int) {
	right, rightCode := server.run(t.Context(), args, nthRequest{}, silence)
	requests := server.requests()
	require.NotEmpty(t, requests, "add the command to liveArguments: %s", right)
	require.NotRegexp(t, namesFailure, right)
	if args[0] != "monitor" { // it ends only by a failure
		require.NotEqual(t, exitFailed, rightCode, "let the mocks serve the command: %s", right)
	}

	for i, request := range requests {
		kinds := failureKinds
		if !testmode.Long() {
			kinds = kinds[(offset+i)%len(kinds):][:1]
		}

		for _, status := range kinds {
			answer, code := server.run(t.Context(), args, request, status)
			isRight := answer == right && code == rightCode
			isRepeated := status == http.StatusTooManyRequests && !strings.Contains(request.url, "/exec?")
			assert.True(t, isRight || (!isRepeated && namesFailure.MatchString(answer)),
				"with the status %d for %v, the exit code is %d, and the answer:\n%s\nThe right one has %d:\n%s", status, request, code, answer, rightCode, right)
		}
	}
}
