package sharing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/fault"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/store"
	"github.com/weirnet/weir/pkg/wait"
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
func (i Identities) Acquire(ctx context.Context, set labels.LabelArray) (*identity.Identity, error) {
	s, limit := i.s, time.After(2*time.Second) // the endpoint then shows the reason, and asks again with its newest labels
	for {
		s.mu.Lock()
		wrote, failure, rows := s.wrote, s.failure, s.rows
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
			if rows != nil && slices.ContainsFunc(rows(), func(r *endpoint.Row) bool { return r.State.Alive() && exposed(r) && r.Labels.Equal(set) }) {
				defer wait.Signal(s.compare)
				return i.Cache.Acquire(ctx, set)
			}
			status := s.cfg.Store.Status()
			return nil, fmt.Errorf("the labels are new to the cluster, and %s has not given them a number: %w", status.Name, cmp.Or(status.Problem, failure, context.DeadlineExceeded))
		}
	}
}

// EndpointChanged takes note of a change of an endpoint of this node. old may be nil.
func (s *Sharing) EndpointChanged(old, now *endpoint.Row) {
	if old == nil || old.LabelRevision != now.LabelRevision || exposed(old) != exposed(now) || old.State.Alive() != now.State.Alive() || old.Pod != now.Pod {
		wait.Signal(s.write)
	}
}

func exposed(r *endpoint.Row) bool { return r.Built() || r.Restored }

// RunWrites keeps the store up to date with the endpoints of this node until ctx ends. Start it
// when all restored endpoints are among the rows.
func (s *Sharing) RunWrites(ctx context.Context, rows func() []*endpoint.Row) {
	s.mu.Lock()
	s.rows = rows
	s.mu.Unlock()
	for {
		err := s.writeAll(ctx, rows())
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		if err != nil && s.failure == nil {
			s.cfg.Logger.Warn("Cannot write to the shared store; trying again", "error", err)
		}
		s.failure = err
		close(s.wrote)
		s.wrote = make(chan struct{})
		s.mu.Unlock()
		if err != nil {
			time.AfterFunc(retryAfter, func() { wait.Signal(s.write) })
		}
		select {
		case <-ctx.Done():
			return
		case <-s.write:
		}
	}
}

// writeAll claims the sets of the rows, publishes the rows, and releases the other sets.
func (s *Sharing) writeAll(ctx context.Context, rows []*endpoint.Row) error {
	sets, want := map[string]labels.LabelArray{}, map[store.Key]store.Endpoint{}
	for _, r := range rows {
		if r.State.Alive() && ofPod(r.Labels) {
			e := s.entry(r)
			if sets[e.Set] = r.Labels; exposed(r) && len(e.Addresses) > 0 {
				want[e.Key()] = e
			}
		}
	}
	losses := s.plan(want)
	unclaimed := s.claimAll(ctx, sets, losses)
	if unclaimed != nil && s.away() {
		return unclaimed // without a list, Publish would remove the endpoints of these sets
	}
	if err := s.publish(ctx, want, losses); err != nil {
		return err
	}
	return errors.Join(unclaimed, s.releaseOthers(ctx, sets))
}

// away reports whether the mirror does not follow the store.
func (s *Sharing) away() bool {
	select {
	case <-s.listed:
		return s.cfg.Store.Status().Problem != nil
	default:
		return true
	}
}

// entry returns a row as other nodes see it, without its number.
func (s *Sharing) entry(r *endpoint.Row) store.Endpoint {
	e := store.Endpoint{Node: s.cfg.Node, Addresses: r.Addrs(), Set: store.SetName(r.Labels), Pod: r.Pod.String(), UID: r.Pod.UID}
	for name, port := range r.NamedPorts {
		e.Ports = append(e.Ports, store.Port{Name: name.Name, Proto: name.Proto.String(), Port: port})
	}
	slices.SortFunc(e.Ports, func(a, b store.Port) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Proto, b.Proto)) })
	return e
}

// plan counts the endpoints that must be written, and returns the count of losses.
func (s *Sharing) plan(want map[store.Key]store.Endpoint) (losses int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.behind = 0
	for k, e := range want {
		if e.Identity = s.claimed[e.Set]; !reflect.DeepEqual(e, s.written[k]) {
			s.behind++
		}
	}
	return s.losses
}

// claimAll claims the sets that were not claimed yet, or whose number has left the mirror.
// A failed claim stops the others only if the store is away.
func (s *Sharing) claimAll(ctx context.Context, sets map[string]labels.LabelArray, losses int) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelClaims)
	var failed error
	for name, set := range sets {
		known := s.numbers.idOf(name)
		s.mu.Lock()
		done := known != 0 && s.claimed[name] == known
		s.mu.Unlock()
		if done {
			continue
		}
		if own := s.cfg.Identities.NumberOf(set); known == 0 && s.numbers.SetOf(own) == nil {
			known = own
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			var id identity.NumericIdentity
			err := fault.Around(fault.Store, "claim", func() (err error) { id, err = s.cfg.Store.Claim(ctx, set, known); return err })
			if err != nil && s.away() {
				return fmt.Errorf("claim the number of %s: %w", set, err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			switch {
			case errors.Is(err, store.ErrFull):
				failed = fmt.Errorf("%w; exclude labels with many values from identities with the label filter", err)
			case err != nil:
				failed = fmt.Errorf("claim the number of %s: %w", set, err)
			case s.losses == losses: // otherwise the answer may come from the former store
				s.claimed[name] = id
				s.apply(store.Change{Identities: identity.IdentityMap{id: set}})
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return failed
}

// publish writes the endpoints if they have changed. One whose set has no number keeps its
// former entry.
func (s *Sharing) publish(ctx context.Context, want map[store.Key]store.Endpoint, losses int) error {
	s.mu.Lock()
	behind := 0
	for k, e := range want {
		known := s.numbers.idOf(e.Set) // so that a failed claim after a restart withdraws no pod
		if e.Identity = cmp.Or(s.claimed[e.Set], known); e.Identity != 0 {
			want[k] = e
		} else if behind++; s.written[k].UID == e.UID && s.written[k].Pod == e.Pod && s.written[k].Identity != 0 {
			want[k] = s.written[k]
		} else {
			delete(want, k)
		}
	}
	skip := s.losses != losses || !s.rewrite && reflect.DeepEqual(want, s.written) // a loss has asked for another round
	s.rewrite = s.rewrite && skip
	s.mu.Unlock()
	if skip {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all := slices.SortedFunc(maps.Values(want), func(a, b store.Endpoint) int { return a.Addresses[0].Compare(b.Addresses[0]) })
	err := fault.Around(fault.Store, "publish", func() error { return s.cfg.Store.Publish(ctx, all) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.rewrite = true
		return fmt.Errorf("publish the endpoints: %w", err)
	}
	if s.written == nil {
		close(s.published)
	}
	if !s.lostAt.IsZero() {
		wait.Signal(s.compare)
	}
	if s.written, s.behind = want, behind; s.losses == losses {
		s.lostAt = time.Time{}
	}
	return nil
}

// releaseOthers releases the claimed sets that no endpoint has any more.
func (s *Sharing) releaseOthers(ctx context.Context, sets map[string]labels.LabelArray) error {
	s.mu.Lock()
	claimed := maps.Clone(s.claimed)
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
