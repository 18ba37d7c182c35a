package policy

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// Subject is a pod whose policy is resolved. Pods with the same identity, named ports and
// mode are the same subject. With types.NodeLabels, it is a node.
type Subject struct {
	Identity   identity.NumericIdentity
	Labels     labels.LabelArray
	NamedPorts types.NamedPorts // its own container ports
	// Enforcement is its own mode, if it has one.
	Enforcement types.Enforcement
	TunnelPort  uint16 // of a node: the UDP port of the tunnel between nodes; 0: none
	// EncryptionPort of a node is the first of the two UDP ports on which the tunnel is encrypted; 0: none.
	EncryptionPort uint16
	// EgressPort of a node is the UDP port of the tunnel to egress gateways; 0: none.
	EgressPort uint16
	Cluster    string     // the name that all pods have as a label; empty: not known
	Peers      PeerRanges // of a node
	// StandIns are the addresses that stand for Services on the node of a pod; nil: none.
	StandIns *standin.Set `json:"-"`
	// Engine is another plugin that enforces some policies of a pod too, if it has a name.
	Engine otherengine.Engine `json:"-"`
}

// ResolvedRule is a rule of the subject with its place among the others.
type ResolvedRule struct {
	types.Rule
	ID         types.RuleID
	Rank       uint32 // position in the order of RuleRef.Compare, from 1
	Precedence types.Precedence
	lastStage  types.Stage                // the last one that holds it
	ports      []portKey                  // numeric ports, and at ingress the subject's named ones
	named      []types.NamedPort          // at egress: the numbers depend on the destination
	unresolved []types.NamedPort          // at ingress: names that the subject does not have
	planes     []identity.NumericIdentity // of the unidentified peers that it selects
	list       *list                      // of its peers, if they are many; see WithLists
	original   *types.Rule                // of a rule for a stand-in: the one that it extends
}

// entry is the line that the rule writes.
func (r *ResolvedRule) entry() types.Entry {
	e := types.Entry{Precedence: r.Precedence, Rank: r.Rank, Rule: r.ID, Verdict: r.Verdict}
	if r.Verdict == types.Pass {
		e.Next = r.lastStage + 1
	}
	return e
}

// namedEntry returns the line for a named port. A line that is not exact must not allow
// more than the rule: an allow then has no line, and a pass becomes a deny, because after
// a pass a weaker rule could allow the connection.
func (r *ResolvedRule) namedEntry(exact bool) (e types.Entry, ok bool) {
	e = r.entry()
	if !exact && r.Verdict == types.Pass {
		e.Verdict, e.Next = types.Deny, types.StageAll
	}
	return e, exact || r.Verdict != types.Allow
}

// Default is the verdict of a direction if no rule matches.
type Default struct {
	Verdict types.Verdict
	Ref     types.RuleRef
	ID      types.RuleID
}

// DirectionPolicy is the policy of one direction of a subject.
type DirectionPolicy struct {
	Rules      []ResolvedRule   // in rank order; rules of TierBaseline only if no policy isolates the subject
	Isolating  []types.Resource // the policies that isolate the subject here, sorted; whatever the mode
	Default    Default
	LocalNode  *Default // at ingress with a default deny: allows the local node
	UnknownPod *Match   // the rule that denies unknown pods; it replaces a default deny. See DenyUnknownPods
	// Unproxied decides where redirects match but the proxy is not used. At ingress it allows
	// the local node; at egress it denies a conflict of parsers. nil: no rule has an L7 part.
	Unproxied *Default
	// Conflict denies where rules with different parsers match. nil: all have the same parser.
	Conflict *Default

	index       *ruleIndex // see WithRuleIndex
	precautions []Match    // of the rules that may stop an unidentified peer
	hasDNSRule  bool
	hasSwitch   bool // see applySwitch
}

// SelectorPolicy is the policy of a subject, independent of the existing identities.
// Immutable.
type SelectorPolicy struct {
	Revision uint64 // of the repository, 0 outside one
	Subject  Subject
	Mode     types.Mode // of the subject: its own, or the node's
	Ingress  DirectionPolicy
	Egress   DirectionPolicy

	numberSet func(types.L7Set) types.L7SetID // see WithSets
	ofEngine  *SelectorPolicy                 // see resolveForEngine
}

// At returns the same policy with another revision of the repository.
func (sp *SelectorPolicy) At(revision uint64) *SelectorPolicy {
	at := *sp
	at.Revision = revision
	return &at
}

// Direction returns the policy of one direction.
func (sp *SelectorPolicy) Direction(d types.Direction) *DirectionPolicy {
	if d == types.Ingress {
		return &sp.Ingress
	}
	return &sp.Egress
}

