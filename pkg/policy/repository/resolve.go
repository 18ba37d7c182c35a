package repository

import (
	"fmt"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Resolved is the answer to Resolve.
type Resolved struct {
	Policy   *policy.SelectorPolicy
	State    policy.MapState // shared, not to be changed
	Revision uint64          // revision of the repository for which it was computed
	// Derived is for the caller to keep what it computes from State. Results with the same State share it.
	Derived *atomic.Value
}

// Resolve computes the policy of a subject. It reuses the parts of an earlier answer that
// no change has affected since. It fails only if a rule cannot be compiled, or if the
// numbers of rules and L7 sets cannot be given or stored.
func (r *Repository) Resolve(subject policy.Subject) (Resolved, error) {
	subject.Cluster = r.cluster
	for {
		s, kept, last := r.kept(subject)
		if kept == nil { // the policies have changed, not only the index
			subject.Peers, subject.StandIns = s.peers, s.standIns
			sp := r.selectRules(subject, s.list, r.rules.number)
			if err := r.keepNumbers(sp); err != nil {
				return Resolved{}, err
			}
			r.register(subject, s, sp)
			continue
		}
		state, err := r.mapState(last, s.index)
		if err != nil {
			return Resolved{}, fmt.Errorf("resolving the policy of identity %d: %w", subject.Identity, err)
		}
		if !last.isCurrent() {
			last.derived = &atomic.Value{}
		}
		r.put(kept, state, last.derived, s.revision)

		sp := last.policy.At(s.revision)
		sp.Subject.StandIns = s.standIns // an explanation resolves the subject again, with other rules
		return Resolved{sp, state, s.revision, last.derived}, nil
	}
}

// Preview returns the policy that a subject would have under some policies. It stores nothing, so its rules have no numbers.
func (r *Repository) Preview(subject policy.Subject, policies []*types.Policy) *policy.SelectorPolicy {
	subject.Cluster, subject.Peers = r.cluster, r.current.Load().peers
	subject.StandIns = r.StandIns()
	return r.selectRules(subject, policies, func(types.RuleRef) types.RuleID { return 0 })
}

func (r *Repository) selectRules(subject policy.Subject, policies []*types.Policy, number func(types.RuleRef) types.RuleID) *policy.SelectorPolicy {
	sp := policy.Resolve(subject, policies, r.mode, number).WithLists(*r.lists.Load())
	if r.unknownPods {
		sp = sp.DenyUnknownPods(number)
	}
	if r.peerPods {
		sp = sp.DenyUnknownPeerPods(number)
	}
	if r.forwarded {
		sp = sp.WithForwardedClients()
	}
	return sp
}

// kept returns the cached answer of a subject, together with a copy that fits the
// returned state. It returns nil if the policies have changed since.
func (r *Repository) kept(subject policy.Subject) (s *state, kept *answer, last answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s = r.current.Load()
	if kept = r.needs.answer(subject, s.policies); kept != nil {
		last = kept.snapshot()
	}
	return s, kept, last
}

func (r *Repository) put(kept *answer, state policy.MapState, derived *atomic.Value, revision uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept.put(state, derived, revision)
}

// keepNumbers writes the rule numbers of an answer to disk before anybody sees them.
func (r *Repository) keepNumbers(sp *policy.SelectorPolicy) error {
	if r.rules.crowded() {
		r.mu.Lock()
		used := r.needs.rules()
		r.mu.Unlock()
		for _, id := range ruleIDs(sp) {
			used[id] = true
		}
		r.rules.prune(used)
	}
	return r.rules.flush()
}

// register records the dependencies of the subject's answer, and makes the index keep the
// matches of its peers up to date. It does nothing if s is not up to date: the
// dependencies of an older answer must never replace those of a newer one, because then
// changes could be missed.
func (r *Repository) register(subject policy.Subject, s *state, sp *policy.SelectorPolicy) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := *r.current.Load()
	if n.policies != s.policies {
		return
	}
	selected, unselected := r.needs.register(subject, n.policies, sp)
	if len(selected)+len(unselected) > 0 {
		n.index, _ = n.index.Apply(policy.Events{Select: selected, Unselect: unselected})
		r.current.Store(&n)
	}
}

// ruleIDs returns the rule numbers of an answer, defaults included.
func ruleIDs(sp *policy.SelectorPolicy) []types.RuleID {
	var out []types.RuleID
	for _, d := range []*policy.DirectionPolicy{&sp.Ingress, &sp.Egress} {
		for i := range d.Rules {
			out = append(out, d.Rules[i].ID)
		}
		out = append(out, d.Default.ID)
		if d.UnknownPod != nil {
			out = append(out, d.UnknownPod.Entry.Rule)
		}
		if d.Conflict != nil {
			out = append(out, d.Conflict.ID)
		}
		if d.Unproxied != nil {
			out = append(out, d.Unproxied.ID)
		}
		if d.LocalNode != nil {
			out = append(out, d.LocalNode.ID)
		}
	}
	return out
}
