package simulate

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// ruleSet is one direction of a pod's policy. Most peers match the same few of its rules,
// so it computes a profile once for each combination of matching selectors.
type ruleSet struct {
	c         *classifier
	policy    *policy.SelectorPolicy
	dir       types.Direction
	selectors []selectorUse // sorted
	meaning   int           // equal for rule sets that have the same rules, also in two clusters
	profiles  map[string]*profile
	lastKey   string // the next peer usually has the same one
	last      *profile

	needsLookup bool // a TLS rule tells outside servers from others
}

// selectorUse is a selector with the ports of one rule that uses it.
type selectorUse struct {
	selector int
	ports    []types.Port
	names    []types.NamedPort // those of the ports whose numbers depend on the peer
}

func (c *classifier) newRuleSet(e End, dir types.Direction) *ruleSet {
	s := &ruleSet{c: c, policy: c.Policy(e), dir: dir, profiles: map[string]*profile{}}
	if !e.Pod { // the built-in rules would add the same columns to every node
		s.policy = s.policy.WithoutBuiltIn()
	}
	d := s.policy.Direction(dir)
	s.selectors = make([]selectorUse, 0, len(d.Rules))
	meaning := appendInts(make([]byte, 0, 128), int(d.Default.Verdict))
	engine := s.policy.Subject.Engine
	hasEngine := engine.Name != "" // that reads only some kinds
	rules := d.Rules
	if hasEngine {
		meaning = appendInts(meaning, bit(slices.ContainsFunc(d.Isolating, engine.Reads)), len(rules))
		rules = append(slices.Clip(rules), s.policy.RulesOnlyOfEngine(dir)...)
	}
	for i := range rules {
		r := &rules[i]
		selectors := c.selectorsOf(r.Peers)
		for _, n := range selectors {
			use := selectorUse{selector: n, ports: r.Ports}
			if dir == types.Egress {
				use.names = namesOf(r.Ports)
			}
			s.selectors = append(s.selectors, use)
		}
		meaning = appendInts(appendInts(meaning, int(r.Precedence), int(r.Verdict), bit(r.Ports == nil), len(r.Ports)), selectors...)
		if hasEngine {
			meaning = appendInts(meaning, bit(engine.Reads(r.Ref.Resource)))
		}
		if r.L7 != nil { // the class of the precedence announces this part
			meaning = appendInts(meaning, c.words.of(r.L7.String()), bit(namesHost(&r.Rule)))
			s.needsLookup = s.needsLookup || d.NeedsLookup(r)
		}
		for _, p := range r.Ports {
			meaning = appendInts(meaning, int(p.Proto), int(p.Port), int(p.End), bit(p.ICMPType), c.words.of(p.Name))
		}
	}
	slices.SortFunc(s.selectors, func(a, b selectorUse) int { return a.selector - b.selector })
	s.meaning = c.words.of(string(meaning))
	return s
}

// profile holds the verdicts of one end about one peer, on all ports.
type profile struct {
	steps []step // sorted, without gaps
	shape int    // equal for profiles with equal verdicts, whatever their rules
}

type step struct {
	portRange
	verdict types.Verdict
	rule    types.RuleID
	limit   *limit // of an allow; nil: every request passes
}

// outcome is equal for steps that let the same traffic pass.
func (s step) outcome() int {
	if s.limit != nil {
		return int(types.Pass) + s.limit.number
	}
	return int(s.verdict)
}

// unjudged is the profile of an end that is no pod.
var unjudged = &profile{steps: []step{{portRange: portRange{otherPorts, endOfPorts}, verdict: types.Allow}}}

// unconnected is the profile of both ends if one of them is absent.
var unconnected = &profile{steps: []step{{portRange: portRange{otherPorts, endOfPorts}, verdict: types.Deny}}, shape: -1}

func (p *profile) at(k portKey) step {
	return p.steps[sort.Search(len(p.steps), func(i int) bool { return k < p.steps[i].end })]
}

