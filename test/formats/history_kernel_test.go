package formats

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// useHistory records a lookup, and lets the CLI, a relay, a collector and the agent keep its row.
func (s *scene) useHistory(bin string) {
	url, exported := s.startCollector()
	s.restart(s.node, "--history-otlp-url="+url)
	s.askResolver()

	s.files["history/saved.jsonl"] = s.await("the saved history", func() []byte {
		return s.run("", filepath.Join(bin, "weir"), "--socket", s.node.Socket(), "flows", "history", "-o", "-")
	}, "rates")

	volume := s.t.TempDir()
	flows := filepath.Join(filepath.Dir(s.node.Socket()), "hubble.sock")
	relay := s.start(filepath.Join(bin, "weir-relay"), "--peer=n1=unix://"+flows, "--history-dir="+volume)
	s.files["history/relay/history.jsonl.gz"] = s.awaitFile(filepath.Join(volume, "history.jsonl.gz"), gzipMagic)
	relay.Kill()

	// An agent saves and exports when it stops. The second stop makes the first file the previous one.
	s.restart(s.node)
	s.restart(s.node, "--history-otlp-url=")
	s.files["history/otlp-bodies.jsonl"] = s.await("the exported rows", exported, "rates")
}

const gzipMagic = "\x1f\x8b"

// startCollector listens on the first node. bodies returns the log bodies so far, one in each line.
func (s *scene) startCollector() (url string, bodies func() []byte) {
	var mu sync.Mutex
	var lines strings.Builder
	receive := func(_ http.ResponseWriter, r *http.Request) {
		var logs logspb.LogsData
		request, err := io.ReadAll(r.Body)
		assert.NoError(s.t, err)
		assert.NoError(s.t, proto.Unmarshal(request, &logs))

		mu.Lock()
		defer mu.Unlock()
		for _, record := range logs.ResourceLogs[0].ScopeLogs[0].LogRecords {
			lines.WriteString(record.Body.GetStringValue() + "\n")
		}
	}

	server := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(receive)}}
	require.NoError(s.t, s.node.Node().Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}))
	server.Start()
	s.t.Cleanup(server.Close)

	return server.URL + "/v1/logs", func() []byte {
		mu.Lock()
		defer mu.Unlock()
		return []byte(lines.String())
	}
}

// start runs a program on the first node until the test ends.
func (s *scene) start(words ...string) *apiserver.Process {
	return box.Daemon(s.t, s.node.Node(), filepath.Join(s.t.TempDir(), "log"), words[0], words[1:]...)
}
