package sharing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/util/wait"
)

// parallelClaims is how many claims are on their way at a time.
const parallelClaims = 8

// Identities is the cache as the endpoints of this node use it.
type Identities struct {
	*cache.Cache
	s *Sharing
}

// Identities returns the cache for the endpoints.
func (s *Sharing) Identities() Identities { return Identities{s.cfg.Identities, s} }

// Acquire waits for the shared number of a set that is new to the cluster and to this node. An
// endpoint must have the set, so that RunWrites claims it. If that endpoint already carries
// traffic, the set gets a provisional number after the wait, so that the former labels end.
//
// A new endpoint gets one too, because the store may be slow, or need that very pod: an
// admission webhook. But the store must have been read once, or AwaitPublished could not know
// whether it has other labels for the pod's address.
func (i Identities) Acquire(ctx context.Context, set labels.LabelArray) (*identity.Identity, error) {
	s, limit := i.s, time.After(numberWait) // the endpoint then shows the reason, and asks again with its newest labels
	for {
		s.mu.Lock()
		wrote, failure, rows := s.wrote, s.claimer.failure, s.rows
		s.mu.Unlock()
		if !ofPod(set) || i.NumberOf(set) != 0 || s.numbers.NumberOf(set) != 0 {
			defer wait.Signal(s.compare)
			return i.Cache.Acquire(ctx, set)
		}
		select {
		case <-wrote:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-limit:
			status := s.cfg.Store.Status()
			if rows != nil && slices.ContainsFunc(rows(), func(r *endpoint.Row) bool {
				return r.State.Alive() && (exposed(r) || s.wasListed()) && r.Labels.Equal(set)
			}) {
				defer wait.Signal(s.compare)
				return i.Cache.Acquire(ctx, set)
			}
			return nil, fmt.Errorf("the labels are new to the cluster, and %s has not given them a number: %w", status.Name, cmp.Or(status.Problem, failure, context.DeadlineExceeded))
		}
	}
}

// EndpointChanged takes note of a change of an endpoint of this node. old may be nil.
func (s *Sharing) EndpointChanged(old, now *endpoint.Row) {
	if old == nil || old.LabelRevision != now.LabelRevision || publishable(old) != publishable(now) || old.State.Alive() != now.State.Alive() || old.Pod != now.Pod {
		s.wakeWriters()
	} else if !old.InfoLabels.Equal(now.InfoLabels) { // a description has them
		wait.Signal(s.publisher.wake)
	}
}

func isPod(r *endpoint.Row) bool { return r.State.Alive() && ofPod(r.Labels) }

func exposed(r *endpoint.Row) bool { return r.Built() || r.Restored }

// publishable holds during the first build too, so that a CNI ADD waits for the store and the kernel at once.
func publishable(r *endpoint.Row) bool { return exposed(r) || r.Identity != 0 }

// writer is a goroutine that writes to the store. There are two, so that a pod whose set has a
// number is published without waiting for a claim or a release.
type writer struct {
	wake    chan struct{}
	failure error // of its last round; Sharing.mu guards it
}

func (s *Sharing) wakeWriters() {
	wait.Signal(s.claimer.wake)
	wait.Signal(s.publisher.wake)
}

// RunWrites keeps the store up to date with the endpoints of this node until ctx ends. Start it
// when all restored endpoints are among the rows.
func (s *Sharing) RunWrites(ctx context.Context, rows func() []*endpoint.Row) {
	s.mu.Lock()
	s.rows = rows
	s.mu.Unlock()
	var claiming sync.WaitGroup
	defer claiming.Wait()
	claiming.Go(func() { s.repeat(ctx, &s.claimer, func() error { return s.claimAndRelease(ctx, rows()) }) })
	s.repeat(ctx, &s.publisher, func() error { return s.publish(ctx, rows()) })
}

// repeat runs a round at once, when the writer is woken, and some time after a failure.
func (s *Sharing) repeat(ctx context.Context, w *writer, round func() error) {
	for {
		err := round()
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		if err != nil && w.failure == nil {
			s.cfg.Logger.Warn("Cannot write to the shared store; trying again", "error", err)
		}
		w.failure = err
		close(s.wrote)
		s.wrote = make(chan struct{})
		s.mu.Unlock()
		var retry <-chan time.Time
		if err != nil {
			retry = time.After(retryAfter)
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-retry:
		}
	}
}

// claimAndRelease claims the sets of the rows, and releases the other sets.
func (s *Sharing) claimAndRelease(ctx context.Context, rows []*endpoint.Row) error {
	s.mu.Lock()
	losses := s.losses
	s.mu.Unlock()
	sets, unclaimed := s.claimAll(ctx, rows, losses)
	if unclaimed != nil && s.away() {
		return unclaimed // without a list, Publish would remove the endpoints of these sets
	}
	s.mu.Lock()
	if s.losses == losses && s.beginning() {
		s.tried = sets
		wait.Signal(s.publisher.wake)
	}
	s.mu.Unlock()
	return errors.Join(unclaimed, s.releaseOthers(ctx, sets))
}

