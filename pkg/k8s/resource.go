package k8s

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// Resource reads and writes the objects at one path of the server. T embeds metav1.ObjectMeta,
// and needs only the fields that its user reads.
type Resource[T any] struct {
	c    *Client
	path string
	kind string // of an own kind

	workload  *kind  // if it is set, lists and watches use protobuf, and T is the kind's own type
	probePath string // for currentVersion; empty: path
}

// At returns the resource at a path such as /api/v1/nodes.
func At[T any](c *Client, path string) Resource[T] { return Resource[T]{c: c, path: path} }

// Metadata returns a resource of which List reads only the metadata.
func Metadata(c *Client, path string) Resource[metav1.PartialObjectMetadata] {
	only := *c
	only.accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
	return At[metav1.PartialObjectMetadata](&only, path)
}

// Selected returns the part of a resource that a label selector matches.
func (r Resource[T]) Selected(selector string) Resource[T] {
	part := *r.c
	part.selector, r.c = selector, &part
	return r
}

// Own has the resources of Weir's own kinds.
type Own struct {
	Identities Resource[v1alpha1.WeirIdentity]
	Claims     Resource[v1alpha1.WeirClaim]
	Slices     Resource[v1alpha1.WeirEndpointSlice]
	Nodes      Resource[v1alpha1.WeirNode]
	Pools      Resource[v1alpha1.WeirPool]
}

const ownPath = "/apis/" + v1alpha1.Group + "/" + v1alpha1.Version + "/"

// Own returns the resources of Weir's own kinds.
func (c *Client) Own() Own {
	return Own{
		Resource[v1alpha1.WeirIdentity]{c: c, path: ownPath + "weiridentities", kind: "WeirIdentity"},
		Resource[v1alpha1.WeirClaim]{c: c, path: ownPath + "weirclaims", kind: "WeirClaim"},
		Resource[v1alpha1.WeirEndpointSlice]{c: c, path: ownPath + "weirendpointslices", kind: "WeirEndpointSlice"},
		Resource[v1alpha1.WeirNode]{c: c, path: ownPath + "weirnodes", kind: "WeirNode"},
		Resource[v1alpha1.WeirPool]{c: c, path: ownPath + "weirpools", kind: "WeirPool"},
	}
}

// NotFound reports whether the server lacks an object or its kind.
func NotFound(err error) bool { return statusOf(err) == http.StatusNotFound }

// Conflict reports whether another writer has created or changed an object first.
func Conflict(err error) bool { return statusOf(err) == http.StatusConflict }

// IgnoreRace returns nil if a write failed because another writer changed or deleted the object.
func IgnoreRace(err error) error {
	if Conflict(err) || NotFound(err) {
		return nil
	}
	return err
}

// Get reads one object.
func (r Resource[T]) Get(ctx context.Context, name string) (T, error) {
	return r.call(ctx, http.MethodGet, r.path+"/"+name, nil)
}

// find is Get for a client that may only list.
func (r Resource[T]) find(ctx context.Context, name string) (v T, found bool, err error) {
	_, err = r.c.list(ctx, r.path, name, func(object []byte) (err error) {
		found = true
		v, err = decode[T](object)
		return err
	})
	return v, found, err
}

// List reads all objects. The list contains every write that was answered before the call.
func (r Resource[T]) List(ctx context.Context) ([]T, error) {
	all, _, err := r.list(ctx)
	return all, err
}

func (r Resource[T]) list(ctx context.Context) (all []T, version string, err error) {
	if version, err = r.each(ctx, func(v *T) { all = append(all, *v) }); err != nil {
		return nil, "", err
	}
	return all, version, nil
}

// each calls take for all objects of a list, as they arrive. It returns the list's resource version.
func (r Resource[T]) each(ctx context.Context, take func(*T)) (version string, err error) {
	if r.workload != nil {
		version, err = r.eachProtobuf(ctx, take)
	} else {
		version, err = r.c.list(ctx, r.path, "", func(object []byte) error {
			v, err := decode[T](object)
			if err == nil {
				take(&v)
			}
			return err
		})
	}
	if err != nil {
		return "", fmt.Errorf("list %s: %w", r.path, err)
	}
	return version, nil
}