// Resolve picks the rules that select the subject and ranks them. numberOf returns the
// number of a rule or default; it is called once for each. Mode is the node's mode; if
// the subject has its own mode, that one counts. In mode never, all rules are ignored. A
// pod that has no identity from its labels yet (reserved:init) is isolated in both
// directions whatever the policies say. Only a policy isolates a node, never the mode.
func Resolve(s Subject, policies []*types.Policy, mode types.Mode, numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	if own, has := s.Enforcement.Own(); has {
		mode = own
	}
	node := types.IsNode(s.Labels)
	if node && mode == types.ModeAlways {
		mode = types.ModeDefault
	}
	sp := &SelectorPolicy{Subject: s, Mode: mode, ofEngine: resolveForEngine(s, policies, numberOf)}
	var calico []*types.Policy
	for _, p := range policies {
		if !p.Selects(s.Labels) {
			continue
		}
		if p.IsolatesIngress {
			sp.Ingress.Isolating = append(sp.Ingress.Isolating, p.Resource)
		}
		if p.IsolatesEgress {
			sp.Egress.Isolating = append(sp.Egress.Isolating, p.Resource)
		}
		if mode == types.ModeNever {
			continue
		}
		if p.Order != nil {
			calico = append(calico, p)
		}
		var more [2]int // a rule is large, so each list grows only once
		for i := range p.Rules {
			more[p.Rules[i].Direction]++
		}
		for i := range p.Rules {
			dir := p.Rules[i].Direction
			d := sp.Direction(dir)
			d.Rules, more[dir] = slices.Grow(d.Rules, more[dir]), 0
			d.Rules = append(d.Rules, ResolvedRule{Rule: p.Rules[i]})
		}
	}
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		d := sp.Direction(dir)
		if node && mode != types.ModeNever && len(d.Rules)+len(d.Isolating) > 0 {
			d.addBuiltIn(dir, s)
		}
		d.finish(dir, s, mode, calico, numberOf)
	}
	return sp
}

func (d *DirectionPolicy) finish(dir types.Direction, s Subject, mode types.Mode, calico []*types.Policy, numberOf func(types.RuleRef) types.RuleID) {
	slices.SortFunc(d.Isolating, types.Resource.Compare)
	d.Isolating = slices.CompactFunc(d.Isolating, func(a, b types.Resource) bool { return a.Compare(b) == 0 })
	tiered := d.addTierRules(dir, calico)
	if !tiered && !types.IsNode(s.Labels) {
		if allow := d.takeSwitch(numberOf); allow != nil {
			defer d.applySwitch(allow) // all else is resolved as without it
		}
	}
	if len(d.Isolating) > 0 && !tiered { // in this case TierNormal always decides
		d.Rules = slices.DeleteFunc(d.Rules, func(r ResolvedRule) bool { return r.Tier > types.TierNormal })
	}
	slices.SortStableFunc(d.Rules, func(a, b ResolvedRule) int { return a.Ref.Compare(b.Ref) })
	for i := range d.Rules {
		r := &d.Rules[i]
		r.Rank, r.ID = uint32(i)+1, numberOf(r.Ref)
		class := uint8(types.ClassAllow)
		switch {
		case r.Tier.Ordered():
			class = types.ClassOrdered
		case r.Verdict == types.Deny:
			class = types.ClassDeny
		case r.L7 != nil:
			class = types.ClassRedirect
			d.Unproxied = unproxied(dir, numberOf)
		}
		r.Precedence = types.MakePrecedence(r.Tier, r.Priority, class)
		if types.StageBelowAdmin.Holds(r.Tier) {
			r.lastStage = types.StageBelowAdmin
		}
		r.resolvePorts(dir, s.NamedPorts)
	}
	d.noteParsers(numberOf)
	d.Default = DefaultOf(mode, s.Labels, d.Isolating)
	if tiered {
		d.Default = defaultAfterTiers(d.numberTiers(), mode, s.Labels)
	}
	if dir == types.Egress {
		d.addStandIns(s, numberOf)
	}
	if _, own := s.Enforcement.Own(); own {
		d.Default.Ref.Kind = d.Default.Ref.Kind.OfEndpoint()
	}
	d.Default.ID = numberOf(d.Default.Ref)
	if dir == types.Ingress && d.Default.Verdict == types.Deny && !d.Default.Ref.Node && !tiered {
		node := Default{Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindLocalNode}}
		node.ID = numberOf(node.Ref)
		d.LocalNode = &node
	}
}

// DefaultOf returns the default of a direction, without a rule number.
func DefaultOf(mode types.Mode, a labels.LabelArray, isolating []types.Resource) Default {
	switch {
	case mode == types.ModeNever:
		return Default{Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindModeNever}}
	case len(isolating) > 0:
		return Default{Ref: types.RuleRef{Kind: types.KindDefaultDeny, Isolated: isolating, Node: types.IsNode(a)}}
	case a.HasReserved(labels.NameInit):
		return Default{Ref: types.RuleRef{Kind: types.KindInit}}
	case mode == types.ModeAlways:
		return Default{Ref: types.RuleRef{Kind: types.KindModeAlways}}
	}
	return Default{Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindNotIsolated, Node: types.IsNode(a)}}
}

