package kubeclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/version"
)

// patience is the time that a request may take besides its time limit: for a login, and for the pauses that a busy server asks for.
const patience = 5 * time.Minute

func (c *Client) setUpTransport() (err error) {
	c.config.UserAgent = "weir/" + version.String()

	config := rest.CopyConfig(c.config) // the streams have no time limit
	config.NegotiatedSerializer = scheme.Codecs.WithoutConversion()
	config.QPS = -1 // the server sets the pace
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return limitedAttempts{&http.Client{
			Transport:     next,
			Timeout:       c.timeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}}
	})

	c.rest, err = rest.UnversionedRESTClientFor(config)
	return err
}

// limitedAttempts gives each attempt the time limit of its client. It lies below the kubeconfig's plugin, because
// rest.Config.Timeout would also count the time in which the user logs in.
type limitedAttempts struct{ client *http.Client }

func (l limitedAttempts) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := l.client.Do(request)
	if failure, ok := errors.AsType[*url.Error](err); ok { // the outer client adds the URL
		return nil, failure.Err
	}
	return response, err
}

func (c *Client) newRequest(method, path string, query url.Values) *rest.Request {
	request := c.rest.Verb(method).AbsPath(path)
	for name, values := range query {
		for _, value := range values {
			request.Param(name, value)
		}
	}
	return request
}

func (c *Client) url(path string, query url.Values) *url.URL {
	return c.newRequest(http.MethodGet, path, query).URL()
}

func (c *Client) read(ctx context.Context, path string, query url.Values) ([]byte, error) {
	return c.request(ctx, http.MethodGet, path, query, nil)
}

// request sends JSON, or nothing, and returns the answer. A refusal is an *apierrors.StatusError.
func (c *Client) request(ctx context.Context, method, path string, query url.Values, content []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+patience)
	defer cancel()

	request := c.newRequest(method, path, query).Body(content)
	request.SetHeader("Accept", cmp.Or(c.accept, "application/json, */*"))
	request.SetHeader("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.SetHeader("Content-Type", applyPatch)
	}

	result := request.Do(ctx)
	if err := result.Error(); err != nil {
		return nil, c.withAdviceIfSilent(err)
	}
	return result.Raw()
}

// withAdviceIfSilent leaves the refusals of the server as they are.
func (c *Client) withAdviceIfSilent(err error) error {
	if _, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return err
	}
	return fmt.Errorf("the API server of the context %q does not answer: %w; check that this works: kubectl version", c.Context, err)
}