// Create creates an object, and returns it as it was stored. It fills in apiVersion and kind of an own kind.
func (r Resource[T]) Create(ctx context.Context, v T) (T, error) {
	if r.kind != "" {
		any(&v).(schema.ObjectKind).SetGroupVersionKind(schema.GroupVersionKind{Group: v1alpha1.Group, Version: v1alpha1.Version, Kind: r.kind})
	}
	return r.call(ctx, http.MethodPost, r.path, v)
}

// Update replaces an object that was read, unless it has changed since.
func (r Resource[T]) Update(ctx context.Context, v T) (T, error) {
	return r.call(ctx, http.MethodPut, r.pathOf(&v), v)
}

// Patch merges a value into one top-level field of an object that was read, unless the object has
// changed since. The field status goes to its subresource.
func (r Resource[T]) Patch(ctx context.Context, v T, field string, value any) (T, error) {
	path := r.pathOf(&v)
	if field == "status" {
		path += "/status"
	}
	return r.call(ctx, http.MethodPatch, path, fields{"metadata": fields{"resourceVersion": meta(&v).GetResourceVersion()}, field: value})
}

// Delete deletes an object that was read, unless it has changed or was made anew since.
func (r Resource[T]) Delete(ctx context.Context, v T) error {
	same := fields{"uid": meta(&v).GetUID(), "resourceVersion": meta(&v).GetResourceVersion()}
	_, err := At[metav1.PartialObjectMetadata](r.c, r.path).call(ctx, http.MethodDelete, r.pathOf(&v), fields{"preconditions": same})
	return err
}

func (r Resource[T]) pathOf(v *T) string {
	i, m := strings.LastIndexByte(r.path, '/'), meta(v)
	if m.GetNamespace() == "" || strings.Contains(r.path, "/namespaces/") {
		return r.path + "/" + m.GetName()
	}
	return r.path[:i] + "/namespaces/" + m.GetNamespace() + r.path[i:] + "/" + m.GetName()
}

func (r Resource[T]) call(ctx context.Context, method, path string, value any) (v T, err error) {
	var body io.Reader
	if value != nil {
		text, err := json.Marshal(value)
		if err != nil {
			return v, err
		}
		body = bytes.NewReader(text)
	}
	err = r.c.send(ctx, oneTimeout, method, path, nil, body, func(d *json.Decoder) (err error) {
		var object json.RawMessage
		if err = d.Decode(&object); err == nil {
			v, err = decode[T](object)
		}
		return err
	})
	if err != nil {
		return v, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return v, nil
}

func meta[T any](v *T) metav1.Object { return any(v).(metav1.Object) }

// decode drops managedFields, in which any author can put a time that Go cannot parse.
func decode[T any](object []byte) (v T, err error) {
	if err = utiljson.Unmarshal(object, &v); err != nil {
		var all fields
		if utiljson.Unmarshal(object, &all) == nil {
			m, _ := all["metadata"].(fields)
			delete(m, "managedFields")
			object, _ = json.Marshal(all) // it was JSON
			v = *new(T)
			err = utiljson.Unmarshal(object, &v)
		}
	}
	meta(&v).SetManagedFields(nil)
	return v, err
}

// checkSchema fails unless the CRDs of own kinds have the fields that an agent needs. With an
// older one the server would silently drop the fields that it does not know. The result changes
// when a CRD is made anew.
func (c *Client) checkSchema(ctx context.Context, resources ...string) (uids string, err error) {
	for _, resource := range resources {
		name := resource + "." + v1alpha1.Group
		crd, err := At[metav1.PartialObjectMetadata](c, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions").Get(ctx, name)
		switch number, _ := strconv.Atoi(crd.Labels[v1alpha1.SchemaLabel]); {
		case NotFound(err):
			return "", fmt.Errorf("the API server has no CRD %s; start weir-operator with --own-kinds", name)
		case err != nil:
			return "", err
		case number < v1alpha1.OldestSchema:
			return "", fmt.Errorf("the CRD %s has schema %d, and this agent needs schema %d; upgrade weir-operator first", name, number, v1alpha1.OldestSchema)
		}
		uids += string(crd.UID)
	}
	return uids, nil
}
