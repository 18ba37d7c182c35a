package replay

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// Unused is an allowing rule, or one of its peers or ports, that no recorded connection matches.
type Unused struct {
	Rule string `json:"rule"` // with its policy, file and line
	Peer string `json:"peer,omitempty"`
	Port string `json:"port,omitempty"`
	// Caution says why the rule cannot simply be deleted.
	Caution string `json:"caution,omitempty"`
	// BlockedBy is set if connections match it, but another engine denies them all. It has that engine's verdict.
	BlockedBy string `json:"blockedBy,omitempty"`
}

// part is a rule that is narrowed to one peer or port, or else whole.
type part struct {
	Unused
	isolation
	whole     *part
	used      bool
	blockedBy string // the verdict of another engine on a connection that it matches
}

// isolation is one direction of a policy.
type isolation struct {
	policy    *types.Policy
	direction types.Direction
}

// FindUnused judges by the present policies, because the positions of recorded rules shift with each edit.
// A rule counts as used if a connection of its pods cannot be judged.
func FindUnused(all []*traffic.Connection, s simulate.Sketch) (found []Unused, err error) {
	var parts []*part
	s.Policies, parts = splitRules(s.Policies)
	r := NewRecording()
	j := newJudge(s)
	r.addConnections(slices.Concat(all, fromOtherNodes(all)), func(*traffic.Connection, error) {})

	use := func(ref types.RuleRef) {
		if ref.Kind == types.KindPolicy && ref.Part > 0 {
			parts[ref.Part-1].used = true
		}
	}

	err = r.each(j, func(s *sighting) {
		samples := j.samples(s)
		if s.port == 53 { // with a DNS rule, each protocol may be a rule of its own
			overTCP := s.connection
			overTCP.proto = wtypes.ProtoTCP
			samples = append(samples, overTCP)
		}

		for _, c := range samples {
			c.request = request{}
			e, err := j.judgeAsRecorded(c)
			backends, errBackends := j.atBackends(c, e.Egress)
			if err != nil || errBackends != nil || j.omittedKey(s) != "" {
				for _, rule := range j.rules(j.cluster.End(c.from.addr), j.cluster.End(c.to.addr)) {
					use(rule.Ref)
				}
			}

			sides := []*explain.Judgement{e.Egress, e.Ingress}
			for _, b := range backends {
				sides = append(sides, b.Egress, b.Ingress)
			}
			for _, side := range sides {
				if side == nil {
					continue
				}
				use(side.Rule.Ref)
				for _, other := range side.Losers {
					if !side.Rule.IsOnlyOfEngine() {
						use(other.Ref)
					} else if other.Ref.Part > 0 {
						parts[other.Ref.Part-1].blockedBy = side.Rule.Ref.String()
					}
				}
			}
		}
	})

	distinct := withoutCopies(parts)
	hasPod := r.recordedSubjects(s.Policies, j)
	hasUsedRule := map[isolation]bool{}
	for _, p := range parts {
		hasUsedRule[p.isolation] = hasUsedRule[p.isolation] || p.used
	}

	for _, p := range distinct {
		if !p.used && p.whole == nil {
			p.Caution = p.caution(hasPod[p.policy.Subject.Key()], hasUsedRule[p.isolation])
		}
		if !p.used && (p.whole == nil || p.whole.used) {
			p.BlockedBy = p.blockedBy
			found = append(found, p.Unused)
		}
	}
	return found, err
}

// fromOtherNodes repeats each call from a pod's own node, which needs no rule. It needs one as soon as the client or the pod moves.
func fromOtherNodes(all []*traffic.Connection) (moved []*traffic.Connection) {
	otherNode := &history.End{Labels: []string{"reserved:" + labels.NameRemoteNode}}
	for _, c := range all {
		if c.From.Is(labels.NameHost) {
			moved = append(moved, new(*c))
			moved[len(moved)-1].From = otherNode
		}
	}
	return moved
}

// withoutCopies keeps one of the equal parts that the alternatives of a selector of Calico give. It is used if any is.
func withoutCopies(parts []*part) (distinct []*part) {
	first := map[Unused]*part{}
	for _, p := range parts {
		if same := first[p.Unused]; same != nil && p.policy.Order != nil {
			same.used = same.used || p.used
			continue
		}
		first[p.Unused] = p
		distinct = append(distinct, p)
	}
	return distinct
}

