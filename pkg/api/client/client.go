package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
)

// DefaultTimeout bounds a call whose caller sets no earlier deadline.
const DefaultTimeout = 30 * time.Second

// maxAnswer bounds an answer's size in bytes, streams excepted.
const maxAnswer = 64 << 20

// Client talks to one agent. It is safe for concurrent use.
type Client struct {
	socket  string
	timeout time.Duration
	api     *gen.Client

	patience *patience // nil: none
}

// Option changes a Client.
type Option func(*Client)

// WithTimeout replaces DefaultTimeout.
func WithTimeout(d time.Duration) Option { return func(c *Client) { c.timeout = d } }

// New makes a client for the socket; software is the caller's version, told to
// the agent. Nothing is dialled yet.
func New(socket, software string, opts ...Option) *Client {
	c := &Client{socket: socket, timeout: DefaultTimeout}
	for _, o := range opts {
		o(c)
	}
	c.api = &gen.Client{
		Server: "http://localhost" + v1.Base + "/",
		Client: transport{socket: socket},
		RequestEditors: []gen.RequestEditorFn{func(_ context.Context, r *http.Request) error {
			r.Header.Set(v1.VersionHeader, v1.Version)
			r.Header.Set(v1.SoftwareHeader, software)
			return nil
		}},
	}
	return c
}

// Over makes a client that sends its requests over conn, one at a time. name stands for the socket in messages.
func Over(conn net.Conn, name, software string, opts ...Option) *Client {
	c, idle := New(name, software, opts...), make(chan net.Conn, 1)
	idle <- conn
	c.api.Client = transport{idle: idle, single: true}
	return c
}

// Close closes the connection that a patient client keeps. The client stays usable.
func (c *Client) Close() {
	t, _ := c.api.Client.(transport)
	select {
	case conn := <-t.idle:
		conn.Close()
	default:
	}
}

// call runs one request with the client's time limit and decodes the answer.
func call[T any](ctx context.Context, c *Client, what string, do func(context.Context) (*http.Response, error)) (T, int, error) {
	return callWithin[T](ctx, c, c.timeout, what, do)
}

// callWithin sends the request. It repeats it while the agent is busy, within the time limit,
// and as long as the client is patient.
func callWithin[T any](ctx context.Context, c *Client, limit time.Duration, what string, do func(context.Context) (*http.Response, error)) (T, int, error) {
	for end := time.Now().Add(limit); ; {
		out, status, err := callOnce[T](ctx, c, limit, what, do)
		if err == nil {
			return out, status, nil
		}
		if backOff(ctx, err, end) {
			continue
		}
		if err = c.patience.again(ctx, err); err != nil {
			return out, status, err
		}
	}
}

// backOff waits as long as a busy agent has asked for, and up to half as long again, so that
// refused clients do not all return together. It reports false for other errors, and if the wait
// would last beyond end or the deadline of ctx.
func backOff(ctx context.Context, err error, end time.Time) bool {
	var busy *v1.Error
	if !errors.As(err, &busy) || busy.RetryAfter <= 0 {
		return false
	}
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(end) {
		end = deadline
	}
	pause := busy.RetryAfter + rand.N(busy.RetryAfter/2)
	if time.Until(end) < pause {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

func callOnce[T any](ctx context.Context, c *Client, limit time.Duration, what string, do func(context.Context) (*http.Response, error)) (T, int, error) {
	var out T
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resp, err := do(ctx)
	if err != nil {
		return out, 0, c.explain(what, err)
	}
	defer resp.Body.Close()
	if err := c.check(what, resp); err != nil {
		return out, resp.StatusCode, err
	}
	if resp.StatusCode == http.StatusNoContent {
		return out, resp.StatusCode, nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&out); err != nil {
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.ErrUnexpectedEOF) {
			return out, resp.StatusCode, c.explain(what, err)
		}
		return out, resp.StatusCode, v1.Errorf(v1.CodeInternal, "compare the versions with weir version", "%s: read the agent's answer: %w", what, err)
	}
	return out, resp.StatusCode, nil
}

// check refuses an agent of another major version and turns a failure into its error.
func (c *Client) check(what string, resp *http.Response) error {
	peer := resp.Header.Get(v1.VersionHeader)
	if peer == "" {
		return v1.Errorf(v1.CodeVersion, "give the socket of weir-agent", "%s: the program that answers on %s is not a weir agent: it sends no API version", what, c.socket)
	}
	if !v1.Compatible(peer) {
		return v1.Errorf(v1.CodeVersion, "install the same release of weir, weir-cni and weir-agent on this node",
			"%s: the agent on %s uses API version %s (release %s), this program API version %s", what, c.socket, peer, resp.Header.Get(v1.SoftwareHeader), v1.Version)
	}
	if resp.StatusCode < 300 {
		return nil
	}
	var wire gen.Error
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil {
		err = json.Unmarshal(body, &wire)
	}
	if err != nil || wire.Code == "" {
		return v1.Errorf(v1.CodeInternal, "see the agent's log", "%s: the agent answered %s without a reason", what, resp.Status)
	}
	failure := v1.FromWire(wire)
	if failure.Code == v1.CodeBusy {
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 if it is missing
		failure.RetryAfter = time.Duration(max(seconds, 1)) * time.Second
	}
	return failure
}

// explain describes why the agent could not be asked. For a system error it uses only the
// system's text, because the HTTP client's text would repeat the socket.
func (c *Client) explain(what string, err error) error {
	var timeout net.Error
	if errno := syscall.Errno(0); errors.As(err, &errno) {
		err = errno
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return v1.Errorf(v1.CodeUnreachable, "start weir-agent, or give the path of its socket (weir --socket PATH, or WEIR_SOCKET_PATH)",
			"%s: the agent is not running: its socket %s does not exist: %w", what, c.socket, err)
	case errors.Is(err, fs.ErrPermission):
		return v1.Errorf(v1.CodePermission, "run as root, or as a member of the group that the agent's socket-group setting names",
			"%s: this user may not use the agent's socket %s: %w", what, c.socket, err)
	case errors.Is(err, syscall.ECONNREFUSED):
		return v1.Errorf(v1.CodeUnreachable, "start weir-agent; its log says why it ended",
			"%s: the agent is not running: nobody listens on %s: %w", what, c.socket, err)
	case errors.Is(err, context.Canceled):
		return v1.Errorf(v1.CodeTimeout, "try again", "%s: cancelled: %w", what, err)
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return v1.Errorf(v1.CodeTimeout, "weir status shows what the agent waits for", "%s: no answer from the agent on %s in time: %w", what, c.socket, err)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return v1.Errorf(v1.CodeUnreachable, "check whether weir-agent was restarted, and try again",
			"%s: the agent on %s closed the connection before it answered: %w", what, c.socket, err)
	}
	return v1.Errorf(v1.CodeInternal, "look at the agent's log, and check that the socket belongs to the agent", "%s: ask the agent on %s: %w", what, c.socket, err)
}
