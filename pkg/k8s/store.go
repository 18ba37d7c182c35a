package k8s

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

var errNotListed = errors.New("its identities and endpoints were not read yet")

// doubtFor is the time in which a node can correct its slices after a snapshot was restored. It
// ends before the mirror removes the entries that it was not told of.
const doubtFor = store.Grace - 5*time.Second

// Store is a store.Store in Weir's own kinds.
type Store struct {
	client *Client
	node   string
	pods   *podScope // see FeedPods; may be nil

	// What identifies the store behind the server. Only Run uses it.
	crds, version string

	listing atomic.Bool // see store.Status

	reporting sync.Mutex // keeps the reports in order; taken before mu
	mu        sync.Mutex // guards what follows
	problem   trouble
	damaged   map[string]bool                     // names of objects
	numbers   map[string]identity.NumericIdentity // by the name of the WeirIdentity
	names     map[identity.NumericIdentity]string
	keys      map[string]map[string][]netip.Addr    // the addresses of the keys, by node and slice
	versions  map[string]string                     // of the slices, by name
	doubted   map[string]v1alpha1.WeirEndpointSlice // older than the known ones, and not reported yet

	own        map[string]v1alpha1.WeirEndpointSlice // by name; one without a UID was deleted
	published  []v1alpha1.Endpoint
	hasWritten bool // the last Publish has ended, and succeeded

	takesObjects bool            // see store.Status; only a list without the Publisher ends it
	withdrawn    map[string]bool // UIDs of the pods that run, but that the last Publish has removed
	hasLeft      bool            // the node uses another store now
}

// NewStore returns the store of a node. It sends no request.
func NewStore(c *Client, node string) *Store {
	s := &Store{client: c, node: node}
	s.problem.set(errNotListed)
	return s
}

// Status implements store.Store.
func (s *Store) Status() store.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := store.Status{Name: "the API server", Damaged: len(s.damaged), Listing: s.listing.Load(), TakesObjects: s.takesObjects}
	if s.problem.err != nil {
		status.Problem, status.Since = s.problem.err, s.problem.since
	}
	return status
}

// Run implements store.Store.
func (s *Store) Run(ctx context.Context, m store.Mirror) {
	s.mu.Lock()
	_, s.hasLeft = m.(store.Unread)
	s.mu.Unlock()

	var err error
	for pause := (backoff{}); ctx.Err() == nil; pause.waitAfter(ctx, err) {
		if err = s.session(ctx, m); statusOf(err) != http.StatusGone { // an expired resource version is normal
			s.mu.Lock()
			s.problem.set(err)
			s.mu.Unlock()
			utilnet.CloseIdleConnectionsFor(s.client.http.Transport) // they may be dead
		}
	}
}

// session lists identities and slices, and watches them until something fails.
func (s *Store) session(ctx context.Context, m store.Mirror) error {
	own := s.client.Own()
	crds, err := s.client.checkSchema(ctx, "weiridentities", "weirclaims", "weirendpointslices")
	if err != nil {
		return err
	}
	s.listing.Store(true)
	defer s.listing.Store(false)
	lists, slicesAt, err := s.listSlices(ctx)
	if err != nil {
		return err
	}
	identities, identitiesAt, err := own.Identities.list(ctx)
	if err != nil {
		return err
	}
	replaced := s.crds != "" && crds != s.crds || older(identitiesAt, s.version) || s.wentBack(lists)
	s.crds, s.version = crds, identitiesAt
	all, lost := s.replace(identities, lists)
	if replaced || lost {
		m.Lost(replaced)
	}
	doubtTo := time.Now().Add(doubtFor) // the mirror's grace begins with Replace, which may take seconds
	m.Replace(all.Identities, all.Endpoints)
	s.pods.takeList(lists, s.doubted) // only this session changes them
	s.listing.Store(false)

	report := func(version string, take func(*store.Change) (lost bool)) {
		s.reporting.Lock()
		defer s.reporting.Unlock()
		if older(s.version, version) {
			s.version = version
		}
		c := store.Change{Identities: identity.IdentityMap{}}
		s.mu.Lock()
		lost := take(&c)
		s.mu.Unlock()
		if m.Apply(c); lost {
			m.Lost(false)
		}
	}
	var broken [2]error // of the two watches
	interrupted := func(i int) func(error) {
		return func(err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if broken[i] = err; cmp.Or(broken[:]...) == nil {
				s.problem = trouble{}
			} else {
				s.problem.set(cmp.Or(broken[:]...))
			}
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if wait.Sleep(ctx, time.Until(doubtTo)) {
			report(slicesAt, s.takeDoubted)
		}
		return nil
	})
	g.Go(func() error {
		return own.Identities.watchAfter(ctx, identitiesAt, interrupted(0), func(o v1alpha1.WeirIdentity, deleted bool) {
			report(o.ResourceVersion, func(c *store.Change) bool {
				s.takeIdentity(c, o, deleted)
				return false // the mirror claims a number again if it still uses it
			})
		})
	})
	g.Go(func() error {
		return own.Slices.watchAfter(ctx, slicesAt, interrupted(1), func(o v1alpha1.WeirEndpointSlice, deleted bool) {
			report(o.ResourceVersion, func(c *store.Change) bool {
				s.takeSlice(c, o, deleted)
				return o.Spec.Node == s.node && s.slicesDiffer()
			})
			s.pods.takeEvent(&o, deleted)
		})
	})
	return g.Wait()
}

