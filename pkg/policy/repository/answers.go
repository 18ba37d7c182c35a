package repository

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
)

// manyChanged is the number of changed identities from which a map state is made from
// scratch instead of updated.
const manyChanged = 1024

// answer is the cached policy of a subject. It is valid while the policies are unchanged.
type answer struct {
	policy   *policy.SelectorPolicy // without a revision
	state    policy.MapState        // nil: not made yet
	derived  *atomic.Value          // of state; see Resolved
	revision uint64                 // revision for which the state was made
	// changed holds the identities whose selection by the rules has changed since, with
	// the revision of the change; more says that other things changed too.
	changed map[identity.NumericIdentity]uint64
	renewed uint64
}

// note records changed matches of a selector. If the rule has named ports, it sets more,
// because their lines may be in the plane of a prefix identity.
func (a *answer) note(delta policy.Delta, named bool, revision uint64) {
	if named || len(a.changed)+len(delta.Added)+len(delta.Removed) > manyChanged {
		a.renewed = revision
		return
	}
	if a.changed == nil {
		a.changed = map[identity.NumericIdentity]uint64{}
	}
	for _, id := range delta.Added {
		a.changed[id] = revision
	}
	for _, id := range delta.Removed {
		a.changed[id] = revision
	}
}

// at returns the map state for an index. All changes up to this index must have been
// noted here.
func (a answer) at(x *policy.Index) (policy.MapState, error) {
	switch {
	case a.isCurrent():
		return a.state, nil
	case a.state == nil || a.renewed > a.revision:
		return a.policy.MapState(x)
	}
	ids := make(map[identity.NumericIdentity]bool, len(a.changed))
	for id := range a.changed {
		ids[id] = true
	}
	return a.policy.Update(a.state, x, ids), nil
}

// isCurrent reports whether at returns the cached state.
func (a answer) isCurrent() bool {
	return a.state != nil && a.renewed <= a.revision && len(a.changed) == 0
}

// put caches a state unless a newer one is cached, and drops the changes up to it.
func (a *answer) put(state policy.MapState, derived *atomic.Value, revision uint64) {
	if a.state != nil && revision < a.revision {
		return
	}
	a.state, a.derived, a.revision = state, derived, revision
	maps.DeleteFunc(a.changed, func(_ identity.NumericIdentity, at uint64) bool { return at <= revision })
}

// snapshot returns a copy that does not get later changes.
func (a *answer) snapshot() answer {
	s := *a
	s.changed = maps.Clone(a.changed)
	return s
}

func subjectKey(s policy.Subject) string {
	ports := make([]string, 0, len(s.NamedPorts))
	for name, number := range s.NamedPorts {
		ports = append(ports, fmt.Sprintf("%s=%d", name, number))
	}
	slices.Sort(ports)
	return fmt.Sprintf("%d %s %s %s", s.Identity, s.Enforcement, s.Labels.Key(), strings.Join(ports, " "))
}
