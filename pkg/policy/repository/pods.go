package repository

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
)

// placeApartWithin limits the wait for the prefix identities of pods. An endpoint whose builds
// keep failing never gets its own, and must not hold up the labels of all other pods.
const placeApartWithin = 30 * time.Second

// apartPods has the addresses of pods that have a prefix identity of their own, because pods with
// one identity give a port name different numbers. Repository.changing guards it.
type apartPods struct {
	needed   map[netip.Prefix]bool // by the present index
	held     map[netip.Prefix]int  // for an index that is to come, or that an endpoint may still enforce
	restored []netip.Prefix        // held for the policy maps of the last agent
}

func (a *apartPods) hold(prefixes []netip.Prefix, by int) {
	if a.held == nil {
		a.held = map[netip.Prefix]int{}
	}
	for _, p := range prefixes {
		a.held[p] += by
		if a.held[p] == 0 {
			delete(a.held, p)
		}
	}
}

// with notes the needed addresses, and returns them together with the held ones.
func (a *apartPods) with(needed map[netip.Prefix]bool) map[netip.Prefix]bool {
	a.needed = needed
	all := maps.Clone(needed)
	for p := range a.held {
		all[p] = true
	}
	return all
}

// HasPortNames reports whether an egress rule has a port name.
func (r *Repository) HasPortNames() bool {
	r.changing.Lock()
	defer r.changing.Unlock()
	return r.names.HasPorts()
}

// ExpectPods puts the named ports of pods into the policy maps of all endpoints. Call it before
// their addresses get their identities, with the present identity of each address as Also.
// Afterwards UpdatePods or SettlePod removes that second identity. It fails only when ctx ends.
//
// If the pods make a port name ambiguous, the addresses with that port get their prefix
// identities first. Otherwise a rule's line for their common identity would go, while
// their packets did not match the lines for their addresses yet.
func (r *Repository) ExpectPods(ctx context.Context, pods map[netip.Addr]policy.Pod) error {
	r.changing.Lock()
	var held []netip.Prefix
	for ctx.Err() == nil {
		missing := r.missingApart(pods, held)
		if len(missing) == 0 {
			r.change(policy.Events{Pods: r.moving(pods)})
			break
		}

		held = append(held, missing...)
		r.holdApart(missing, 1)
		r.changing.Unlock()
		r.awaitApart(ctx)
		r.changing.Lock()
	}
	r.holdApart(held, -1)
	mustWait := r.names.HasPorts() && r.progress.Enforced != nil
	r.changing.Unlock()

	if mustWait {
		_ = r.progress.Enforced(ctx, r.Revision()) // an endpoint whose build fails reports that itself
	}
	return ctx.Err()
}

// missingApart returns the addresses that would need a prefix identity with these pods, except
// those that need one already or are among held. r.changing is held.
func (r *Repository) missingApart(pods map[netip.Addr]policy.Pod, held []netip.Prefix) []netip.Prefix {
	if !r.names.HasPorts() || r.observer == nil || r.progress.Placed == nil {
		return nil
	}
	next, changes := r.Index().Apply(policy.Events{Pods: r.moving(pods)})
	if !changes.Prefixes {
		return nil
	}

	missing := r.names.Apart(next)
	maps.DeleteFunc(missing, func(p netip.Prefix, _ bool) bool { return r.apartPods.needed[p] })
	for _, p := range held {
		delete(missing, p)
	}
	return slices.Collect(maps.Keys(missing))
}

func (r *Repository) awaitApart(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, placeApartWithin)
	defer cancel()
	if err := r.progress.Placed(limited); err != nil && ctx.Err() == nil {
		r.log.Warn("Named ports change before their pods have prefix identities", "error", err)
	}
}

// holdApart begins (by 1) or ends (by -1) a hold, and tells the observer. r.changing is held.
func (r *Repository) holdApart(prefixes []netip.Prefix, by int) {
	if len(prefixes) > 0 {
		r.apartPods.hold(prefixes, by)
		r.tellPrefixes(nil, true, false)
	}
}

// keepApart holds the addresses that the index has just stopped to need, until no endpoint has
// lines for them. r.changing is held.
func (r *Repository) keepApart() {
	if len(r.apartPods.needed) == 0 || r.progress.Enforced == nil {
		return
	}
	now := r.names.Apart(r.Index())
	dropped := slices.DeleteFunc(slices.Collect(maps.Keys(r.apartPods.needed)), func(p netip.Prefix) bool { return now[p] })
	r.apartPods.hold(dropped, 1)
	r.releaseApart(dropped)
}

// releaseApart ends a hold in the background, when all endpoints enforce the present revision.
func (r *Repository) releaseApart(prefixes []netip.Prefix) {
	if len(prefixes) == 0 {
		return
	}
	go func(revision uint64) {
		if r.awaitEnforced(revision) {
			r.changing.Lock()
			defer r.changing.Unlock()
			r.holdApart(prefixes, -1)
		}
	}(r.Revision())
}

// RestoreApart holds the addresses to which the last agent gave prefix identities of their own.
// Its policy maps may have lines for them, and the index does not know their pods yet.
func (r *Repository) RestoreApart(prefixes []netip.Prefix) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.apartPods.restored = prefixes
	r.holdApart(prefixes, 1)
}

// ReleaseRestored ends the hold of RestoreApart, once the endpoints have been built.
func (r *Repository) ReleaseRestored() {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.releaseApart(r.apartPods.restored)
	r.apartPods.restored = nil
}

// AddPods is UpdatePods, except that it leaves a pod alone that has the identity already,
// maybe as one of two.
func (r *Repository) AddPods(pods map[netip.Addr]policy.Pod) {
	r.changing.Lock()
	defer r.changing.Unlock()
	unknown := maps.Clone(pods)
	maps.DeleteFunc(unknown, func(a netip.Addr, p policy.Pod) bool {
		known, ok := r.Index().Pod(a)
		return ok && (known.Identity == p.Identity || known.Also == p.Identity)
	})
	r.change(policy.Events{Pods: r.moving(unknown)})
}

// SettlePod removes the former identity of a pod whose addresses now have the expected one.
func (r *Repository) SettlePod(addrs []netip.Addr, id identity.NumericIdentity) {
	r.changing.Lock()
	defer r.changing.Unlock()
	pods := map[netip.Addr]policy.Pod{}
	for _, a := range addrs {
		if p, ok := r.Index().Pod(a); ok && p.Identity == id {
			pods[a] = policy.Pod{Identity: id, NamedPorts: p.NamedPorts}
		}
	}
	r.change(policy.Events{Pods: r.moving(pods)})
}
