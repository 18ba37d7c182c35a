package policy

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// WithSets returns the same policy, whose map states get the numbers of their L7 sets from
// number. Without this function, or where it returns 0, a redirect becomes a deny.
func (sp *SelectorPolicy) WithSets(number func(types.L7Set) types.L7SetID) *SelectorPolicy {
	out := *sp
	out.numberSet = number
	return &out
}

// HasL7 reports whether a rule has an L7 part.
func (sp *SelectorPolicy) HasL7() bool {
	return sp.Ingress.Unproxied != nil || sp.Egress.Unproxied != nil
}

func unproxied(dir types.Direction, numberOf func(types.RuleRef) types.RuleID) *Default {
	d := &Default{Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindLocalNode}}
	if dir == types.Egress {
		d.Verdict, d.Ref.Kind = types.Deny, types.KindParserConflict
	}
	d.ID = numberOf(d.Ref)
	return d
}

// noteParsers sets Conflict and hasDNSRule.
func (d *DirectionPolicy) noteParsers(numberOf func(types.RuleRef) types.RuleID) {
	var first types.Parser
	for i := range d.Rules {
		l := d.Rules[i].L7
		if l == nil {
			continue
		}
		first, d.hasDNSRule = cmp.Or(first, l.Parser), d.hasDNSRule || l.Parser == types.ParserDNS
		if l.Parser != first && d.Conflict == nil {
			ref := types.RuleRef{Kind: types.KindParserConflict}
			d.Conflict = &Default{Verdict: types.Deny, Ref: ref, ID: numberOf(ref)}
		}
	}
}

// NeedsLookup reports whether the server names of a rule hold for an outside address only after a
// DNS answer with it. Rules for the API server are exempt: its name resolves to a Service. So are
// those for a stand-in, which leads to pods.
func (d *DirectionPolicy) NeedsLookup(r *ResolvedRule) bool {
	return d.hasDNSRule && r.original == nil && r.L7 != nil && r.L7.Parser == types.ParserTLS && slices.ContainsFunc(peersOf(&r.Rule), func(p types.Peer) bool {
		return p.Labels == nil || p.Labels.Matches(nil) || !p.Labels.Matches(labels.LabelArray{labels.Reserved(labels.NameKubeAPIServer)})
	})
}

// AllowsLookup reports whether a DNS rule allows one of the names. Only such a lookup passes the proxy, and opens an address.
func (d *DirectionPolicy) AllowsLookup(names ...string) bool {
	return slices.ContainsFunc(d.Rules, func(r ResolvedRule) bool {
		return r.L7 != nil && types.Selecting(r.L7.DNS, names...) != nil
	})
}

// unproxiedEntry returns the line that replaces a redirect by the rules, and its cause; nil: there is none.
// The rules are those of a set, strongest first; id is the peer.
func (d *DirectionPolicy) unproxiedEntry(x *Index, id identity.NumericIdentity, rules []*ResolvedRule) (types.Entry, *Default) {
	some := func(f func(*ResolvedRule) bool) bool {
		return slices.ContainsFunc(rules, func(r *ResolvedRule) bool { return r.L7 != nil && f(r) })
	}
	first := rules[0]
	var by *Default
	switch {
	case first.Direction == types.Ingress && id == identity.ReservedHost && some((*ResolvedRule).anybody) && !some(func(r *ResolvedRule) bool { return r.selects(x, id) }):
		by = d.Unproxied
	case some(func(r *ResolvedRule) bool { return r.L7.Parser != first.L7.Parser }):
		by = d.Conflict
	default:
		return types.Entry{}, nil
	}
	e := types.Entry{Precedence: first.Precedence, Rule: by.ID, Verdict: by.Verdict} // rank 0 beats the rules
	if d.Conflict != nil {                                                           // also for the bypass, which a conflict of rules for anybody must not beat
		e.Precedence = e.Precedence.WithClass(types.ClassConflict)
	}
	return e, by
}

// inOwnPlane gives a bypass its usual class back, so that narrower rules which name the node still count.
func inOwnPlane(e types.Entry) types.Entry {
	if e.Verdict == types.Allow && e.Precedence.Class() == types.ClassConflict {
		e.Precedence = e.Precedence.WithClass(types.ClassRedirect)
	}
	return e
}

