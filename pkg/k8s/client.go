package k8s

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/weirnet/weir/pkg/version"
)

// Time limits of requests.
const (
	oneTimeout  = 10 * time.Second // for a single object
	pageTimeout = time.Minute
)

const pageSize = 500

// Access says how to reach the API server.
type Access struct {
	Kubeconfig string // path of a file; its current context is used
	InCluster  bool   // use the service account of the pod instead
	Server     string // URL that replaces the server's address, or several with commas; may be empty
	// Dial opens the connections; nil: the usual dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Config reads the credentials.
func (a Access) Config() (cfg *rest.Config, err error) {
	if a.InCluster {
		if cfg, err = rest.InClusterConfig(); err != nil {
			return nil, fmt.Errorf("in-cluster: %w; outside a pod, give --kubeconfig instead", err)
		}
	} else {
		file, err := (&clientcmd.ClientConfigLoadingRules{ExplicitPath: a.Kubeconfig}).Load()
		if err == nil {
			cfg, err = clientcmd.NewNonInteractiveClientConfig(*file, "", &clientcmd.ConfigOverrides{}, nil).ClientConfig()
		}
		if err != nil {
			return nil, fmt.Errorf("kubeconfig: %w; check it with: kubectl --kubeconfig %s get nodes", err, a.Kubeconfig)
		}
	}
	cfg.Dial = a.Dial
	cfg.Wrap(new(Pauses).Wrap)
	if err := ConfigureFailover(cfg, a.Server); err != nil {
		return nil, err
	}
	return cfg, nil
}

// Client talks to an API server. It is safe for concurrent use.
type Client struct {
	http    *http.Client
	base    *url.URL
	servers string // their URLs, if there are several

	accept, selector string // of the copy that a Resource has

	joined chan struct{} // a Store has seen the sign of a peer

	// The observers may be nil. Set them while no request runs.
	OnRequest func(status int)         // HTTP status; 0: no answer
	OnEvent   func(kind, event string) // of a Mirror's watch, such as ADDED
}

// NewClient reads the credentials, and sends no request.
func NewClient(a Access) (*Client, error) {
	cfg, err := a.Config()
	if err != nil {
		return nil, err
	}
	cfg.UserAgent = "weir-agent/" + version.String()
	c, err := ClientFor(cfg)
	if err == nil && IsServerList(a.Server) {
		c.servers = a.Server
	}
	return c, err
}

// ClientFor makes a client with credentials that have been read.
func ClientFor(cfg *rest.Config) (c *Client, err error) {
	c = &Client{joined: make(chan struct{}, 1)}
	if c.base, _, err = rest.DefaultServerUrlFor(cfg); err != nil {
		return nil, fmt.Errorf("address of the API server: %w; give one such as https://192.0.2.1:6443", err)
	}
	if c.http, err = rest.HTTPClientFor(cfg); err != nil {
		return nil, fmt.Errorf("credentials for the API server: %w; check the certificates and the token", err)
	}
	return c, nil
}

// name says in a message which server is meant.
func (c *Client) name() string { return cmp.Or(c.servers, c.base.Host) }

// statusError is an answer of the server that is not a success.
type statusError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`

	retryAfter time.Duration // as the server asks
}

func (e *statusError) Error() string {
	if e.Message == "" {
		return fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code))
	}
	return fmt.Sprintf("%s (%d)", e.Message, e.Code)
}

// statusOf returns the HTTP status of an error; 0 if the server did not answer.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.Code
	}
	if e, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return int(e.ErrStatus.Code)
	}
	return 0
}

// retryAfter returns the pause that the server has asked for with an error, or 0.
func retryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.retryAfter
	}
	seconds, _ := apierrors.SuggestsClientDelay(err)
	return time.Duration(seconds) * time.Second
}

// observe tells OnRequest of an answer, which is nil if there was none.
func (c *Client) observe(resp *http.Response) {
	switch {
	case c.OnRequest == nil:
	case resp == nil:
		c.OnRequest(0)
	case WasSent(resp):
		c.OnRequest(resp.StatusCode)
	}
}

// refused reports whether the server does not have a kind, or forbids to read it.
func refused(err error) bool {
	return statusOf(err) == http.StatusForbidden || statusOf(err) == http.StatusNotFound
}

// disconnected reports whether an error concerns all kinds.
func disconnected(err error) bool {
	return err != nil && (statusOf(err) == 0 || statusOf(err) == http.StatusUnauthorized)
}

// get sends a request and gives the body of a success to read.
func (c *Client) get(ctx context.Context, limit time.Duration, path string, query url.Values, read func(*json.Decoder) error) error {
	return c.send(ctx, limit, http.MethodGet, path, query, nil, read)
}

// send is get for any method. The body of a PATCH is a merge patch.
func (c *Client) send(ctx context.Context, limit time.Duration, method, path string, query url.Values, body io.Reader, read func(*json.Decoder) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	u := c.base.JoinPath(path)
	if c.selector != "" && query != nil {
		query.Set("labelSelector", c.selector)
	}
	u.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", cmp.Or(c.accept, "application/json"))
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	} else if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	c.observe(resp)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %s", limit)
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // without the long URL
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		e := &statusError{}
		_ = json.NewDecoder(io.LimitReader(resp.Body, 4096)).Decode(e) // the message is optional
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))     // so is this header
		e.Code, e.retryAfter = resp.StatusCode, time.Duration(seconds)*time.Second
		return e
	}
	return read(json.NewDecoder(resp.Body))
}

// list calls take for all objects at a path, or only for the one with a name. It returns the
// resource version of the list, which is a consistent read.
func (c *Client) list(ctx context.Context, path, name string, take func(object []byte) error) (string, error) {
	query, limit := url.Values{"limit": {fmt.Sprint(pageSize)}}, pageTimeout
	if name != "" {
		query, limit = url.Values{"fieldSelector": {"metadata.name=" + name}}, oneTimeout
	}
	for {
		var page metav1.ListMeta
		err := c.get(ctx, limit, path, query, func(d *json.Decoder) error { return decodeEnvelope(d, fields{"metadata": &page}, take) })
		switch {
		case err != nil:
			return "", err
		case page.ResourceVersion == "":
			return "", fmt.Errorf("the answer for %s is not a list", path)
		case page.Continue == "":
			return page.ResourceVersion, nil
		}
		query.Set("continue", page.Continue)
	}
}

// watch calls opened, and then take for each event after a resource version. It returns nil
// if the server ends the watch in the regular way, and errSilent if the watch falls silent.
func (c *Client) watch(ctx context.Context, path, after string, opened func(), take func(event string, object []byte) error) error {
	guard := newSilenceGuard(ctx)
	defer guard.stop()
	query := url.Values{"watch": {"true"}, "allowWatchBookmarks": {"true"}, "resourceVersion": {after}, "timeoutSeconds": {fmt.Sprint(watchSeconds())}}
	err := c.get(guard.ctx, longestWatch, path, query, func(d *json.Decoder) (err error) {
		for opened(); ; {
			var event string
			var object json.RawMessage
			guard.await(func() { err = decodeEnvelope(d, fields{"type": &event, "object": &object}, nil) })
			if err == io.EOF {
				return nil
			} else if err != nil {
				return err
			}
			if event == "ERROR" {
				e := &statusError{Code: http.StatusInternalServerError}
				_ = json.Unmarshal(object, e) // it is an error in any case
				return e
			}
			if err := take(event, object); err != nil {
				return err
			}
		}
	})
	return guard.explain(err)
}
