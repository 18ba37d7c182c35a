package status

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/weirnet/weir/pkg/k8s"
	table "github.com/weirnet/weir/pkg/source/kinds"
)

// resync is the time between two checks of an unchanged object. A check renews an expired Event.
const resync = 10 * time.Minute

// prunedRetries last about three minutes, in which the operator adds the missing field to a CRD of Cilium.
const prunedRetries = 12

type kind struct {
	group, resource string
	versions        []string // the first one that the API server has is used
}

var kinds = func() (all []kind) {
	for _, k := range table.All {
		if k.Stored {
			all = append(all, kind{k.Group, k.Resource, k.Versions})
		}
	}
	return all
}()

// Run reports on all policies until the context ends. It logs failures and tries again. A kind
// whose CRD is installed later is found within a minute.
// The kinds of the API groups in skipped are left out.
func Run(ctx context.Context, client dynamic.Interface, log *slog.Logger, skipped []string) {
	var wg sync.WaitGroup
	for _, k := range kinds {
		if slices.Contains(skipped, k.group) {
			continue
		}
		wg.Go(func() { k.follow(ctx, client, log.With("resource", k.resource)) })
	}
	wg.Wait()
}

// RunEgressGateway is Run for CiliumEgressGatewayPolicy.
func RunEgressGateway(ctx context.Context, client dynamic.Interface, log *slog.Logger) {
	k := table.EgressGateway
	kind{k.Group, k.Resource, k.Versions}.follow(ctx, client, log.With("resource", k.Resource))
}

func (k kind) follow(ctx context.Context, client dynamic.Interface, log *slog.Logger) {
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[string](50*time.Millisecond, time.Minute))
	context.AfterFunc(ctx, queue.ShutDown)
	add := func(o any) { queue.Add(cache.MetaObjectToName(o.(metav1.Object)).String()) }
	informer := cache.NewSharedInformer(k.listWatch(client), &unstructured.Unstructured{}, resync)
	// These calls fail only after the informer has started.
	_ = informer.SetTransform(pack)
	_ = informer.SetWatchErrorHandler(func(_ *cache.Reflector, err error) {
		if !apierrors.IsNotFound(err) && ctx.Err() == nil {
			log.Warn("cannot watch policies", "error", err)
		}
	})
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: add, UpdateFunc: func(before, after any) {
		a, b := before.(*packed), after.(*packed)
		isResync := a.GetResourceVersion() == b.GetResourceVersion()
		if isResync || a.failover != b.failover || a.GetUID() != b.GetUID() || a.GetGeneration() != b.GetGeneration() {
			add(after)
		}
	}})
	go informer.RunWithContext(ctx)
	for {
		key, stopped := queue.Get()
		if stopped || ctx.Err() != nil {
			return
		}
		o, exists, err := informer.GetStore().GetByKey(key)
		policy := &unstructured.Unstructured{}
		if exists {
			err = policy.UnmarshalJSON(o.(*packed).text)
		}
		if exists && err == nil {
			err = cmp.Or(k.deleteExpired(ctx, client, policy, func(d time.Duration) { queue.AddAfter(key, d) }), k.report(ctx, client, policy))
		}
		isPruned := errors.Is(err, errPruned)
		switch {
		case err == nil, apierrors.IsNotFound(err), isPruned && queue.NumRequeues(key) >= prunedRetries:
			queue.Forget(key)
		case apierrors.IsConflict(err), isPruned:
			queue.AddRateLimited(key)
		default:
			log.Warn("cannot report on a policy", "object", key, "error", err)
			queue.AddRateLimited(key)
		}
		queue.Done(key)
	}
}

func (k kind) listWatch(client dynamic.Interface) *cache.ListWatch {
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
			return firstServed(k, func(r schema.GroupVersionResource) (runtime.Object, error) {
				return listPacked(ctx, client.Resource(r))
			})
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return firstServed(k, func(r schema.GroupVersionResource) (watch.Interface, error) {
				return k8s.GuardedWatch(ctx, o, client.Resource(r).Watch)
			})
		},
	}
}

// firstServed tries a call with each version of a kind, until the API server knows one.
func firstServed[T any](k kind, call func(schema.GroupVersionResource) (T, error)) (result T, err error) {
	for _, v := range k.versions {
		if result, err = call(schema.GroupVersionResource{Group: k.group, Version: v, Resource: k.resource}); !apierrors.IsNotFound(err) {
			break
		}
	}
	return result, err
}
