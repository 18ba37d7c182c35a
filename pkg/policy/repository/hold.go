package repository

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	placeWithin   = 5 * time.Second // after that, a policy comes into force before its prefixes
	releaseWithin = time.Second     // after that, prefixes are released in the background
)

// Progress waits for the kernel.
type Progress struct {
	// Placed returns when the ipcache has written the prefixes that it was told of.
	Placed func(context.Context) error
	// Enforced returns when all endpoints enforce a revision, or with an error if one cannot.
	Enforced func(ctx context.Context, revision uint64) error
}

// Follow makes HoldPrefixes work. Call it before the first change.
func (r *Repository) Follow(p Progress) { r.progress = p }

// HoldPrefixes orders a change of policies with its prefixes; ps are the old and the new
// versions. It returns when the kernel has the prefixes of both. Call release after the change:
// the old prefixes then go, once no endpoint enforces an old version.
//
// A policy gives the right verdicts with too many prefixes, but not with too few: if a deny of
// a /24 became a deny of a /25 too early, the /25 would have no identity of its own, and pass.
func (r *Repository) HoldPrefixes(ps []*types.Policy) (release func()) {
	ps = slices.DeleteFunc(slices.Clone(ps), func(p *types.Policy) bool { return !needsPrefixes(p) })
	if len(ps) == 0 || r.progress.Placed == nil {
		return func() {}
	}
	r.changing.Lock()
	if r.observer == nil { // the agent is starting
		r.changing.Unlock()
		return func() {}
	}
	r.countPrefixes(nil, ps)
	r.changing.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), placeWithin)
	defer cancel()
	if err := r.progress.Placed(ctx); err != nil {
		r.log.Warn("A policy comes into force before its prefixes are in the kernel", "error", err)
	}
	return func() {
		released := make(chan struct{})
		go func(revision uint64) {
			defer close(released)
			for r.progress.Enforced(context.Background(), revision) != nil {
				time.Sleep(time.Second) // the endpoint tries its build again
			}
			r.changing.Lock()
			defer r.changing.Unlock()
			r.countPrefixes(ps, nil)
		}(r.Revision())
		select {
		case <-released:
		case <-time.After(releaseWithin):
		}
	}
}

// needsPrefixes reports whether a policy names a prefix, or a port that may need those of pods.
func needsPrefixes(p *types.Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
		return slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.CIDR != nil }) ||
			r.Direction == types.Egress && slices.ContainsFunc(r.Ports, func(p types.Port) bool { return p.Name != "" })
	})
}

// countPrefixes counts the prefixes of some policies out and those of others in, and tells the
// observer. r.changing is held.
func (r *Repository) countPrefixes(gone, added []*types.Policy) {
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
	r.tellPrefixes(touched, apart)
}
