package repository

import (
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// StandIns returns the addresses of the DNS cache of this node.
func (r *Repository) StandIns() *standin.Set { return r.current.Load().standIns }

// SetStandIns replaces them. An unchanged frontend should keep its pointer. The revision grows only if a
// subject gains or loses a rule, so the usual change of backends builds no endpoint.
func (r *Repository) SetStandIns(set *standin.Set) {
	r.changing.Lock()
	defer r.changing.Unlock()

	gone, added := r.StandIns().Without(set), set.Without(r.StandIns())
	if len(gone)+len(added) == 0 {
		return
	}

	r.mu.Lock()
	n := *r.current.Load()
	n.standIns = set
	n.policies++
	affected := r.needs.keepWithStandIns(gone, added, n.policies)
	if len(affected) > 0 {
		n.revision++
	}
	r.current.Store(&n)
	r.mu.Unlock()

	// The rules for stand-ins only allow, so a prefix that is late or leaves early opens nothing.
	r.countPrefixes(prefixesOf(gone), prefixesOf(added))
	if len(affected) > 0 {
		r.tell(func(a labels.LabelArray) bool { return affected[a.Key()] }, n.revision)
	}
}

// keepWithStandIns marks the answers as valid that the change does not concern. It returns the label keys of the others.
func (n needs) keepWithStandIns(gone, added []*standin.Frontend, policies uint64) (affected map[string]bool) {
	affected = map[string]bool{}
	for _, need := range n {
		switch {
		case need.policies != policies-1: // an earlier change has made it invalid
		case need.policy.SameWithStandIns(gone, added):
			need.policies = policies
		default:
			affected[need.labelKey] = true
		}
	}
	return affected
}

// prefixesOf returns a policy that names the addresses of frontends.
func prefixesOf(frontends []*standin.Frontend) []*types.Policy {
	var rule types.Rule
	for _, f := range frontends {
		rule.Peers = append(rule.Peers, f.Peer())
	}
	return []*types.Policy{{Rules: []types.Rule{rule}}}
}