// withUnproxied puts Unproxied before the matches if it decides.
func (d *DirectionPolicy) withUnproxied(x *Index, id identity.NumericIdentity, matches []Match) []Match {
	rules := d.Proxied(matches)
	if rules == nil {
		return matches
	}
	e, by := d.unproxiedEntry(x, id, rules)
	if by == nil {
		return matches
	}
	m := Match{Ref: by.Ref, Entry: e, Key: matches[0].Key}
	return slices.Insert(slices.DeleteFunc(matches, func(o Match) bool { return o.Ref.Compare(m.Ref) == 0 }), 0, m)
}

// Proxied returns the rules by which the proxy judges the requests of a connection, strongest
// first; nil if the connection is direct or denied. matches is a result of Matching.
func (d *DirectionPolicy) Proxied(matches []Match) (rules []*ResolvedRule) {
	won := matches[0].Entry
	if won.Precedence.Class() != types.ClassRedirect || matches[0].Ref.Kind != types.KindPolicy {
		return nil
	}
	for _, m := range matches {
		if m.Entry.Precedence.SameLevel(won.Precedence) {
			rules = append(rules, &d.Rules[m.Entry.Rank-1])
		}
	}
	return rules
}

// L7Set makes the set of a result of Proxied, in the same order. If the direction allows by
// default, that default is its last rule: HTTP and DNS rules alone then deny nothing.
func (d *DirectionPolicy) L7Set(rules []*ResolvedRule) types.L7Set {
	s := types.L7Set{Parser: rules[0].L7.Parser}
	dns := s.Parser == types.ParserDNS
	for _, r := range rules {
		rule := types.L7Rule{ID: r.ID, Everything: r.L7 == nil, AnyServer: dns && slices.ContainsFunc(peersOf(&r.Rule), anyServer)}
		if r.L7 != nil {
			rule.HTTP, rule.DNS = r.L7.HTTP, r.L7.DNS
			rule.ServerNames, rule.DenyECH, rule.NeedsLookup = r.L7.ServerNames, r.L7.DenyECH, d.NeedsLookup(r)
		}
		if dns {
			rule.ServerNamespace = onlyNamespace(peersOf(&r.Rule))
		}
		if r.Direction == types.Egress && r.L7 != nil {
			rule.NamedServers = !slices.ContainsFunc(peersOf(cmp.Or(r.original, &r.Rule)), isWide)
		}
		s.Rules = append(s.Rules, rule)
	}
	if d.AllowsByDefault() {
		s.Rules = append(s.Rules, types.L7Rule{ID: d.Default.ID, Everything: true, AnyServer: dns})
	}
	return s
}

// anyServer reports whether a peer selects outside addresses that its author did not list.
func anyServer(p types.Peer) bool {
	if p.CIDR != nil {
		return p.CIDR.Prefix.Bits() == 0
	}
	world4, _ := identity.LabelsOfReserved(identity.ReservedWorldIPv4)
	world6, _ := identity.LabelsOfReserved(identity.ReservedWorldIPv6)
	return IsWildcard(p) || p.Name != "" || p.Labels.Matches(world4) || p.Labels.Matches(world6)
}

// isWide reports whether a peer is more than one address, one name, the API server, or pods with a label.
func isWide(p types.Peer) bool {
	switch {
	case p.CIDR != nil:
		return !p.CIDR.Prefix.IsSingleIP()
	case p.Name != "":
		return strings.Contains(string(p.Name), "*")
	case p.Labels == nil:
		return true
	}
	return !slices.ContainsFunc(p.Labels.Requirements(), func(r labels.Requirement) bool {
		switch {
		case r.Operator != labels.In && r.Operator != labels.Exists:
			return false
		case r.Source == labels.SourceReserved:
			return r.Key == labels.NameKubeAPIServer
		}
		ofPod := r.Source == labels.SourceK8s || r.Source == labels.SourceAny || r.Source == ""
		return ofPod && r.Key != labels.KeyPodNamespace && r.Key != labels.KeyCluster && !strings.HasPrefix(r.Key, labels.KeyNamespaceLabels) && !anyServer(p)
	})
}

// onlyNamespace returns the namespace that all peers require by name, or "".
func onlyNamespace(peers []types.Peer) (namespace string) {
	for _, p := range peers {
		if p.Labels == nil {
			return ""
		}
		all := p.Labels.Requirements()
		i := slices.IndexFunc(all, func(r labels.Requirement) bool {
			return r.Key == labels.KeyPodNamespace && r.Operator == labels.In && len(r.Values) == 1
		})
		if i < 0 || namespace != "" && namespace != all[i].Values[0] {
			return ""
		}
		namespace = all[i].Values[0]
	}
	return namespace
}

