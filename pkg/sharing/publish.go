package sharing

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/fault"
	"github.com/weirnet/weir/pkg/store"
	"github.com/weirnet/weir/pkg/wait"
)

// publish writes the endpoints of the rows if they have changed.
func (s *Sharing) publish(ctx context.Context, rows []*endpoint.Row) error {
	want := map[store.Key]store.Endpoint{}
	for _, r := range rows {
		if isPod(r) && exposed(r) && len(r.Addrs()) > 0 {
			e := s.entry(r)
			want[e.Key()] = e
		}
	}
	s.mu.Lock()
	losses := s.losses
	if s.awaitsClaims(want) {
		s.behind = len(want)
		s.mu.Unlock()
		return nil
	}
	unnumbered := s.fillNumbers(want)
	skip := !s.rewrite && reflect.DeepEqual(want, s.written)
	s.rewrite = false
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
	if s.written, s.behind = want, unnumbered; s.losses == losses {
		s.lostAt, s.tried = time.Time{}, nil
	}
	wait.Signal(s.claimer.wake) // it releases the sets that are no longer published
	return nil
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

// fillNumbers gives the endpoints their numbers, and updates s.behind. An endpoint whose set has no
// number keeps its former entry, or is left out. The result counts these endpoints. s.mu is held.
func (s *Sharing) fillNumbers(want map[store.Key]store.Endpoint) (unnumbered int) {
	s.behind = 0
	for k, e := range want {
		former := s.written[k]
		e.Identity = cmp.Or(s.claimed[e.Set], s.numbers.idOf(e.Set))
		if s.beginning() || !reflect.DeepEqual(e, former) {
			s.behind++
		}
		if e.Identity != 0 {
			want[k] = e
			continue
		}
		unnumbered++
		if former.UID == e.UID && former.Pod == e.Pod && former.Identity != 0 {
			want[k] = former
		} else {
			delete(want, k)
		}
	}
	return unnumbered
}
