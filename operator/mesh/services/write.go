package services

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

const parallelWrites = 16

// watched is a kind of this cluster.
type watched[T any] struct {
	*k8s.Cache[T]
	client          *k8s.Client
	group, resource string // such as /api/v1 and services
}

func watch[T any](ctx context.Context, running *sync.WaitGroup, client *k8s.Client, group, resource string) *watched[T] {
	return &watched[T]{
		Cache:    k8s.At[T](client, group+"/"+resource).Cache(ctx, running),
		client:   client,
		group:    group,
		resource: resource,
	}
}

func (w *watched[T]) all() ([]*T, error) {
	values, err := w.All()
	out := make([]*T, len(values))
	for i := range values {
		out[i] = &values[i]
	}
	return out, err
}

// beside returns the resource in the namespace of an object.
func (w *watched[T]) beside(o *T) k8s.Resource[T] {
	return k8s.At[T](w.client, w.group+"/namespaces/"+metaOf(o).GetNamespace()+"/"+w.resource)
}

func metaOf[T any](o *T) metav1.Object { return any(o).(metav1.Object) }

// writer writes the objects of one purpose side by side, and goes on after a failure.
type writer struct {
	purpose string

	mu       sync.Mutex
	failures []string
}

// err names the same failure in each round, so that the log has it once.
func (w *writer) err() error {
	if len(w.failures) == 0 {
		return nil
	}
	return fmt.Errorf("%s (failed writes: %d)", slices.Min(w.failures), len(w.failures))
}

// each calls write for all objects. A race with another writer is no failure: its write causes the next plan.
func each[T any](w *writer, all []*T, write func(*T) error) {
	var writing errgroup.Group
	writing.SetLimit(parallelWrites)
	for _, o := range all {
		writing.Go(func() error {
			if err := k8s.IgnoreRace(write(o)); err != nil {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.failures = append(w.failures, fmt.Sprintf("write %s: %v", KeyOf(metaOf(o)), err))
			}
			return nil
		})
	}
	_ = writing.Wait() // the failures are in w
}

// reconcile makes the present objects of the writer's purpose the wanted ones. updated returns a copy of a present
// object with the fields of a wanted one. Deletions come last, so a backend that moves between slices stays.
func reconcile[T any](ctx context.Context, w *writer, kind *watched[T], present, wanted []*T, updated func(present T, wanted *T) T) {
	surplus := map[Key]*T{}
	for _, o := range present {
		if metaOf(o).GetLabels()[servicemark.Label] == w.purpose {
			surplus[KeyOf(metaOf(o))] = o
		}
	}

	var missing, changed []*T
	for _, o := range wanted {
		key := KeyOf(metaOf(o))
		old := surplus[key]
		delete(surplus, key)
		if old == nil {
			missing = append(missing, o)
		} else if next := updated(*old, o); !equality.Semantic.DeepEqual(*old, next) {
			changed = append(changed, &next)
		}
	}

	each(w, missing, func(o *T) error {
		_, err := kind.beside(o).Create(ctx, *o)
		return err
	})
	each(w, changed, func(o *T) error {
		_, err := kind.beside(o).Update(ctx, *o)
		return err
	})
	each(w, slices.Collect(maps.Values(surplus)), func(o *T) error { return kind.beside(o).Delete(ctx, *o) })
}

// updatedMeta keeps the labels and annotations of others. An admission webhook would add them again.
func updatedMeta(present, wanted metav1.ObjectMeta) metav1.ObjectMeta {
	present.Labels = merged(present.Labels, wanted.Labels)
	if wanted.Labels[servicemark.PreferredLabel] == "" {
		delete(present.Labels, servicemark.PreferredLabel)
	}
	present.Annotations = merged(present.Annotations, wanted.Annotations)
	for _, key := range []string{servicemark.StandbyAnnotation, servicemark.DoubtsAnnotation, servicemark.WithheldAnnotation} {
		if wanted.Annotations[key] == "" {
			delete(present.Annotations, key)
		}
	}
	present.OwnerReferences = wanted.OwnerReferences
	return present
}

func merged(a, b map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, a)
	maps.Copy(out, b)
	return out
}

func updatedSlice(s discoveryv1.EndpointSlice, wanted *discoveryv1.EndpointSlice) discoveryv1.EndpointSlice {
	s.ObjectMeta = updatedMeta(s.ObjectMeta, wanted.ObjectMeta)
	s.Ports = wanted.Ports
	s.Endpoints = wanted.Endpoints
	return s
}

func updatedService(s corev1.Service, wanted *corev1.Service) corev1.Service {
	s.ObjectMeta = updatedMeta(s.ObjectMeta, wanted.ObjectMeta)
	s.Spec.Ports = wanted.Spec.Ports
	s.Spec.SessionAffinity = wanted.Spec.SessionAffinity
	s.Spec.SessionAffinityConfig = wanted.Spec.SessionAffinityConfig
	s.Spec.InternalTrafficPolicy = wanted.Spec.InternalTrafficPolicy
	s.Spec.TrafficDistribution = wanted.Spec.TrafficDistribution
	return s
}
