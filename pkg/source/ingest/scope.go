package ingest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// scope is the traffic whose verdicts a change may alter.
type scope struct {
	subject   labels.Selector
	direction policytypes.Direction
}

// overlaps returns false only if no pod can be in both scopes.
func (s scope) overlaps(other scope) bool {
	if s.direction != other.direction {
		return false
	}

	for a := range s.subject.All() {
		for b := range other.subject.All() {
			sameLabel := a.Source == b.Source && a.Key == b.Key && a.Source != labels.SourceAny
			isAccepted := func(value string) bool { return b.Accepts(value, true) }
			if sameLabel && a.Operator == labels.In && !slices.ContainsFunc(a.Values, isAccepted) {
				return false
			}
		}
	}
	return true
}

// statement is a rule for one peer, or the isolation in one direction.
type statement struct {
	scope
	denies, hasCIDR bool
}

// scopesOf returns the scopes of a change. ordered has those in which it may open traffic, or
// concerns CIDRs. In the others it only tightens, which is safe before any other change.
func scopesOf(v versions) (all, ordered []scope) {
	type key struct {
		subject   string
		direction policytypes.Direction
	}
	changed := map[key]scope{}
	mustKeepOrder := map[key]scope{}

	note := func(from, to map[string]statement, areAdded bool) {
		for text, s := range from {
			if _, stays := to[text]; stays {
				continue
			}
			k := key{s.subject.Key(), s.direction}
			changed[k] = s.scope
			if s.hasCIDR || s.denies != areAdded {
				mustKeepOrder[k] = s.scope
			}
		}
	}

	old, now := statementsOf(v.old), statementsOf(v.now)
	note(old, now, false)
	note(now, old, true)
	return slices.Collect(maps.Values(changed)), slices.Collect(maps.Values(mustKeepOrder))
}

// statementsOf returns the statements of policies, by a text that is equal only for equal meanings.
func statementsOf(policies []*policytypes.Policy) map[string]statement {
	out := map[string]statement{}
	for _, p := range policies {
		for _, direction := range []policytypes.Direction{policytypes.Ingress, policytypes.Egress} {
			if p.Isolates(direction) {
				out[fmt.Sprint(p.Subject.Key(), direction)] = statement{scope: scope{p.Subject, direction}, denies: true}
			}
		}

		for _, r := range p.Rules {
			place := 0
			if r.Tier.Ordered() {
				place = r.Ref.Index
			}
			text, _ := json.Marshal([]any{p.Subject.Key(), r.Direction, r.Verdict, r.Tier, r.Priority, place, r.Ports, r.L7}) // plain values

			peers := r.Peers
			if peers == nil {
				peers = []policytypes.Peer{{Entity: policytypes.EntityAll}}
			}
			for _, peer := range peers {
				s := statement{scope: scope{p.Subject, r.Direction}, denies: r.Verdict != policytypes.Allow, hasCIDR: peer.CIDR != nil}
				out[string(text)+policy.PeerKey(peer)] = s
				if r.Verdict == policytypes.Pass { // it can open traffic by coming or by going
					s.denies = false
					out["allows "+string(text)+policy.PeerKey(peer)] = s
				}
			}
		}
	}
	return out
}