// listSlices takes the list with which the mirror has just started, if there is one.
func (s *Store) listSlices(ctx context.Context) ([]v1alpha1.WeirEndpointSlice, string, error) {
	if first := s.pods.takeFirstList(); first != nil {
		return first.all, first.version, nil
	}
	return s.client.Own().Slices.list(ctx)
}

// wentBack reports whether a known slice is missing in a list, or is older there. The version of
// the list itself says little: a restored server soon passes its former one, or was moved past it.
// A slice is also missing if its node was collected meanwhile; its entries then stay a little longer.
func (s *Store) wentBack(lists []v1alpha1.WeirEndpointSlice) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := 0
	for _, o := range lists {
		if known, ok := s.versions[o.Name]; ok && !older(o.ResourceVersion, known) {
			current++
		}
	}
	return current < len(s.versions)
}

// replace takes complete lists. It returns their content, and whether this node's slices differ.
func (s *Store) replace(identities []v1alpha1.WeirIdentity, lists []v1alpha1.WeirEndpointSlice) (all store.Change, lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problem, s.damaged, all.Identities = trouble{}, map[string]bool{}, identity.IdentityMap{}
	s.numbers, s.names = map[string]identity.NumericIdentity{}, map[identity.NumericIdentity]string{}
	s.keys, s.own = map[string]map[string][]netip.Addr{}, map[string]v1alpha1.WeirEndpointSlice{}
	s.takesObjects = slices.ContainsFunc(lists, func(o v1alpha1.WeirEndpointSlice) bool { return o.HasPublisher() })
	known := s.versions
	s.versions, s.doubted = map[string]string{}, map[string]v1alpha1.WeirEndpointSlice{}
	for _, o := range oldestFirst(identities) {
		s.takeIdentity(&all, o, false)
	}
	for _, o := range oldestFirst(lists) {
		if o.Spec.Node != s.node && older(o.ResourceVersion, known[o.Name]) { // its addresses may have other labels by now
			s.versions[o.Name], s.doubted[o.Name] = known[o.Name], o
		} else {
			s.takeSlice(&all, o, false)
		}
	}
	return all, s.slicesDiffer()
}

// takeDoubted adds the slices that their nodes have left as they are. Call it with the lock.
func (s *Store) takeDoubted(c *store.Change) (lost bool) {
	for _, o := range oldestFirst(slices.Collect(maps.Values(s.doubted))) {
		s.takeSlice(c, o, false)
		s.pods.takeEvent(&o, false)
	}
	return false
}

// usable returns an error unless the store may be written. Call it with the lock.
func (s *Store) usable() error {
	if s.problem.err != nil {
		return fmt.Errorf("the API server cannot be used: %w", s.problem.err)
	}
	return nil
}
