package repository

import (
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// needs holds the dependencies of the cached answers, by needKey. They follow from the
// policies, the labels and the endpoint's own mode. Pods that differ only in named ports
// have the same dependencies.
type needs map[string]*need

func needKey(s policy.Subject) string { return s.Enforcement.String() + " " + s.Labels.Key() }

// need is immutable, except for its identity, policies and answers.
type need struct {
	labelKey string
	identity identity.NumericIdentity
	labels   labels.LabelArray
	policies uint64          // the value of state.policies for which the answers were computed
	peers    []types.Peer    // peers whose matches the index keeps up to date
	keys     map[string]bool // keys of the peers; true: the rule has named ports of the destination
	names    map[types.NamedPort]bool
	rules    []types.RuleID
	policy   *policy.SelectorPolicy // of one answer; all have the same egress rules
	answers  map[string]*answer     // by subjectKey
}

// register records the dependencies of the subject's answer. It returns the peers that
// the index must follow from now on, and those that it need not follow any more.
func (n needs) register(s policy.Subject, policies uint64, sp *policy.SelectorPolicy) (selected, unselected []types.Peer) {
	key := needKey(s)
	old := n[key]
	if old != nil && old.policies == policies {
		old.identity = s.Identity
		old.answers[subjectKey(s)] = &answer{policy: sp}
		return nil, nil
	}
	now := &need{labelKey: s.Labels.Key(), identity: s.Identity, labels: s.Labels, policies: policies, keys: map[string]bool{},
		names: map[types.NamedPort]bool{}, rules: ruleIDs(sp), policy: sp, answers: map[string]*answer{subjectKey(s): {policy: sp}}}
	for p, named := range sp.FollowedPeers() {
		now.peers = append(now.peers, p)
		now.keys[policy.PeerKey(p)] = now.keys[policy.PeerKey(p)] || named
	}
	for _, name := range sp.NamedPorts() {
		now.names[name] = true
	}
	if old != nil {
		unselected = old.peers
	} else if types.IsNode(s.Labels) {
		unselected = n.forgetNode()
	}
	n[key] = now
	return now.peers, unselected
}

// forgetNode drops the answers for former labels of the node, whose identity never goes. It
// returns the peers on which they depended.
func (n needs) forgetNode() (unselected []types.Peer) {
	for key, need := range n {
		if types.IsNode(need.labels) {
			delete(n, key)
			unselected = append(unselected, need.peers...)
		}
	}
	return unselected
}

// answer returns the cached answer of a subject, or nil if the policies have changed
// since.
func (n needs) answer(s policy.Subject, policies uint64) *answer {
	if old := n[needKey(s)]; old != nil && old.policies == policies {
		return old.answers[subjectKey(s)]
	}
	return nil
}

// keep marks the answers as valid that a change of policies does not concern.
func (n needs) keep(concerned []*types.Policy, before, policies uint64) {
	for _, need := range n {
		if need.policies == before && !slices.ContainsFunc(concerned, func(p *types.Policy) bool { return p.Subject.Matches(need.labels) }) {
			need.policies = policies
		}
	}
}

// affected notes a change of the index. It returns a function that reports whether the
// change concerns a label set: either an answer depends on the change, in any mode, or
// the label set is unknown.
func (n needs) affected(ch policy.Changes, revision uint64) func(labels.LabelArray) bool {
	hit := make(map[string]bool, len(n))
	for _, need := range n {
		hit[need.labelKey] = need.note(ch, revision) || hit[need.labelKey]
	}
	return func(a labels.LabelArray) bool {
		concerned, known := hit[a.Key()]
		return concerned || !known
	}
}

// note passes a change on to the answers. It returns false if they do not depend on it.
func (n *need) note(ch policy.Changes, revision uint64) (concerned bool) {
	for key, delta := range ch.Selectors {
		named, needed := n.keys[key]
		if !needed {
			continue
		}
		concerned = true
		for _, a := range n.answers {
			a.note(delta, named, revision)
		}
	}
	for name := range ch.NamedPorts {
		if !n.names[name] {
			continue
		}
		concerned = true
		for _, a := range n.answers {
			a.renewed = revision
		}
	}
	return concerned
}

// forget drops removed identities and returns the peers on which they depended. It also
// drops identities that x does not know: they were resolved once more after their
// removal.
func (n needs) forget(x *policy.Index, removed identity.IdentityMap) (unselected []types.Peer) {
	if len(removed) == 0 {
		return nil
	}
	for key, need := range n {
		_, goes := removed[need.identity]
		if _, known := x.Labels(need.identity); goes || !known {
			delete(n, key)
			unselected = append(unselected, need.peers...)
		}
	}
	return unselected
}

// rules returns the numbers of all rules on which an answer depends.
func (n needs) rules() map[types.RuleID]bool {
	out := map[types.RuleID]bool{}
	for _, need := range n {
		for _, id := range need.rules {
			out[id] = true
		}
	}
	return out
}