// recordedSubjects returns the keys of the policies' selectors that match a recorded end of this cluster.
func (r *Recording) recordedSubjects(policies []*types.Policy, j *judge) map[string]bool {
	index := types.NewSubjectIndex(policies)
	recorded := map[string]bool{}
	for _, e := range r.ends {
		if mesh.PeerOf(e.Pod) != "" {
			continue
		}

		own := j.labelsOf(e)
		for _, p := range index.Candidates(own) {
			if p.Subject.Matches(own) {
				recorded[p.Subject.Key()] = true
			}
		}
	}
	return recorded
}

// caution says why an unused rule cannot simply be deleted.
func (p *part) caution(hasRecordedPod, hasUsedRule bool) string {
	var cautions []string
	if !hasRecordedPod {
		cautions = append(cautions, "the record has no pod that its policy selects")
	}

	isFixed := func(r types.Rule) bool { return pernamespace.IsFixedRule(p.policy, r) }
	isolates := p.policy.Isolates(p.direction) && !slices.ContainsFunc(p.policy.Rules, isFixed)
	if isolates && !hasUsedRule {
		cautions = append(cautions, fmt.Sprintf("keep the policy's isolation of %s, or the pods may become open", p.direction))
	}
	return strings.Join(cautions, "; ")
}

// splitRules adds a rule for each peer and port of the allowing rules. Ref.Part is the number of its part, from 1.
func splitRules(policies []*types.Policy) (split []*types.Policy, parts []*part) {
	for _, p := range policies {
		if p.Nodes { // the history has only the connections of pods
			continue
		}

		q := *p
		q.Rules = nil
		split = append(split, &q)
		for _, rule := range p.Rules {
			if rule.Verdict != types.Allow || (rule.Peers != nil && len(rule.Peers) == 0 && rule.Ports == nil) {
				continue // a deny, or the empty rule that only isolates
			}

			if isSuggestedDNS(p, rule) || pernamespace.IsFixedRule(p, rule) {
				continue
			}

			add := func(narrowed types.Rule, whole *part, peer, port string) *part {
				parts = append(parts, &part{
					Unused:    Unused{Rule: rule.Ref.String(), Peer: peer, Port: port},
					whole:     whole,
					isolation: isolation{p, rule.Direction},
				})
				narrowed.Ref.Part = len(parts)
				narrowed.L7 = nil
				q.Rules = append(q.Rules, narrowed)
				return parts[len(parts)-1]
			}

			whole := add(rule, nil, "", "")
			narrowed := rule
			for name, peers := range groups(rule.Peers, peerName) {
				narrowed.Peers = peers
				add(narrowed, whole, name, "")
			}

			narrowed = rule
			for name, ports := range groups(rule.Ports, portName) {
				narrowed.Ports = ports
				add(narrowed, whole, "", name)
			}
		}
	}
	return split, parts
}

// isSuggestedDNS recognises the rule that each suggestion has, recorded or not. Many programs look names up only at their start.
func isSuggestedDNS(p *types.Policy, r types.Rule) bool {
	isOther := func(port types.Port) bool { return port.Port != 53 || port.End != 0 }
	return strings.HasPrefix(p.Resource.Name, proposal.Prefix) && len(r.Ports) > 0 && !slices.ContainsFunc(r.Ports, isOther)
}

// groups yields the items by their names, sorted.
func groups[T any](items []T, nameOf func(T) string) iter.Seq2[string, []T] {
	byName := map[string][]T{}
	for _, item := range items {
		byName[nameOf(item)] = append(byName[nameOf(item)], item)
	}
	return func(yield func(string, []T) bool) {
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			if !yield(name, byName[name]) {
				return
			}
		}
	}
}

// peerName is the same for all entities, because one of them may be translated to several peers.
func peerName(p types.Peer) string {
	switch {
	case p.Name != "":
		return string(p.Name)
	case p.CIDR != nil:
		return p.CIDR.Prefix.String()
	case p.Labels == nil:
		return "entities"
	}

	own := slices.DeleteFunc(p.Labels.Requirements(), func(r labels.Requirement) bool {
		return r.Key == labels.KeyCluster || r.Source == labels.SourceReserved || (r.Key == labels.KeyPodNamespace && len(r.Values) == 0)
	})
	if len(own) == 0 { // also all pods, which are a part of the entity cluster
		return "entities"
	}
	return labels.Selector{}.With(own...).String()
}

// portName is the same for all protocols: DNS over TCP is rare, and needed.
func portName(p types.Port) string {
	name, _, _ := strings.Cut(p.String(), "/")
	return name
}
