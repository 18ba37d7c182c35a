package k8s

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"sync"

	"golang.org/x/sync/errgroup"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/store"
)

var errNotListed = errors.New("its identities and endpoints were not read yet")

// Store is a store.Store in Weir's own kinds.
type Store struct {
	client *Client
	node   string

	// What identifies the store behind the server. Only Run uses it.
	crds, version string

	reporting sync.Mutex // keeps the reports in order; taken before mu
	mu        sync.Mutex // guards what follows
	problem   trouble
	damaged   map[string]bool                     // names of objects
	numbers   map[string]identity.NumericIdentity // by the name of the WeirIdentity
	names     map[identity.NumericIdentity]string
	keys      map[string]map[string][]netip.Addr // the addresses of the keys, by node and slice

	own        map[string]v1alpha1.WeirEndpointSlice // by name; one without a UID was deleted
	published  []v1alpha1.Endpoint
	hasWritten bool // the last Publish has ended, and succeeded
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
	status := store.Status{Name: "the API server", Damaged: len(s.damaged)}
	if s.problem.err != nil {
		status.Problem, status.Since = s.problem.err, s.problem.since
	}
	return status
}

// Run implements store.Store.
func (s *Store) Run(ctx context.Context, m store.Mirror) {
	for pause := (backoff{}); ctx.Err() == nil; pause.wait(ctx) {
		if err := s.session(ctx, m); statusOf(err) != http.StatusGone { // an expired resource version is normal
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
	lists, slicesAt, err := own.Slices.list(ctx)
	if err != nil {
		return err
	}
	identities, identitiesAt, err := own.Identities.list(ctx)
	if err != nil {
		return err
	}
	replaced := s.crds != "" && crds != s.crds || older(identitiesAt, s.version)
	s.crds, s.version = crds, identitiesAt
	all, lost := s.replace(identities, lists)
	if replaced || lost {
		m.Lost(replaced)
	}
	m.Replace(all.Identities, all.Endpoints)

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
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return own.Identities.watchAfter(ctx, identitiesAt, func(o v1alpha1.WeirIdentity, deleted bool) {
			report(o.ResourceVersion, func(c *store.Change) bool {
				s.takeIdentity(c, o, deleted)
				return false // the mirror claims a number again if it still uses it
			})
		})
	})
	g.Go(func() error {
		return own.Slices.watchAfter(ctx, slicesAt, func(o v1alpha1.WeirEndpointSlice, deleted bool) {
			report(o.ResourceVersion, func(c *store.Change) bool {
				s.takeSlice(c, o, deleted)
				return o.Spec.Node == s.node && s.slicesDiffer()
			})
		})
	})
	return g.Wait()
}

// replace takes complete lists. It returns their content, and whether this node's slices differ.
func (s *Store) replace(identities []v1alpha1.WeirIdentity, lists []v1alpha1.WeirEndpointSlice) (all store.Change, lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problem, s.damaged, all.Identities = trouble{}, map[string]bool{}, identity.IdentityMap{}
	s.numbers, s.names = map[string]identity.NumericIdentity{}, map[identity.NumericIdentity]string{}
	s.keys, s.own = map[string]map[string][]netip.Addr{}, map[string]v1alpha1.WeirEndpointSlice{}
	for _, o := range oldestFirst(identities) {
		s.takeIdentity(&all, o, false)
	}
	for _, o := range oldestFirst(lists) {
		s.takeSlice(&all, o, false)
	}
	return all, s.slicesDiffer()
}

// usable returns an error unless the store may be written. Call it with the lock.
func (s *Store) usable() error {
	if s.problem.err != nil {
		return fmt.Errorf("the API server cannot be used: %w", s.problem.err)
	}
	return nil
}
