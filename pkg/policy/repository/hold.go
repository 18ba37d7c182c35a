package repository

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	placeAgain    = 200 * time.Millisecond // after the kernel has refused an entry
	releaseWithin = time.Second            // after that, prefixes are released in the background
)

// ErrNotPlaced says that the ipcache is still being written.
var ErrNotPlaced = errors.New("the ipcache is still being written")

// Progress waits for the kernel.
type Progress struct {
	// Placed returns when all addresses have the identities of the announced prefixes, or with an
	// error if the kernel refuses an entry.
	Placed func(context.Context) error
	// Enforced returns when all endpoints enforce a revision, or with an error if one cannot.
	// The error is context.Canceled if the agent is stopping.
	Enforced func(ctx context.Context, revision uint64) error
}

// Follow makes HoldPrefixes work. Call it before the first change.
func (r *Repository) Follow(p Progress) { r.progress = p }

// prefixNews is what the ipcache must write after a change of the prefixes.
type prefixNews struct {
	put       map[netip.Prefix]bool // the prefixes that are new, or have a new use
	haveMoved bool                  // a leader has changed, which may concern any rule with prefixes
}

// placement is news on its way into the kernel.
type placement struct {
	prefixNews
	done    chan struct{}
	refusal atomic.Pointer[error] // of the last attempt
}

// HoldPrefixes is Hold for a change that adds no prefix, and cannot fail.
func (r *Repository) HoldPrefixes(ps []*types.Policy) (release func()) {
	release, _ = r.Hold(ps)
	return release
}

// Hold orders a change of policies with its prefixes; ps are the old and the new versions. It
// announces the prefixes of both, and the change must not come into force before AwaitPrefixes
// succeeds. Call release after the change: the old prefixes then go, once all endpoints have the
// change. While the builds of an endpoint keep failing, they stay. If the change is not made, call
// cancel instead.
//
// A policy gives the right verdicts with too many prefixes, but not with too few: if a deny of
// a /24 became a deny of a /25 too early, the /25 would have no identity of its own, and pass.
func (r *Repository) Hold(ps []*types.Policy) (release, cancel func()) {
	ps = slices.DeleteFunc(slices.Clone(ps), func(p *types.Policy) bool { return !p.NeedsPrefixes() })
	if len(ps) == 0 || r.progress.Placed == nil {
		return func() {}, func() {}
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	if r.observer == nil { // the agent is starting
		return func() {}, func() {}
	}
	if news := r.countPrefixes(nil, ps); len(news.put) > 0 || news.haveMoved {
		p := &placement{prefixNews: news, done: make(chan struct{})}
		r.placing = append(r.placing, p)
		go r.place(p)
	}

	cancel = func() {
		r.changing.Lock()
		defer r.changing.Unlock()
		r.countPrefixes(ps, nil)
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
	}, cancel
}

// place ends a placement when the kernel has it. One wait serves all attempts at a change: a new
// one would also cover the later requests to the ipcache, and might never end on a busy node.
func (r *Repository) place(p *placement) {
	for {
		err := r.progress.Placed(context.Background())
		if err == nil {
			break
		}
		p.refusal.Store(&err)
		time.Sleep(placeAgain)
	}

	r.changing.Lock()
	defer r.changing.Unlock()
	r.placing = slices.DeleteFunc(r.placing, func(other *placement) bool { return other == p })
	close(p.done)
}

// AwaitPrefixes returns when the kernel has the prefixes that held policies need. It does not wait
// for those of other policies. It fails if ctx ends first; one that has ended makes it a mere check.
func (r *Repository) AwaitPrefixes(ctx context.Context, ps []*types.Policy) error {
	r.changing.Lock()
	placing := slices.Clone(r.placing)
	r.changing.Unlock()
	if len(placing) == 0 || !slices.ContainsFunc(ps, (*types.Policy).NeedsPrefixes) {
		return nil
	}

	needed := policy.Prefixes(ps, r.Index())
	for _, p := range placing {
		if !p.concerns(needed) {
			continue
		}
		select {
		case <-p.done:
		case <-ctx.Done():
			return *cmp.Or(p.refusal.Load(), &ErrNotPlaced)
		}
	}
	return nil
}

func (n prefixNews) concerns(needed map[netip.Prefix]bool) bool {
	for p := range needed {
		if _, isNew := n.put[p]; isNew {
			return true
		}
	}
	return n.haveMoved
}

// awaitEnforced returns when all endpoints enforce the revision, or with false if the agent stops first.
func (r *Repository) awaitEnforced(revision uint64) bool {
	for {
		err := r.progress.Enforced(context.Background(), revision)
		if errors.Is(err, context.Canceled) {
			return false
		} else if err == nil && (r.nodeFailure == nil || r.nodeFailure() == nil) {
			return true
		}
		time.Sleep(time.Second) // the endpoint tries its build again
	}
}

// releasePrefixes ends a hold when all endpoints enforce the revision.
func (r *Repository) releasePrefixes(ps []*types.Policy, revision uint64) {
	if !r.awaitEnforced(revision) {
		return
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	r.countPrefixes(ps, nil)
}

// countPrefixes counts the prefixes of some policies out and those of others in, and tells the
// observer. r.changing is held.
func (r *Repository) countPrefixes(gone, added []*types.Policy) (told prefixNews) {
	if !slices.ContainsFunc(slices.Concat(gone, added), (*types.Policy).NeedsPrefixes) {
		return told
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
		return told
	}
	hasShared := len(r.leaders) > 0
	r.leaders = r.names.Leaders(r.shareFrom)
	return r.tellPrefixes(touched, apart, hasShared || len(r.leaders) > 0)
}
