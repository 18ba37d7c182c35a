package sharing

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/util/wait"
)

// publish writes the endpoints of the rows if they have changed.
func (s *Sharing) publish(ctx context.Context, rows []*endpoint.Row) error {
	want := map[store.Key]store.Endpoint{}
	away, describes := s.away(), s.describes()
	s.mu.Lock()
	for _, r := range rows {
		if e, ok := s.entry(r); ok {
			if describes {
				e.Object = s.objectOf(r, e.Key())
			}
			want[e.Key()] = e
		}
	}
	losses := s.losses
	overdue := s.noteUrgent(rows)
	if s.awaitsClaims(want) && (len(overdue) == 0 || away) {
		s.behind = len(want)
		s.mu.Unlock()
		return nil
	}
	running := maps.Clone(want)
	unnumbered := s.fillNumbers(want, overdue)
	var withdrawn []store.Endpoint
	if describes {
		withdrawn = withoutNumbers(running, want)
	}
	skip := !s.rewrite && reflect.DeepEqual(want, s.written)
	s.rewrite = false
	for _, e := range want { // before the write, which may take effect although it fails
		s.markVisible(e)
	}
	s.mu.Unlock()
	if skip {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all := slices.SortedFunc(maps.Values(want), func(a, b store.Endpoint) int { return a.Addresses[0].Compare(b.Addresses[0]) })
	err := fault.Around(fault.Store, "publish", func() error { return s.cfg.Store.Publish(ctx, append(all, withdrawn...)) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.rewrite = true
		return fmt.Errorf("publish the endpoints: %w", err)
	}
	s.unsavedOwn = true
	clear(s.visible)
	for _, e := range want {
		s.markVisible(e)
	}
	if s.written == nil {
		close(s.published)
	}
	if !s.lostAt.IsZero() {
		wait.Signal(s.compare)
	}
	if s.written, s.behind = want, unnumbered; s.losses == losses {
		s.lostAt, s.tried = time.Time{}, nil
	}
	wait.Signal(s.claimer.wake) // it releases the sets that are no longer published
	return nil
}

// markVisible notes that other nodes may read an entry of this node. s.mu is held.
func (s *Sharing) markVisible(e store.Endpoint) {
	for _, a := range e.Addresses {
		if !slices.Contains(s.visible[a], e.Set) {
			s.visible[a] = append(s.visible[a], e.Set)
		}
	}
}

// AwaitPublished waits a few seconds for the store to have a new endpoint. After that the pod may
// start unknown to other nodes, but not with the labels of the last pod at its address: that is an error.
func (s *Sharing) AwaitPublished(ctx context.Context, row func() *endpoint.Row) error {
	limit := publishWait
	if id := row().Identity; id > identity.MaxNumericIdentity { // it is provisional, so Acquire has waited already
		limit -= numberWait
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		r := row()
		s.mu.Lock()
		e, wanted := s.entry(r)
		stale := s.hasOtherLabels(e)
		written, wrote, failure := s.written[e.Key()], s.wrote, cmp.Or(s.publisher.failure, s.claimer.failure, ctx.Err())
		s.mu.Unlock()
		switch {
		case !wanted || !stale && written.Set == e.Set && written.Pod == e.Pod && written.UID == e.UID:
			return nil
		case ctx.Err() != nil && stale:
			return v1.Errorf(v1.CodeNotReady, "weir status shows the state of the store; the runtime will try again",
				"%s still has other labels for the addresses %v: %v", s.cfg.Store.Status().Name, e.Addresses, failure)
		case ctx.Err() != nil:
			s.cfg.Logger.Warn("A pod starts before the shared store has it", "pod", e.Pod, "error", failure)
			return nil
		}
		select {
		case <-wrote:
		case <-ctx.Done():
		}
	}
}

// entry returns a row as other nodes see it, without its number; false: it is not published.
// It leaves out the addresses of prefixes that this node no longer has. s.mu is held.
func (s *Sharing) entry(r *endpoint.Row) (store.Endpoint, bool) {
	addrs := slices.DeleteFunc(r.Addrs(), func(a netip.Addr) bool { return !s.own(a) && !s.places.allow(s.cfg.Node, a) })
	if !isPod(r) || !publishable(r) || len(addrs) == 0 {
		return store.Endpoint{}, false
	}
	e := store.Endpoint{Node: s.cfg.Node, Addresses: addrs, Set: store.SetName(r.Labels), Pod: r.Pod.String(), UID: r.Pod.UID}
	for name, port := range r.NamedPorts {
		e.Ports = append(e.Ports, store.Port{Name: name.Name, Proto: name.Proto.String(), Port: port})
	}
	slices.SortFunc(e.Ports, func(a, b store.Port) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Proto, b.Proto)) })
	return e, true
}

// awaitsClaims reports whether the first Publish after a start or a loss must still wait. It waits for
// one round of claims, because the numbers in the mirror may be missing or out of date. It waits for
// another only if a pod has since got labels without a number, and might be withdrawn. s.mu is held.
func (s *Sharing) awaitsClaims(want map[store.Key]store.Endpoint) bool {
	if !s.beginning() {
		return false
	}
	for _, e := range want {
		if s.tried[e.Set] == nil && s.numbers.idOf(e.Set) == 0 {
			return true
		}
	}
	return s.tried == nil
}

// numberOf returns the shared number of a set; 0: none. s.mu is held.
func (s *Sharing) numberOf(set string) identity.NumericIdentity {
	return cmp.Or(s.claimed[set], s.numbers.idOf(set))
}

// fillNumbers gives the endpoints their numbers, and updates s.behind. An endpoint whose set has no
// number keeps its former entry until the set is overdue. Otherwise it is left out, so that other
// nodes use its Pod object. The result counts these endpoints. s.mu is held.
func (s *Sharing) fillNumbers(want map[store.Key]store.Endpoint, overdue map[string]bool) (unnumbered int) {
	s.behind = 0
	for k, e := range want {
		former := s.written[k]
		e.Identity = s.numberOf(e.Set)
		if s.beginning() || !reflect.DeepEqual(e, former) {
			s.behind++
		}
		if e.Identity != 0 {
			want[k] = e
			continue
		}
		unnumbered++
		if former.UID == e.UID && former.Pod == e.Pod && former.Identity != 0 && !overdue[e.Set] {
			former.Object = e.Object // it needs no number
			want[k] = former
		} else {
			delete(want, k)
		}
	}
	return unnumbered
}
