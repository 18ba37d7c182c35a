package kubeclient

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// applyPatch is the content type of a server-side apply.
const applyPatch = "application/apply-patch+yaml"

// Apply creates the object at a path, or sets its fields there, also those that another program has set.
func (c *Client) Apply(ctx context.Context, path string, object any) error {
	content, err := json.Marshal(object)
	if err != nil {
		return err
	}
	_, err = c.request(ctx, http.MethodPatch, path, url.Values{"fieldManager": {"weir"}, "force": {"true"}}, content)
	return err
}

// Post sends an object to a path, and decodes the answer.
func (c *Client) Post(ctx context.Context, path string, object, into any) error {
	content, err := json.Marshal(object)
	if err != nil {
		return err
	}
	answer, err := c.request(ctx, http.MethodPost, path, nil, content)
	if err != nil {
		return err
	}
	return json.Unmarshal(answer, into)
}

// Delete deletes the object at a path, or those of a collection that a label selector matches.
// It succeeds if they are gone already.
func (c *Client) Delete(ctx context.Context, path, selector string) error {
	query := url.Values{}
	if selector != "" {
		query.Set("labelSelector", selector)
	}

	_, err := c.request(ctx, http.MethodDelete, path, query, nil)
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// ListAs returns the items of a collection that a label selector matches. A kind that the cluster lacks has none.
func ListAs[T any](ctx context.Context, c *Client, path, selector string) (items []T, err error) {
	err = list(ctx, c, path, selector, func(item T) { items = append(items, item) })
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return items, err
}

// Serves reports whether the cluster has a resource. A list cannot tell, because RBAC also refuses kinds that do not exist.
func (c *Client) Serves(ctx context.Context, apiVersion, resource string) (bool, error) {
	var found metav1.APIResourceList
	err := c.get(ctx, collectionPath(apiVersion, "", ""), nil, &found)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return slices.ContainsFunc(found.APIResources, func(r metav1.APIResource) bool { return r.Name == resource }), err
}

// Server returns the URL of the API server, and the certificates by which the kubeconfig checks it. These are nil
// unless they and the URL are all that another client needs.
func (c *Client) Server() (address string, authority []byte) {
	address = strings.TrimSuffix(c.url("/", nil).String(), "/")
	switch tls := c.config.TLSClientConfig; {
	case tls.Insecure || tls.ServerName != "" || (c.config.Proxy != nil && c.config.Dial == nil):
	case len(tls.CAData) > 0:
		authority = tls.CAData
	case tls.CAFile != "":
		authority, _ = os.ReadFile(tls.CAFile) // New has read it
	}
	return address, authority
}
