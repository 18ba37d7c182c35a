package kubeclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

const scriptTimeout = 3 * time.Minute

var _ API = (*Client)(nil)

// withReason makes a Refusal of an error whose reason the API server has named.
func withReason(err error) error {
	reason := apierrors.ReasonForError(err)
	if reason == "" {
		return err
	}
	return Refusal{Reason: string(reason), Err: fmt.Errorf("the API server refuses (%s): %w", reason, err)}
}

// collectionPath returns the path of a resource in a namespace, or in all if that is empty.
func collectionPath(apiVersion, namespace, resource string) string {
	root := "/apis"
	if apiVersion == "v1" {
		root = "/api"
	}
	if namespace != "" {
		resource = path.Join("namespaces", namespace, resource)
	}
	return path.Join(root, apiVersion, resource)
}

// Select implements API.
func (c *Client) Select(ctx context.Context, q Query) (items []json.RawMessage, err error) {
	err = selectEach(ctx, c, q, func(item json.RawMessage) { items = append(items, item) })
	return items, err
}

// LastWarning implements API.
func (c *Client) LastWarning(ctx context.Context, namespace, name string) (message string, err error) {
	err = selectEach(ctx, c, Warnings(namespace, name), func(event struct{ Message string }) { message = event.Message })
	return message, err
}

func selectEach[T any](ctx context.Context, c *Client, q Query, each func(T)) error {
	return withReason(listWhere(ctx, c, collectionPath("v1", q.Namespace, q.Resource), url.Values{"fieldSelector": {q.Fields}}, each))
}

// CreateNamespace implements API.
func (c *Client) CreateNamespace(ctx context.Context, name string) error {
	return c.Create(ctx, "", fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %q}}", name))
}

// DeleteNamespace implements API.
func (c *Client) DeleteNamespace(ctx context.Context, name string) error {
	if name == "" { // the path would be that of all namespaces
		return errors.New("the namespace to delete has no name")
	}
	_, err := c.request(ctx, http.MethodDelete, "/api/v1/namespaces/"+name, nil, nil)
	return withReason(err)
}

// Evict implements API.
func (c *Client) Evict(ctx context.Context, namespace, pod, uid string) error {
	path, body := Eviction(namespace, pod, uid)
	_, err := c.request(ctx, http.MethodPost, path, nil, []byte(body))
	return withReason(err)
}

// Create implements API.
func (c *Client) Create(ctx context.Context, namespace, documents string) error {
	for _, document := range k8s.Sections([]byte(documents)) {
		if len(document.Text) == 0 {
			continue
		}

		var kind metav1.TypeMeta
		text, err := yaml.YAMLToJSON(document.Text)
		if err == nil {
			err = json.Unmarshal(text, &kind)
		}
		if err != nil {
			return err
		}

		plural, _ := meta.UnsafeGuessKindToResource(kind.GroupVersionKind()) // right for the built-in kinds
		if _, err := c.request(ctx, http.MethodPost, collectionPath(kind.APIVersion, namespace, plural.Resource), nil, text); err != nil {
			return withReason(err)
		}
	}
	return nil
}

// Exec implements API.
func (c *Client) Exec(ctx context.Context, namespace, name string, command ...string) ([]byte, error) {
	pod := Pod{Namespace: namespace, Name: name}
	ctx, cancel := context.WithTimeoutCause(ctx, scriptTimeout, fmt.Errorf("no answer within %s; check the pod's node", scriptTimeout))
	defer cancel()

	var found struct {
		Metadata metav1.ObjectMeta
		Spec     struct{ Containers []struct{ Name string } }
	}
	if err := c.get(ctx, collectionPath("v1", pod.Namespace, "pods/"+pod.Name), nil, &found); err != nil {
		return nil, right{"get", "pods", pod.Namespace}.explain(err)
	}
	container := found.Metadata.Annotations["kubectl.kubernetes.io/default-container"]
	if container == "" && len(found.Spec.Containers) > 0 {
		container = found.Spec.Containers[0].Name
	}

	stdout := &limitedBuffer{limit: maxOutput}
	err := c.execIn(ctx, pod, container, command, nil, stdout)
	return stdout.bytes(), err
}
