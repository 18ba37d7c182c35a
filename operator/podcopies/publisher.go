package podcopies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	mostRequests = 200              // of each sort in one pass
	unusedAfter  = 10 * time.Minute // without a description, the copies are deleted
)

var errPruned = errors.New("the CRD weirendpointslices.weir.net is older than this operator, so agents watch all Pods; apply the present CRDs")

type slice = v1alpha1.WeirEndpointSlice

// sliceWriter is the resource of the slices.
type sliceWriter interface {
	Create(context.Context, slice) (slice, error)
	Update(context.Context, slice) (slice, error)
	Delete(context.Context, slice) error
}

// Publisher is the controller. Only one goroutine may call Sync.
type Publisher struct {
	caches  k8s.Caches
	pods    *k8s.Cache[workload.Pod] // nil: there was no entry yet
	slices  sliceWriter
	readPod func(ctx context.Context, namespace, name string) (*workload.Pod, error)

	isCopying     bool
	lastDescribed time.Time // when a pass has last found a description, or the first pass

	mu sync.Mutex // guards the rest; the caches take it under their locks
	gaps
	own     map[string]*slice // the operator's slices in the cache, by name
	renewAt time.Time
	isDirty bool // the last pass may have left something to write
}

// New returns a Publisher that follows the caches.
func New(client *k8s.Client, caches k8s.Caches) *Publisher {
	p := newPublisher(client.Own().Slices, client.ReadPod, time.Now)
	p.caches = caches
	caches.Slices.OnChange(p.sliceChanged)
	return p
}

func newPublisher(w sliceWriter, readPod func(context.Context, string, string) (*workload.Pod, error), now func() time.Time) *Publisher {
	return &Publisher{slices: w, readPod: readPod, gaps: newGaps(now), own: map[string]*slice{}}
}

func (p *Publisher) podChanged(before, after *workload.Pod) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isDirty = true
	p.replacePod(before, after)
}

func (p *Publisher) sliceChanged(before, after *slice) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isDirty = true

	s := cmp.Or(after, before)
	switch {
	case !s.Spec.OfOperator():
		p.replaceEntries(before, after)
	case after == nil:
		delete(p.own, s.Name)
	default:
		p.own[s.Name] = after
		if s.Renewal() != 0 {
			p.renewAt = p.now().Add(k8s.RenewEvery)
		}
	}
}

// Sync makes one pass. It writes nothing unless both caches follow the server.
func (p *Publisher) Sync(ctx context.Context) error {
	all := p.caches.Slices
	if err := cmp.Or(all.Err(), all.Unwatched()); err != nil || !all.Listed() {
		return err
	}

	if p.pods == nil {
		p.mu.Lock()
		isNeeded := len(p.entriesOn)+len(p.own) > 0
		p.mu.Unlock()
		if !isNeeded {
			return nil
		}
		p.pods = p.caches.Pods()
		p.pods.OnChange(p.podChanged)
	}
	if err := cmp.Or(p.pods.Err(), p.pods.Unwatched()); err != nil || !p.pods.Listed() {
		return err
	}

	// After a conflict, the cache brings the present version.
	return k8s.IgnoreRace(p.publish(ctx))
}

func (p *Publisher) publish(ctx context.Context) error {
	p.mu.Lock()
	now, head := p.now(), p.own[v1alpha1.PublisherSlice]
	if p.lastDescribed.IsZero() { // no gap is older than this term, so none is due yet
		p.renewAt = now.Add(longestPatience)
		p.isCopying = head.Renewal() != 0
	}
	if p.lastDescribed.IsZero() || len(p.describedOn) > 0 {
		p.lastDescribed = now
	}
	p.isCopying = p.allNodesDescribe() || (p.isCopying && now.Sub(p.lastDescribed) < unusedAfter)
	hasPods, mustRenew := len(p.gaps.pods) > 0, !now.Before(p.renewAt)
	p.mu.Unlock()

	switch {
	case head == nil && !hasPods: // the nodes have their pods from directories
		return nil
	case head == nil || head.Spec.Publisher == nil:
		return p.writePublisher(ctx, head, 0)
	case !p.isCopying:
		return p.deleteCopies(ctx, head)
	}

	isComplete, err := p.writeCopies(ctx)
	if err != nil || !isComplete || !mustRenew {
		return err
	}
	return p.writePublisher(ctx, head, head.Renewal()+1)
}

