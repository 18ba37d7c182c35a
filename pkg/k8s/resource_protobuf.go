package k8s

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	table "github.com/weirnet/weir/pkg/source/kinds"
)

// Nodes returns the Nodes of the cluster, for List and Reduced.
func (c *Client) Nodes() Resource[corev1.Node] { return asProtobuf[corev1.Node](c, table.Node) }

// asProtobuf returns a kind of workloads. Its objects are large, and protobuf costs both sides much less than JSON.
func asProtobuf[T any](c *Client, name string) Resource[T] {
	k := kindOf(table.Named(name))
	return Resource[T]{c: c, path: k.path(k.versions[0]), workload: &k}
}

func (r Resource[T]) protobufRequest(client *rest.RESTClient, o metav1.ListOptions) *rest.Request {
	o.LabelSelector = r.c.selector
	return client.Get().
		Resource(r.workload.resource).
		VersionedParams(&o, parameterCodec).
		MaxRetries(0).
		WarningHandlerWithContext(rest.NoWarnings{})
}

func (r Resource[T]) eachProtobuf(ctx context.Context, take func(*T)) (version string, err error) {
	client, err := r.c.protobuf(*r.workload)
	if err != nil {
		return "", err
	}

	for o := (metav1.ListOptions{Limit: pageSize}); ; {
		limited, cancel := context.WithTimeout(ctx, pageTimeout)
		page, err := r.protobufRequest(client, o).Do(limited).Get()
		cancel()
		if err != nil {
			return "", err
		}

		list, err := apimeta.ListAccessor(page)
		if err == nil {
			err = apimeta.EachListItem(page, func(object runtime.Object) error { return takeAs(object, take) })
		}
		if err != nil || list.GetResourceVersion() == "" {
			return "", errors.Join(errors.New("the answer is not a list"), err)
		}

		o.Continue = list.GetContinue()
		if o.Continue == "" {
			return list.GetResourceVersion(), nil
		}
	}
}

func (r Resource[T]) watchProtobuf(ctx context.Context, after string, opened func(), take func(event string, v *T)) error {
	client, err := r.c.protobuf(*r.workload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, longestWatch)
	defer cancel()

	begun := time.Now()
	options := metav1.ListOptions{Watch: true, AllowWatchBookmarks: true, ResourceVersion: after}
	events, err := GuardedWatch(ctx, options, func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
		return r.protobufRequest(client, o).Watch(ctx)
	})
	if err != nil {
		return err
	}
	defer events.Stop()

	opened()
	for e := range events.ResultChan() {
		if e.Type == watch.Error {
			return apierrors.FromObject(e.Object)
		}
		if err := takeAs(e.Object, func(v *T) { take(string(e.Type), v) }); err != nil {
			return err
		}
	}

	if time.Since(begun) < watchFor { // client-go does not tell a lost connection from the regular end
		return io.ErrUnexpectedEOF
	}
	return nil
}

func takeAs[T any](object any, take func(*T)) error {
	v, ok := object.(*T)
	if !ok {
		return fmt.Errorf("%w: it has the type %T", errUndecodable, object)
	}
	take(v)
	return nil
}
