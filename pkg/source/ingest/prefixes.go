package ingest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/objects"
)

// prefixesFirst is how long a commit keeps the lock for the prefixes of a change. After
// that, the change waits in the background, and others can pass it.
const prefixesFirst = time.Second

// PrefixError says that changes wait until the kernel has new prefixes.
type PrefixError struct {
	changes map[string]versions // by id
	uses    map[k8s.Use]bool    // the objects to which these policies refer
	scopes  []scope             // of the changes
	cause   error
	wait    func(context.Context) error // for the prefixes
}

func (e *PrefixError) Error() string {
	var names []string
	for _, id := range slices.Sorted(maps.Keys(e.changes)) {
		names = append(names, objectName(id))
	}
	return fmt.Sprintf("the change of %s waits until the kernel has its CIDRs: %v", FirstOf(names), e.cause)
}

// concerns reports whether an object is a policy that waits, or one to which such a policy refers.
func (e *PrefixError) concerns(o *objects.Object) bool {
	_, waits := e.changes[o.ID]
	kind, key := splitID(o.ID)
	return waits || e.uses[k8s.Use{Kind: kind, Name: key}] || e.uses[k8s.Use{Kind: kind}]
}

func (p *Pipeline) holdPrefixes(changed []*policytypes.Policy) (release, cancel func()) {
	if repository, ok := p.Repository.(placingRepository); ok {
		return repository.Hold(changed)
	}
	release = p.Repository.HoldPrefixes(changed)
	return release, release
}

// awaitPrefixes returns nil once the staged policies may come into force; otherwise it sets p.late.
func (p *Pipeline) awaitPrefixes(delta map[string]versions) error {
	repository, ok := p.Repository.(placingRepository)
	if !ok {
		return nil
	}

	var staged []*policytypes.Policy
	for _, v := range delta {
		staged = append(staged, v.now...)
	}
	wait := func(ctx context.Context) error { return repository.AwaitPrefixes(ctx, staged) }

	if p.late == nil {
		limit := prefixesFirst
		if p.wasLate {
			limit = 0
		}
		cause := within(limit, wait)
		if cause == nil {
			return nil
		}

		p.late = &PrefixError{changes: map[string]versions{}, uses: map[k8s.Use]bool{}, cause: cause, wait: wait}
		p.newStatus = true
		if !p.wasLate {
			go func() {
				_ = wait(context.Background()) // only a context can make it fail
				p.retry()
			}()
		}
	}

	for id, v := range delta {
		if within(0, func(ctx context.Context) error { return repository.AwaitPrefixes(ctx, v.now) }) != nil {
			p.holdBack(id, v)
		}
	}
	if len(p.late.changes) == 0 { // the prefixes have just arrived
		p.late = nil
		return nil
	}

	p.holdBackDependents(delta)
	for id := range delta {
		if _, waits := p.late.changes[id]; waits {
			return p.late
		}
	}
	return nil
}

// holdBack adds a staged change to those that wait.
func (p *Pipeline) holdBack(id string, v versions) {
	if _, waits := p.late.changes[id]; waits {
		return
	}

	all, _ := scopesOf(v)
	p.late.changes[id] = v
	p.late.scopes = append(p.late.scopes, all...)
	if policy := p.policies.translated[id]; policy != nil {
		for _, use := range policy.Uses {
			p.late.uses[use] = true
		}
	}
}

// holdBackDependents adds the changes that must not pass those that wait. If a deny moves to a policy
// that waits, for example, its removal from the former policy would open the traffic meanwhile.
func (p *Pipeline) holdBackDependents(delta map[string]versions) {
	others := map[string][]scope{}
	for id, v := range delta {
		if _, waits := p.late.changes[id]; !waits {
			_, others[id] = scopesOf(v)
		}
	}

	// Each change that is held back adds its scopes to the list.
	for i := 0; i < len(p.late.scopes); i++ {
		for id, ordered := range others {
			if slices.ContainsFunc(ordered, p.late.scopes[i].overlaps) {
				p.holdBack(id, delta[id])
				delete(others, id)
			}
		}
	}
}
