package parser

import (
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/flow"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// maxRules is how many rules a ruleBook remembers.
const maxRules = 4096

// ruleBook caches the rules of events, so that the repository is asked only once for
// each.
type ruleBook struct {
	source rules
	mu     sync.Mutex // held while the repository is asked, which may be writing its file
	refs   map[policytypes.RuleID]rule
}

type rule struct {
	flow.Rule
	match flow.Match
}

// get returns the rule with a number. Its Ref is nil if the number is 0 or not known.
func (b *ruleBook) get(id policytypes.RuleID) rule {
	if id == 0 {
		return rule{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r, asked := b.refs[id]
	if asked {
		return r
	}
	if len(b.refs) >= maxRules {
		clear(b.refs)
	}
	r.ID = id
	if ref, known := b.source.Rule(id); known {
		r.Ref, r.match = &ref, b.match(&ref)
	}
	b.refs[id] = r
	return r
}

// match looks for a rule among those in force.
func (b *ruleBook) match(ref *policytypes.RuleRef) flow.Match {
	_, policies := b.source.Policies()
	for _, p := range policies {
		for i := 0; p.Resource == ref.Resource && i < len(p.Rules); i++ {
			if r := &p.Rules[i]; r.Ref.Compare(*ref) == 0 {
				return matchOf(r)
			}
		}
	}
	return flow.MatchNone
}

func matchOf(r *policytypes.Rule) flow.Match {
	withPeers, without := flow.MatchL3Proto, flow.MatchProto
	if r.Ports == nil {
		withPeers, without = flow.MatchL3, flow.MatchAll
	} else if slices.ContainsFunc(r.Ports, func(p policytypes.Port) bool { return p.Port != 0 || p.Name != "" || p.ICMPType }) {
		withPeers, without = flow.MatchL3L4, flow.MatchL4
	}
	if r.Peers == nil || slices.ContainsFunc(r.Peers, func(p policytypes.Peer) bool { return p.Entity == policytypes.EntityAll }) {
		return without
	}
	return withPeers
}
