package kubeclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
)

// The command of weir that joins its standard input and output to a socket of the agent, its arguments, and what it
// writes once it has connected. Other releases are at the other end, so these never change.
const (
	DialCommand = "dial-stdio"
	RESTSocket  = "rest"
	FlowsSocket = "flows"
	Greeting    = "connected\n"
)

const (
	maxOutput  = 64 << 20 // bytes
	maxMessage = 64 << 10
)

// limitedBuffer fails beyond its limit. It has a lock, because client-go may write after a cancelled stream has returned.
type limitedBuffer struct {
	limit int
	mu    sync.Mutex
	data  []byte
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.data)+len(p) > b.limit {
		return 0, io.ErrShortBuffer
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

func (b *limitedBuffer) bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data
}

func (p Pod) path(subresource string) string {
	return "/api/v1/namespaces/" + p.Namespace + "/pods/" + p.Name + "/" + subresource
}

// needsSPDY reports whether the server or a proxy has refused WebSockets.
func needsSPDY(err error) bool {
	return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
}

// exec runs weir in an agent's pod until it ends or ctx does. stdin may be nil.
func (c *Client) exec(ctx context.Context, pod Pod, args []string, stdin io.Reader, stdout io.Writer) error {
	return c.execIn(ctx, pod, agentContainer, append([]string{"weir"}, args...), stdin, stdout)
}

func (c *Client) execIn(ctx context.Context, pod Pod, container string, command []string, stdin io.Reader, stdout io.Writer) error {
	u := c.url(pod.path("exec"), url.Values{
		"container": {container},
		"command":   command,
		"stdin":     {fmt.Sprint(stdin != nil)},
		"stdout":    {"true"},
		"stderr":    {"true"},
	})

	websocket, err := remotecommand.NewWebSocketExecutor(c.config, http.MethodGet, u.String())
	if err != nil {
		return err
	}
	spdy, err := remotecommand.NewSPDYExecutor(c.config, http.MethodPost, u)
	if err != nil {
		return err
	}
	executor, err := remotecommand.NewFallbackExecutor(websocket, spdy, needsSPDY)
	if err != nil {
		return err
	}

	stderr := &limitedBuffer{limit: maxMessage}
	ended := make(chan error, 1)
	go func() { // the handshakes ignore a cancellation
		ended <- executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: stdin, Stdout: stdout, Stderr: stderr})
	}()
	select {
	case err = <-ended:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}

	// The socket has the same deadline, and may notice it first. Its error would not say what to do.
	if deadline, ok := ctx.Deadline(); ok && err != nil && !time.Now().Before(deadline) {
		<-ctx.Done()
		err = context.Cause(ctx)
	}

	switch message := strings.Join(strings.Fields(string(stderr.bytes())), " "); {
	case err == nil:
		return nil
	case message != "":
		err = errors.New(strings.TrimPrefix(message, "weir: "))
	}
	return fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, right{"create", "pods/exec", pod.Namespace}.explain(err))
}

// Run runs weir in an agent's pod, and returns its output even if it fails. A deadline of ctx replaces the client's time limit.
func (c *Client) Run(ctx context.Context, pod Pod, args ...string) ([]byte, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, c.timeout, c.timedOut())
		defer cancel()
	}

	stdout := &limitedBuffer{limit: maxOutput}
	err := c.exec(ctx, pod, args, nil, stdout)
	return stdout.bytes(), err
}

func (c *Client) timedOut() error {
	return fmt.Errorf("no answer within %s; check the pod's node, or raise --request-timeout", c.timeout)
}

// DialAgent connects to RESTSocket or FlowsSocket of an agent. The connection ends with ctx.
func (c *Client) DialAgent(ctx context.Context, pod Pod, socket string) (net.Conn, error) {
	return c.dial(ctx, pod, func(ctx context.Context, far net.Conn) error {
		return c.exec(ctx, pod, []string{DialCommand, socket}, far, far)
	})
}
