package repository

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/types"
)

// CodeLearning is that of an agent's warning while it applies the policy.
const CodeLearning = "policy-learning"

// clockSkew is how far the clock of the user's machine may be ahead.
const clockSkew = 5 * time.Minute

// Expiring passes all changes on, except a policy whose deadline is over or too far ahead.
type Expiring struct {
	*Repository
	Warnings *health.Registry

	mu       sync.Mutex // held during each change
	resource string     // of the policy in force that has a deadline; empty: none
	timer    *time.Timer
}

// ReplaceByResource replaces the policies of one object.
func (r *Expiring) ReplaceByResource(resource string, policies []*types.Policy) (revision uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if resource == r.resource {
		r.cancel()
	}
	if len(policies) == 0 || policies[0].Expires.IsZero() {
		return r.Repository.ReplaceByResource(resource, policies)
	}

	left := time.Until(policies[0].Expires)
	if left <= 0 || left > learning.MaxDuration+clockSkew {
		return r.Repository.DeleteByResource(resource)
	}

	revision, err = r.Repository.ReplaceByResource(resource, policies)
	if err == nil {
		r.schedule(resource, policies)
	}
	return revision, err
}

// ReplaceAll replaces the policies of several objects. Those without a deadline change in one revision.
func (r *Expiring) ReplaceAll(changes map[string][]*types.Policy) (revision uint64, err error) {
	r.mu.Lock()
	opening := r.resource
	r.mu.Unlock()

	lasting := maps.Clone(changes)
	for resource, policies := range changes {
		if resource != opening && (len(policies) == 0 || policies[0].Expires.IsZero()) {
			continue
		}
		delete(lasting, resource)
		if _, err := r.ReplaceByResource(resource, policies); err != nil {
			return 0, err
		}
	}
	return r.Repository.ReplaceAll(lasting)
}

// DeleteByResource removes the policies of one object.
func (r *Expiring) DeleteByResource(resource string) (revision uint64, err error) {
	return r.ReplaceByResource(resource, nil)
}

// schedule needs r.mu, like cancel.
func (r *Expiring) schedule(resource string, policies []*types.Policy) {
	deadline := policies[0].Expires

	var timer *time.Timer
	timer = time.AfterFunc(time.Until(deadline), func() {
		// Without the prefixes of its exceptions, the policy would match these too in its last moment.
		defer r.HoldPrefixes(policies)()

		r.mu.Lock()
		defer r.mu.Unlock()
		if r.timer == timer {
			_, _ = r.Repository.DeleteByResource(resource) // only an empty name fails
			r.cancel()
		}
	})
	r.resource, r.timer = resource, timer

	r.Warnings.Set(health.Warning{
		Code: CodeLearning,
		Text: fmt.Sprintf("the pods %s are learning until %s, and may call almost anything", policies[0].Subject, deadline.Format(time.RFC3339)),
		Next: "to end it now: " + learning.EndCommand,
	})
}

func (r *Expiring) cancel() {
	if r.timer != nil {
		r.timer.Stop()
	}
	r.resource, r.timer = "", nil
	r.Warnings.Clear(CodeLearning, "")
}
