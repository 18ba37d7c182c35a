package fakekubelet

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/weirnet/weir/cli/lab"
)

// Kubelet serves exec, port-forward and logs for the pods of all nodes.
type Kubelet struct {
	Weir, RelaySocket string
	Sockets           sync.Map     // of the agents, by the names of running pods
	Running           atomic.Int32 // commands

	// Simulate, if set, gets the input and output of each exec in place of a command.
	Simulate func(pod string, in io.Reader, out io.Writer)
}

// Serve answers on all addresses of the API server's namespace until the test ends.
func (k *Kubelet) Serve(t *testing.T, ns lab.Netns) { k.ServeTB(t, ns) }

// ServeTB is Serve, also for a benchmark.
func (k *Kubelet) ServeTB(t testing.TB, ns lab.Netns) {
	server := &httptest.Server{Config: &http.Server{Handler: k.handler()}}
	require.NoError(t, ns.Do(func() (err error) {
		server.Listener, err = net.Listen("tcp4", ":10250")
		return err
	}))
	server.StartTLS()
	t.Cleanup(server.Close)
}

func (k *Kubelet) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/exec/{namespace}/{pod}/agent", k.exec)
	mux.HandleFunc("/portForward/{namespace}/relay", k.forward)
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/agent", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, "weir-agent: last words")
	})
	return mux
}

// upgrade calls serve with a number of streams by their types, and then waits for the client to leave.
func upgrade(w http.ResponseWriter, r *http.Request, protocol string, count int, serve func(map[string]httpstream.Stream)) {
	if _, err := httpstream.Handshake(r, w, []string{protocol}); err != nil {
		return
	}

	opened := make(chan httpstream.Stream, count)
	conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(s httpstream.Stream, _ <-chan struct{}) error {
		opened <- s
		return nil
	})
	if conn == nil {
		return
	}
	defer func() { _ = conn.Close() }()

	streams := map[string]httpstream.Stream{}
	for range count {
		select {
		case s := <-opened:
			streams[s.Headers().Get(corev1.StreamType)] = s
		case <-conn.CloseChan():
			return
		}
	}

	serve(streams)
	for _, s := range streams {
		_ = s.Close()
	}
	<-conn.CloseChan()
}

// exec, like a container runtime, does not end the command when the client leaves.
func (k *Kubelet) exec(w http.ResponseWriter, r *http.Request) {
	socket, runs := k.Sockets.Load(r.PathValue("pod"))
	if !runs {
		http.Error(w, "container not found", http.StatusNotFound)
		return
	}

	query := r.URL.Query()
	upgrade(w, r, "v4.channel.k8s.io", 3+len(query["input"]), func(streams map[string]httpstream.Stream) {
		k.Running.Add(1)
		defer k.Running.Add(-1)
		if k.Simulate != nil {
			k.Simulate(r.PathValue("pod"), streams["stdin"], streams["stdout"])
			return
		}

		cmd := exec.Command(k.Weir, query["command"][1:]...)
		cmd.Env = []string{fmt.Sprint("WEIR_SOCKET_PATH=", socket)}
		cmd.Stdout, cmd.Stderr = streams["stdout"], streams["stderr"]
		cmd.WaitDelay = time.Minute
		if stdin := streams["stdin"]; stdin != nil {
			pipe, _ := cmd.StdinPipe()
			go func() {
				_, _ = io.Copy(pipe, stdin)
				_ = pipe.Close()
			}()
		}

		status := `{"status": "Success"}`
		if cmd.Run() != nil {
			status = fmt.Sprintf(
				`{"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": [{"reason": "ExitCode", "message": "%d"}]}}`,
				cmd.ProcessState.ExitCode())
		}
		_, _ = fmt.Fprint(streams["error"], status)
	})
}

func (k *Kubelet) forward(w http.ResponseWriter, r *http.Request) {
	upgrade(w, r, "portforward.k8s.io", 2, func(streams map[string]httpstream.Stream) {
		relay, err := net.Dial("unix", k.RelaySocket)
		if err != nil {
			_, _ = fmt.Fprint(streams["error"], err)
			return
		}
		defer func() { _ = relay.Close() }()
		go func() { _, _ = io.Copy(streams["data"], relay) }()
		_, _ = io.Copy(relay, streams["data"])
	})
}