// beginning reports whether no Publish has succeeded since the start or the last loss. s.mu is held.
func (s *Sharing) beginning() bool { return s.written == nil || !s.lostAt.IsZero() }

// away reports whether the mirror does not follow the store.
func (s *Sharing) away() bool { return !s.wasListed() || s.cfg.Store.Status().Problem != nil }

func (s *Sharing) wasListed() bool {
	select {
	case <-s.listed:
		return true
	default:
		return false
	}
}

// claimAll claims the sets of the rows that were not claimed yet, or whose number has left the mirror.
// Those of running pods come first. A failed claim stops the others only if the store is away.
// It returns all sets of the round, by name.
func (s *Sharing) claimAll(ctx context.Context, rows []*endpoint.Row, losses int) (sets map[string]labels.LabelArray, err error) {
	var running, starting []labels.LabelArray
	for _, r := range rows {
		if isPod(r) && exposed(r) {
			running = append(running, r.Labels)
		} else if isPod(r) {
			starting = append(starting, r.Labels)
		}
	}
	queue := &claimQueue{s: s, sets: append(running, starting...), taken: map[string]labels.LabelArray{}}

	g, ctx := errgroup.WithContext(ctx)
	var failures [parallelClaims]error
	for i := range failures {
		g.Go(func() error {
			for set := queue.next(); set != nil && ctx.Err() == nil; set = queue.next() {
				err := s.claim(ctx, set, losses)
				if err != nil && s.away() {
					return err
				}
				failures[i] = cmp.Or(err, failures[i])
			}
			return nil
		})
	}
	err = g.Wait()
	for _, set := range queue.sets { // after a failure; they are still in use
		queue.taken[store.SetName(set)] = set
	}
	return queue.taken, cmp.Or(err, cmp.Or(failures[:]...))
}

// claimQueue hands out the sets of one round of claims, each of them once.
type claimQueue struct {
	s     *Sharing // its lock guards the rest
	sets  []labels.LabelArray
	taken map[string]labels.LabelArray // by name
}

// next returns the next set, or nil. A round can take minutes, so the new labels of a pod that
// the store has with other ones go first, also if they came after the round began.
func (q *claimQueue) next() labels.LabelArray {
	q.s.mu.Lock()
	defer q.s.mu.Unlock()
	for name, u := range q.s.urgent {
		if q.taken[name] == nil {
			q.taken[name] = u.set
			return u.set
		}
	}

	for len(q.sets) > 0 {
		set, name := q.sets[0], store.SetName(q.sets[0])
		q.sets = q.sets[1:]
		if q.taken[name] == nil {
			q.taken[name] = set
			return set
		}
	}
	return nil
}

// claim claims a set, unless this node has claimed the number that the mirror has for it.
func (s *Sharing) claim(ctx context.Context, set labels.LabelArray, losses int) error {
	name := store.SetName(set)
	known := s.numbers.idOf(name)
	s.mu.Lock()
	done := known != 0 && s.claimed[name] == known
	s.mu.Unlock()
	if done {
		return nil
	}
	if own := s.cfg.Identities.NumberOf(set); known == 0 && s.numbers.SetOf(own) == nil {
		known = own
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var id identity.NumericIdentity
	err := fault.Around(fault.Store, "claim", func() (err error) { id, err = s.cfg.Store.Claim(ctx, set, known); return err })
	if errors.Is(err, store.ErrFull) {
		return fmt.Errorf("%w; exclude labels with many values from identities with the label filter", err)
	} else if err != nil {
		return fmt.Errorf("claim the number of %s: %w", set, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.losses == losses { // otherwise the answer may come from the former store
		s.claimed[name] = id
		s.apply(store.Change{Identities: identity.IdentityMap{id: set}})
	}
	return nil
}

// releaseOthers releases the claimed sets that are neither among sets nor in an entry that the store may have.
func (s *Sharing) releaseOthers(ctx context.Context, sets map[string]labels.LabelArray) error {
	s.mu.Lock()
	claimed := maps.Clone(s.claimed)
	for _, names := range s.visible {
		for _, name := range names {
			delete(claimed, name)
		}
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for name, id := range claimed {
		if sets[name] != nil {
			continue
		}
		s.mu.Lock()
		delete(s.claimed, name) // first: after an error the release may have happened
		s.mu.Unlock()
		if err := fault.Around(fault.Store, "release", func() error { return s.cfg.Store.Release(ctx, id) }); err != nil {
			return fmt.Errorf("release identity %s: %w", id, err)
		}
	}
	return nil
}
