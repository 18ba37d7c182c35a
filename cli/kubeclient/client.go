package kubeclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // as kubectl has it
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/klog/v2"

	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// DefaultTimeout limits each attempt of a request, and the start of a stream.
const DefaultTimeout = 30 * time.Second

// ErrNoConfig means that no kubeconfig names a cluster.
var ErrNoConfig = errors.New("no kubeconfig names a cluster; give --kubeconfig FILE, or set KUBECONFIG")

// Options are kubectl's flags. Zero values mean the defaults.
type Options struct {
	Kubeconfig, Context, User, Token, As string
	AsGroups                             []string
	Timeout                              time.Duration

	// Configuration makes Objects keep the variables and arguments of containers, which may hold passwords.
	Configuration bool

	// Dial replaces the connections of this process, for a server in another network namespace.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Client talks to one API server. It is safe for concurrent use.
type Client struct {
	Context   string // its name in the kubeconfig
	Namespace string // of the context

	config  *rest.Config
	rest    *rest.RESTClient
	timeout time.Duration
	accept  string // empty: JSON

	keepsConfiguration bool
}

// silenceKlog keeps client-go from logging the end of each stream as an error.
var silenceKlog = sync.OnceFunc(func() { klog.SetLogger(klog.New(nil)) })

// New reads the kubeconfig as kubectl does. It sends nothing.
func New(o Options) (*Client, error) {
	silenceKlog()
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = o.Kubeconfig
	rules.MigrationRules = nil
	file, err := rules.Load()
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w; check --kubeconfig and KUBECONFIG", err)
	}
	if len(file.Clusters) == 0 {
		return nil, ErrNoConfig
	}

	c := &Client{Context: cmp.Or(o.Context, file.CurrentContext), timeout: cmp.Or(o.Timeout, DefaultTimeout), keepsConfiguration: o.Configuration}
	chosen := file.Contexts[c.Context]
	if chosen == nil {
		return nil, fmt.Errorf("the kubeconfig has no context %q; give --kube-context with a name from: kubectl config get-contexts", c.Context)
	}
	c.Namespace = cmp.Or(chosen.Namespace, "default")

	c.config, err = clientcmd.NewNonInteractiveClientConfig(*file, c.Context, &clientcmd.ConfigOverrides{
		Context:  clientcmdapi.Context{AuthInfo: o.User},
		AuthInfo: clientcmdapi.AuthInfo{Token: o.Token, Impersonate: o.As, ImpersonateGroups: o.AsGroups},
	}, rules).ClientConfig()
	if err == nil {
		err = rest.LoadTLSFiles(c.config) // else each transport would watch the files until the program ends
	}
	if err == nil {
		if o.Dial != nil {
			c.config.Dial = o.Dial
			c.config.Proxy = http.ProxyURL(nil)
		}
		err = c.setUpTransport()
	}
	if err != nil {
		return nil, fmt.Errorf("use the context %q of the kubeconfig: %w; check it with: kubectl config view", c.Context, err)
	}
	return c, nil
}

// InPod uses the service account of the pod in which the program runs. It returns ErrNoConfig if there is none.
func InPod() (*Client, error) {
	silenceKlog()
	config, err := rest.InClusterConfig()
	if err != nil {
		return nil, ErrNoConfig
	}
	c := &Client{Context: "in-cluster", config: config, timeout: DefaultTimeout}
	return c, c.setUpTransport()
}

func (c *Client) get(ctx context.Context, path string, query url.Values, into any) error {
	body, err := c.read(ctx, path, query)
	if err != nil {
		return err
	}

	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("the answer for %s is not that of an API server: %w; check the server of the context %q", path, err, c.Context)
	}
	return nil
}

// Get decodes the object at a path.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	err := c.get(ctx, path, nil, into)
	if IsForbidden(err) { // the server's text names the right
		return err
	}
	return right{}.explain(err)
}

// List calls each with the items of the collection at a path.
func (c *Client) List(ctx context.Context, path string, each func(json.RawMessage)) error {
	return list(ctx, c, path, "", each)
}

// ListMetadata lists a collection without fetching the contents of its items.
func (c *Client) ListMetadata(ctx context.Context, path string) (all []metav1.ObjectMeta, err error) {
	only := *c
	only.accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
	err = list(ctx, &only, path, "", func(o metav1.PartialObjectMetadata) { all = append(all, o.ObjectMeta) })
	return all, err
}

// list calls each with the items of a collection, page by page.
func list[T any](ctx context.Context, c *Client, path, selector string, each func(T)) error {
	return listWhere(ctx, c, path, url.Values{"labelSelector": {selector}}, each)
}

func listWhere[T any](ctx context.Context, c *Client, path string, query url.Values, each func(T)) error {
	query.Set("limit", "500")
	for {
		var page struct {
			Metadata struct{ Continue string }
			Items    []T
		}
		if err := c.get(ctx, path, query, &page); err != nil {
			return err
		}

		for _, item := range page.Items {
			each(item)
		}
		if page.Metadata.Continue == "" {
			return nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// right is a permission of RBAC. An empty namespace means the whole cluster.
type right struct{ verb, resource, namespace string }

// explain adds the next step to the refusal of a request that needs the right.
func (r right) explain(err error) error {
	where := "in the whole cluster"
	if r.namespace != "" {
		where = "in the namespace " + r.namespace
	}

	switch {
	case IsForbidden(err):
		cause := fmt.Errorf("you lack the right to %s %s %s (%w)", r.verb, r.resource, where, err)
		if r.resource == "pods/exec" {
			return diagnosis.WithFix(cause, "that right equals root on the nodes, so an administrator runs this command")
		}
		return diagnosis.WithFix(cause, "ask an administrator to run this command")
	case apierrors.IsUnauthorized(err):
		return diagnosis.WithFix(fmt.Errorf("the API server does not accept your credentials (%w)", err), "log in again")
	}
	return err
}

// IsForbidden reports whether an error is about a missing right. Of a refused stream, client-go keeps only the text.
func IsForbidden(err error) bool {
	return apierrors.IsForbidden(err) || (err != nil && strings.Contains(err.Error(), " is forbidden: "))
}

// Timeout returns the time limit of a request.
func (c *Client) Timeout() time.Duration { return c.timeout }
