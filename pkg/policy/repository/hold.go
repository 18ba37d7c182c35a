package repository

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	placeWithin   = 5 * time.Second // after that, a policy comes into force before its prefixes
	releaseWithin = time.Second     // after that, prefixes are released in the background
)

// ErrShared says that a change must wait. A rule for the leader of some prefixes would apply to them all.
var ErrShared = errors.New("the addresses of long lists do not have their new identities yet")

// Progress waits for the kernel.
type Progress struct {
	// Placed returns when all addresses have the identities of the announced prefixes.
	// Its error wraps ErrShared if prefixes may still share an identity that they should not.
	Placed func(context.Context) error
	// Enforced returns when all endpoints enforce a revision, or with an error if one cannot.
	// The error is context.Canceled if the agent is stopping.
	Enforced func(ctx context.Context, revision uint64) error
}

// Follow makes HoldPrefixes work. Call it before the first change.
func (r *Repository) Follow(p Progress) { r.progress = p }

// HoldPrefixes orders a change of policies with its prefixes; ps are the old and the new
// versions. It returns when the kernel has the prefixes of both. Call release after the change:
// the old prefixes then go, once all endpoints have the change. While the builds of an endpoint
// keep failing, they stay.
//
// A policy gives the right verdicts with too many prefixes, but not with too few: if a deny of
// a /24 became a deny of a /25 too early, the /25 would have no identity of its own, and pass.
func (r *Repository) HoldPrefixes(ps []*types.Policy) (release func()) {
	release, _ = r.Hold(ps) // a removal cannot fail, and all other callers use Hold
	return release
}

// Hold is HoldPrefixes for a caller that can try again. After an error the change must not come into force,
// but the prefixes stay until release is called.
func (r *Repository) Hold(ps []*types.Policy) (release func(), err error) {
	ps = slices.DeleteFunc(slices.Clone(ps), func(p *types.Policy) bool { return !p.NeedsPrefixes() })
	if len(ps) == 0 || r.progress.Placed == nil {
		return func() {}, nil
	}
	r.changing.Lock()
	if r.observer == nil { // the agent is starting
		r.changing.Unlock()
		return func() {}, nil
	}
	mustWait := r.countPrefixes(nil, ps) || r.isLate
	r.changing.Unlock()
	if mustWait {
		err = r.awaitPrefixes()
	}

	return func() {
		done := make(chan struct{})
		go func(revision uint64) {
			defer close(done)
			r.releasePrefixes(ps, revision)
		}(r.Revision())
		select {
		case <-done:
		case <-time.After(releaseWithin):
		}
	}, err
}

// awaitPrefixes fails only with ErrShared. A prefix that is late by itself misleads only its own rule.
func (r *Repository) awaitPrefixes() error {
	ctx, cancel := context.WithTimeout(context.Background(), placeWithin)
	defer cancel()
	err := r.progress.Placed(ctx)

	r.changing.Lock()
	defer r.changing.Unlock()
	r.isLate = errors.Is(err, ErrShared)
	if r.isLate {
		return err
	}
	if err != nil {
		r.log.Warn("A policy comes into force before its prefixes are in the kernel", "error", err)
	}
	return nil
}

// releasePrefixes ends a hold when all endpoints enforce the revision.
func (r *Repository) releasePrefixes(ps []*types.Policy, revision uint64) {
	for {
		err := r.progress.Enforced(context.Background(), revision)
		if errors.Is(err, context.Canceled) {
			return
		} else if err == nil && (r.nodeFailure == nil || r.nodeFailure() == nil) {
			break
		}
		time.Sleep(time.Second) // the endpoint tries its build again
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	r.countPrefixes(ps, nil)
}

// countPrefixes counts the prefixes of some policies out and those of others in, and tells the
// observer. It reports whether a prefix is new, or has a new use or leader. r.changing is held.
func (r *Repository) countPrefixes(gone, added []*types.Policy) bool {
	if !slices.ContainsFunc(slices.Concat(gone, added), (*types.Policy).NeedsPrefixes) {
		return false
	}

	var touched []netip.Prefix
	apart := false
	count := func(ps []*types.Policy, by int) {
		for _, p := range ps {
			t, a := r.names.Count(p, by)
			touched, apart = append(touched, t...), apart || a
		}
	}
	count(gone, -1)
	count(added, 1)
	if !r.names.TakeListChange() {
		return r.tellPrefixes(touched, apart, false)
	}

	r.lists.Store(new(r.names.Lists()))
	if r.observer == nil {
		return false
	}
	hasShared := len(r.leaders) > 0
	r.leaders = r.names.Leaders(r.shareFrom)
	return r.tellPrefixes(touched, apart, hasShared || len(r.leaders) > 0)
}