// profile returns the verdicts of the class's policy about a peer.
func (c *class) profile(dir types.Direction, peer *class) *profile {
	s := c.rules[dir]
	if s == nil {
		return unjudged
	}
	if peer.stranger != nil && s.c.world.isStranger(peer.End, c.Cluster) {
		peer = peer.stranger
	} else if !c.Pod && peer.remote != nil {
		peer = peer.remote
	} else if peer.seen[0] != nil && c.Node != "" {
		peer = peer.seen[bit(peer.Node == c.Node)]
	}
	key := append(make([]byte, 0, 64), byte(bit(peer.Identity == identity.ReservedHost)), byte(bit(s.needsLookup && peer.Labels.HasWorld())))
	rest := peer.selectors
	for i := range s.selectors {
		use := &s.selectors[i]
		for len(rest) > 0 && rest[0] < use.selector {
			rest = rest[1:]
		}
		if len(rest) > 0 && rest[0] == use.selector {
			key = binary.AppendUvarint(key, uint64(i))
			for _, name := range use.names {
				key = binary.BigEndian.AppendUint16(key, peer.NamedPorts[name])
			}
		}
	}
	if string(key) != s.lastKey {
		s.lastKey = string(key)
		if s.last = s.profiles[s.lastKey]; s.last == nil {
			s.last = s.judge(peer)
			s.profiles[s.lastKey] = s.last
		}
	}
	return s.last
}

// judge asks the resolver about one port of each range that the rules tell apart.
func (s *ruleSet) judge(peer *class) *profile {
	named := peer.NamedPorts
	if s.dir == types.Ingress {
		named = s.policy.Subject.NamedPorts
	}
	cuts, singled := make([]portKey, 0, 16), PortSet{make([]portRange, 0, 8)} // not sorted
	for _, use := range s.selectors {
		if slices.Contains(peer.selectors, use.selector) {
			for _, port := range use.ports {
				r := rangeOf(port, named)
				cuts, singled.ranges = append(cuts, r.first, r.end), append(singled.ranges, r)
			}
		}
	}
	p := &profile{steps: make([]step, 0, len(cuts)+1)}
	shape := make([]int, 0, 16)
	index := s.c.Index
	if peer.Identity == identity.ReservedHost {
		index = s.c.indexOn(peer.isServingHost())
	}
	for r := range cutAt(cuts) {
		var next step
		if r.first == otherPorts || singled.overlaps(r) {
			matches := s.policy.Matching(s.c.matches, index, s.dir, peer.Identity, peer.Prefix, r.first.proto(), uint16(r.first))
			next, s.c.matches = step{r, matches[0].Entry.Verdict, matches[0].Entry.Rule, s.limit(matches, peer.Labels.HasWorld())}, matches
		} else { // like the other ports that no rule names
			next = p.steps[0]
			next.portRange = r
		}
		if n := len(p.steps); n == 0 || p.steps[n-1].outcome() != next.outcome() {
			shape = append(shape, int(r.first), next.outcome())
		}
		p.steps = append(p.steps, next)
	}
	p.shape = s.c.words.of(string(appendInts(make([]byte, 0, 64), shape...)))
	return p
}

func (c *class) judged() bool { return c.rules[types.Ingress] != nil }

// link holds the verdicts of both ends about the connections from one class to another.
type link struct{ egress, ingress *profile }

// linkOf returns the zero link if an end is missing or neither is judged.
func linkOf(from, to *class) link {
	if from == absent || to == absent {
		return link{unconnected, unconnected}
	}
	if from == nil || to == nil || !from.judged() && !to.judged() {
		return link{}
	}
	return link{from.profile(types.Egress, to), to.profile(types.Ingress, from)}
}

func (l link) judged() bool { return l.egress != nil }

func (l link) shape() [2]int { return [2]int{l.egress.shape, l.ingress.shape} }

func (l link) letter(k portKey) byte {
	if !l.judged() {
		return Nothing
	}
	egress, ingress := l.egress.at(k), l.ingress.at(k)
	letter := Letter(egress.verdict, ingress.verdict)
	if letter == Allowed && (egress.limit != nil || ingress.limit != nil) {
		return Limited
	}
	return letter
}

// access says how much traffic passes.
type access int

const (
	none access = iota
	some
	full
)

// access treats the ICMP of the other family like a port that no rule names.
func (l link) access(f family, k portKey) access {
	if !f.has(k) {
		k = otherPorts
	}
	switch l.letter(k) {
	case Allowed:
		return full
	case Limited:
		return some
	}
	return none
}

// cuts returns the ports at which a verdict changes.
func (l link) cuts() (out []portKey) {
	for _, p := range []*profile{l.egress, l.ingress} {
		for i, s := range p.steps[1:] {
			if s.outcome() != p.steps[i].outcome() {
				out = append(out, s.first)
			}
		}
	}
	return out
}