// grant is a port that a rule allows in one plane.
type grant struct {
	port portKey
	rule *ResolvedRule
}

// grants returns the allows of TierNormal by plane, for the wildcard and the planes to make.
func (b *builder) grants(d *DirectionPolicy) map[identity.NumericIdentity][]grant {
	out := map[identity.NumericIdentity][]grant{identity.ReservedHost: nil} // it may need a bypass
	for i := range d.Rules {
		r := &d.Rules[i]
		if r.Verdict != types.Allow || r.Tier.Ordered() {
			continue
		}
		add := func(id identity.NumericIdentity) {
			for _, p := range r.ports {
				out[id] = append(out[id], grant{p, r})
			}
		}
		if r.anybody() {
			add(0)
		} else {
			b.eachSelected(r, add)
		}
		for _, name := range r.named {
			for _, peer := range peersOf(&r.Rule) {
				b.index.eachNamed(peer, name, func(id identity.NumericIdentity, number uint16, exact bool) {
					if exact {
						out[id] = append(out[id], grant{portKey{name.Proto, number, 16}, r})
					}
				})
			}
		}
	}
	return out
}

// redirects writes a line for every key at which a redirect wins and the set of rules may
// change. A line of an identity includes the rules for anybody, and wins a tie with their line.
func (b *builder) redirects(d *DirectionPolicy, v view) {
	planes, entries := b.grants(d), map[string]types.Entry{}
	for id, own := range planes {
		if !b.makes(id) {
			continue
		}
		all := slices.Concat(own, planes[0])
		redirects := slices.DeleteFunc(slices.Clone(all), func(g grant) bool { return g.rule.L7 == nil })
		for _, g := range all {
			covers := func(o grant) bool { return o.port.covers(g.port) }
			mayBypass := id == identity.ReservedHost && v.dir == types.Ingress
			if !slices.ContainsFunc(redirects, covers) || !mayBypass && !slices.ContainsFunc(own, covers) {
				continue
			}
			rules := strongestLevel(all, g.port)
			if rules[0].L7 == nil {
				continue
			}
			e, by := d.unproxiedEntry(b.index, id, rules)
			if by == nil {
				e = b.redirect(d, rules, entries)
			}
			b.put(g.port.key(id, v), e)
		}
	}
}

// strongestLevel returns the rules of the strongest priority that cover a port, strongest first.
func strongestLevel(grants []grant, p portKey) (rules []*ResolvedRule) {
	for _, g := range grants {
		if g.port.covers(p) {
			rules = append(rules, g.rule)
		}
	}
	slices.SortFunc(rules, func(a, b *ResolvedRule) int {
		return cmp.Or(cmp.Compare(b.Precedence, a.Precedence), cmp.Compare(a.Rank, b.Rank))
	})
	level := rules[0].Precedence
	return slices.DeleteFunc(slices.Compact(rules), func(r *ResolvedRule) bool { return !r.Precedence.SameLevel(level) })
}

// redirect returns the line for a set of rules. known caches it, because many planes share one.
func (b *builder) redirect(d *DirectionPolicy, rules []*ResolvedRule, known map[string]types.Entry) types.Entry {
	var key []byte
	for _, r := range rules {
		key = binary.BigEndian.AppendUint32(key, r.Rank)
	}
	e, ok := known[string(key)]
	if ok {
		return e
	}
	if e = rules[0].entry(); b.numberSet != nil {
		e.L7 = b.numberSet(d.L7Set(rules))
	}
	if e.L7 == 0 {
		e.Verdict, e.Precedence = types.Deny, e.Precedence.WithClass(types.ClassConflict)
	}
	known[string(key)] = e
	return e
}

// sets returns the L7 sets of a connection for which the line k, e decides. The plane of
// the identity and that of the prefix identity do not know each other's rules, so both count.
func (m MapState) sets(k types.Key, e types.Entry, id, prefixID identity.NumericIdentity, packet portKey) [2]types.L7SetID {
	other := prefixID
	if k.Identity == prefixID {
		other = id
	}
	if e.L7 != 0 && other != 0 && other != k.Identity {
		if _, o, ok := m.longest(other, view{k.Direction, k.Stage}, packet); ok && o.Precedence.SameLevel(e.Precedence) {
			return [2]types.L7SetID{e.L7, cmp.Or(o.L7, types.L7Everything)}
		}
	}
	return [2]types.L7SetID{e.L7}
}