// writePublisher writes the slice with the Publisher. head is that of the cache, or nil. So the write fails
// until the cache has seen the last one.
func (p *Publisher) writePublisher(ctx context.Context, head *slice, renewal int64) error {
	next := *cmp.Or(head, &slice{ObjectMeta: metav1.ObjectMeta{Name: v1alpha1.PublisherSlice}})
	next.Spec.Publisher = &v1alpha1.Publisher{Renewal: renewal}
	written, err := p.write(ctx, next)
	if err == nil && written.Spec.Publisher == nil {
		return errPruned
	}
	return err
}

func (p *Publisher) write(ctx context.Context, s slice) (slice, error) {
	if s.UID == "" {
		return p.slices.Create(ctx, s)
	}
	return p.slices.Update(ctx, s)
}

// deleteCopies deletes their slices instead of emptying them. An agent that still needs the copies then keeps
// them until it watches all Pods.
func (p *Publisher) deleteCopies(ctx context.Context, head *slice) error {
	if head.Renewal() != 0 {
		return p.writePublisher(ctx, head, 0)
	}

	p.mu.Lock()
	unused := p.slicesOfCopies()
	p.mu.Unlock()
	for _, s := range unused[:min(len(unused), mostRequests)] {
		if err := p.slices.Delete(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// slicesOfCopies returns them in the order of their names. p.mu is held.
func (p *Publisher) slicesOfCopies() (out []slice) {
	for _, name := range slices.Sorted(maps.Keys(p.own)) {
		if name != v1alpha1.PublisherSlice {
			out = append(out, *p.own[name])
		}
	}
	return out
}

// writeCopies reports whether the slices have all copies that are due.
func (p *Publisher) writeCopies(ctx context.Context) (isComplete bool, err error) {
	disputed := p.makeCopies()
	for _, key := range disputed[:min(len(disputed), mostRequests)] {
		if err := p.settleDispute(ctx, key); err != nil {
			return false, err
		}
	}

	writes, isComplete := p.plan()
	for _, s := range writes[:min(len(writes), mostRequests)] {
		if _, err := p.write(ctx, s); err != nil {
			return false, err
		}
	}
	return isComplete && len(writes) <= mostRequests, nil
}

// makeCopies gives a copy to each gap that is due or published. It returns the disputed ones instead.
func (p *Publisher) makeCopies() (disputed []string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	published := sync.OnceValue(func() map[string]bool {
		keys := map[string]bool{}
		for _, s := range p.own {
			for i := range s.Spec.Pods {
				keys[s.Spec.Pods[i].Pod] = true
			}
		}
		return keys
	})
	for key, open := range p.open {
		switch {
		case open.copy != nil, !p.isDue(key) && !published()[key]:
		case p.isDisputed(key):
			disputed = append(disputed, key)
		default:
			open.copy, p.isDirty = p.copyOf(key), true
		}
	}
	return disputed
}

// settleDispute gives a gap its copy if the server confirms the cache. Otherwise the cache is behind, and a
// copy would bring former labels back.
func (p *Publisher) settleDispute(ctx context.Context, key string) error {
	namespace, name, _ := strings.Cut(key, "/")
	present, err := p.readPod(ctx, namespace, name)
	if err != nil {
		return fmt.Errorf("read the Pod %s: %w", key, err)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if open := p.open[key]; open != nil && reflect.DeepEqual(present, p.gaps.pods[key]) {
		open.copy, p.isDirty = p.copyOf(key), true
	}
	return nil
}
