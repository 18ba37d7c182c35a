package policy

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// extension says that an egress rule also allows a frontend.
type extension struct {
	rule     int // index in DirectionPolicy.Rules
	frontend *standin.Frontend
}

// addStandIns puts a copy for each extension behind its rule. The copy has the same strength, so it
// competes with the rules for the address itself as usual.
func (d *DirectionPolicy) addStandIns(s Subject, numberOf func(types.RuleRef) types.RuleID) {
	extensions := d.extensions(s.StandIns.All())
	if len(extensions) == 0 || types.IsNode(s.Labels) {
		return
	}

	rules := slices.Grow(slices.Clip(d.Rules), len(extensions))
	for _, e := range extensions {
		r := d.Rules[e.rule]
		r.original = &d.Rules[e.rule].Rule
		r.Ref.Service = e.frontend.Service
		r.ID = numberOf(r.Ref)
		r.Peers, r.list = []types.Peer{e.frontend.Peer()}, nil
		r.Ports = []types.Port{{Proto: e.frontend.Proto, Port: e.frontend.Addr.Port()}}
		r.ports, r.named = portKeys(r.Ports[0]), nil
		rules = append(rules, r)
	}

	slices.SortStableFunc(rules, func(a, b ResolvedRule) int { return cmp.Compare(a.Rank, b.Rank) })
	for i := range rules {
		rules[i].Rank = uint32(i) + 1
	}
	d.Rules = rules
}

// WithStandIns adds frontends to a policy that has none. Their rules have no numbers.
func (sp *SelectorPolicy) WithStandIns(set *standin.Set) *SelectorPolicy {
	out := *sp
	out.Subject.StandIns = set
	out.Egress.addStandIns(out.Subject, func(types.RuleRef) types.RuleID { return 0 })
	return &out
}

// SameWithStandIns reports whether the policy stays the same if some frontends replace others.
func (sp *SelectorPolicy) SameWithStandIns(gone, added []*standin.Frontend) bool {
	return slices.EqualFunc(sp.Egress.extensions(gone), sp.Egress.extensions(added), func(a, b extension) bool {
		return a.rule == b.rule && a.frontend.Frontend == b.frontend.Frontend && a.frontend.Service == b.frontend.Service
	})
}

func (d *DirectionPolicy) extensions(frontends []*standin.Frontend) (out []extension) {
	for _, f := range frontends {
		for _, i := range d.rulesForAllBackends(f) {
			if d.Rules[i].needsCopy(f.Frontend) {
				out = append(out, extension{i, f})
			}
		}
	}
	return out
}

// rulesForAllBackends returns the indices of the rules that allow all backends, alone or together.
func (d *DirectionPolicy) rulesForAllBackends(f *standin.Frontend) (out []int) {
	var byBackend [][]int
	allowed := map[int]int{} // the number of backends, by rule
	for _, b := range f.Backends {
		rules := d.rulesForBackend(b, f.Proto)
		if len(rules) == 0 {
			return nil
		}

		byBackend = append(byBackend, rules)
		for _, i := range rules {
			allowed[i]++
		}
	}

	for _, i := range slices.Sorted(maps.Keys(allowed)) {
		// A rule that suffices alone helps no other, so that flows name it and not a narrower one.
		helps := func(other int) bool {
			return other == i || (allowed[other] < len(f.Backends) && d.Rules[other].grantsAsMuchAs(&d.Rules[i]))
		}
		isLeftOut := func(rules []int) bool { return !slices.ContainsFunc(rules, helps) }
		if !slices.ContainsFunc(byBackend, isLeftOut) {
			out = append(out, i)
		}
	}
	return out
}

func (d *DirectionPolicy) rulesForBackend(b standin.Backend, proto wtypes.Proto) (out []int) {
	for i := range d.Rules {
		r := &d.Rules[i]
		if r.Verdict == types.Allow && r.original == nil && r.matchesBackend(b, proto) && d.takesEffect(r, b, proto) {
			out = append(out, i)
		}
	}
	return out
}

// grantsAsMuchAs reports whether an allow has the same requests as another, and at least its strength.
func (r *ResolvedRule) grantsAsMuchAs(other *ResolvedRule) bool {
	return r.Precedence >= other.Precedence && reflect.DeepEqual(r.L7, other.L7)
}

// matchesBackend goes by labels and address. An identity would not do, because it changes with the policies.
func (r *ResolvedRule) matchesBackend(b standin.Backend, proto wtypes.Proto) bool {
	isNamed := func(name types.NamedPort) bool {
		number, _ := workload.PortNumber(b.NamedPorts, name.Name, name.Proto)
		return name.Proto == proto && number == b.Addr.Port()
	}
	if !r.hasPort(proto, b.Addr.Port()) && !slices.ContainsFunc(r.named, isNamed) {
		return false
	}

	return r.selectsAddress(b.Addr.Addr()) || slices.ContainsFunc(r.Peers, func(p types.Peer) bool {
		return p.Labels != nil && p.Labels.Matches(b.Labels)
	})
}

// needsCopy reports whether a rule needs a copy for a frontend. One that allows the frontend as it is written does not,
// unless it has server names, which would then need a lookup.
func (r *ResolvedRule) needsCopy(f workload.Frontend) bool {
	hasServerNames := r.L7 != nil && r.L7.Parser == types.ParserTLS
	return hasServerNames || !r.hasPort(f.Proto, f.Addr.Port()) || !r.selectsAddress(f.Addr.Addr())
}

func (r *ResolvedRule) hasPort(proto wtypes.Proto, number uint16) bool {
	return slices.ContainsFunc(r.ports, func(p portKey) bool { return p.covers(portKey{proto, number, 16}) })
}

// selectsAddress reports whether the rule selects an address, whoever has it.
func (r *ResolvedRule) selectsAddress(a netip.Addr) bool {
	return r.anybody() || slices.ContainsFunc(r.Peers, func(p types.Peer) bool {
		return p.CIDR != nil && p.CIDR.MatchesInside() && blockContains(p.CIDR, netip.PrefixFrom(a, a.BitLen()))
	})
}

// takesEffect reports whether an allow that matches a backend is not overruled for it: by a deny, by a
// pass over its tier, by a conflict of parsers, or by a redirect of a stronger level.
func (d *DirectionPolicy) takesEffect(allow *ResolvedRule, b standin.Backend, proto wtypes.Proto) bool {
	var matching []*ResolvedRule
	for i := range d.Rules {
		if r := &d.Rules[i]; r.original == nil && r.matchesBackend(b, proto) {
			matching = append(matching, r)
		}
	}
	slices.SortStableFunc(matching, func(a, b *ResolvedRule) int { return cmp.Compare(b.Precedence, a.Precedence) })

	stage := types.StageAll
	for _, r := range matching {
		conflicts := func(o *ResolvedRule) bool {
			return o.L7 != nil && o.L7.Parser != r.L7.Parser && o.Precedence.SameLevel(r.Precedence)
		}
		switch {
		case stage > r.lastStage:
		case r.Verdict == types.Pass:
			stage = r.lastStage + 1
		case r.L7 != nil:
			return r.Precedence.SameLevel(allow.Precedence) && !slices.ContainsFunc(matching, conflicts)
		default:
			return r.Verdict == types.Allow && stage <= allow.lastStage
		}
	}
	return false
}