// resolvePorts makes port keys of all ports that do not depend on the destination.
func (r *ResolvedRule) resolvePorts(dir types.Direction, own types.NamedPorts) {
	if r.Ports == nil {
		r.ports = []portKey{{}}
		return
	}
	for _, p := range r.Ports {
		name := types.NamedPort{Name: p.Name, Proto: p.Proto}
		switch {
		case p.Name == "":
			r.ports = append(r.ports, portKeys(p)...)
		case dir == types.Egress:
			r.named = append(r.named, name)
		default:
			number, ok := own[name]
			if !ok || number == 0 {
				r.unresolved = append(r.unresolved, name)
				continue
			}
			r.ports = append(r.ports, portKey{p.Proto, number, 16})
		}
	}
	slices.SortFunc(r.ports, comparePortKeys)
	r.ports = slices.Compact(r.ports)
	r.named = compactNames(r.named)
	r.unresolved = compactNames(r.unresolved)
}

func compactNames(names []types.NamedPort) []types.NamedPort {
	slices.SortFunc(names, func(a, b types.NamedPort) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Proto, b.Proto))
	})
	return slices.Compact(names)
}

// validate refuses an invalid rule, which no translation should produce.
func (r *ResolvedRule) validate() error {
	if r.Verdict == types.Pass && !r.Tier.Ordered() {
		return fmt.Errorf("rule %s: it passes to the next tier, but after tier %s there is none", r.Ref, r.Tier)
	}
	if r.L7 != nil && (r.Verdict != types.Allow || r.Tier.Ordered() || r.Direction == types.Ingress && r.L7.Parser == types.ParserDNS) {
		return fmt.Errorf("rule %s: only an allow of tier %s can have HTTP or TLS rules, and DNS rules only at egress", r.Ref, types.TierNormal)
	}
	for i, p := range r.singlePeers() {
		set := 0
		for _, is := range []bool{p.Labels != nil, p.CIDR != nil, p.Entity != ""} {
			if is {
				set++
			}
		}
		if set != 1 {
			return fmt.Errorf("rule %s: peer %d sets %d of labels, CIDR and entity; it must set exactly one", r.Ref, i, set)
		}
		if p.Entity != "" && p.Entity != types.EntityAll {
			return fmt.Errorf("rule %s: peer %d: entity %q is not %q; other entities are label selectors", r.Ref, i, p.Entity, types.EntityAll)
		}
	}
	return nil
}

// UnresolvedPort is a named port that matches nothing at the moment.
type UnresolvedPort struct {
	Rule types.RuleRef
	Port types.NamedPort
}

// UnresolvedPorts lists the named ports that match nothing: at ingress the names that the
// subject does not have; at egress those that no destination of the rule has, or for
// which a destination still needs a prefix identity of its own. It is for status and
// reports.
func (sp *SelectorPolicy) UnresolvedPorts(x *Index) []UnresolvedPort {
	var out []UnresolvedPort
	for i := range sp.Ingress.Rules {
		r := &sp.Ingress.Rules[i]
		for _, n := range r.unresolved {
			out = append(out, UnresolvedPort{r.Ref, n})
		}
	}
	for i := range sp.Egress.Rules {
		r := &sp.Egress.Rules[i]
		for _, n := range r.named {
			found := false
			for _, p := range peersOf(&r.Rule) {
				x.eachNamed(p, n, func(_ identity.NumericIdentity, _ uint16, exact bool) {
					found = found || exact || r.Verdict == types.Deny
				})
			}
			if !found {
				out = append(out, UnresolvedPort{r.Ref, n})
			}
		}
	}
	return out
}

// Peers returns the peers of all rules, without wildcards. The bool says whether the rule
// has named ports of the destination.
func (sp *SelectorPolicy) Peers() iter.Seq2[types.Peer, bool] {
	return sp.peersBy(func(r *ResolvedRule) []types.Peer { return r.Peers })
}

func (sp *SelectorPolicy) peersBy(of func(*ResolvedRule) []types.Peer) iter.Seq2[types.Peer, bool] {
	return func(yield func(peer types.Peer, named bool) bool) {
		for _, d := range []*DirectionPolicy{&sp.Ingress, &sp.Egress} {
			for i := range d.Rules {
				r := &d.Rules[i]
				for _, p := range of(r) {
					if !IsWildcard(p) && !yield(p, len(r.named) > 0) {
						return
					}
				}
			}
		}
	}
}

// NamedPorts returns the named ports that depend on destinations. With the
// peers, the subject's map state depends on nothing else.
func (sp *SelectorPolicy) NamedPorts() []types.NamedPort {
	var names []types.NamedPort
	for i := range sp.Egress.Rules {
		names = append(names, sp.Egress.Rules[i].named...)
	}
	return compactNames(names)
}
