package lint

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// effect holds the findings about a rule with an L7 part or names, over all subjects and peers.
type effect struct {
	limits     bool                                    // the proxy refuses some request of some peer
	openedBy   string                                  // a rule beside it that allows every request
	conflict   *policy.ResolvedRule                    // a rule with another parser that meets this one
	bypass     string                                  // a way around this DNS rule
	unlearned  map[types.NameMatch]bool                // names that some subject cannot look up
	unnamed    map[types.NameMatch]target.OpenResolver // names that some subject may look up at any outside resolver
	likeliest  origin                                  // of the subjects of an egress rule
	unchecked  bool                                    // some subject of this TLS rule has no DNS rule
	quic       string                                  // a rule that opens UDP port 443 beside this TLS rule
	noServices bool                                    // some subject of this DNS rule may look up no name of the cluster
}

// effects are by RuleRef.Key.
type effects map[string]*effect

func (all effects) of(r types.RuleRef) *effect {
	key := r.Key()
	if all[key] == nil {
		all[key] = &effect{unlearned: map[types.NameMatch]bool{}, unnamed: map[types.NameMatch]target.OpenResolver{}, likeliest: oddWitness}
	}
	return all[key]
}

// proxies checks HTTP, DNS, TLS and name rules against the other rules of the same pods.
func (l *linter) proxies(c *cluster) {
	if !c.SelectsNames() && !slices.ContainsFunc(c.subjects, (*policy.SelectorPolicy).HasL7) {
		return
	}
	all := effects{}
	for _, sp := range c.subjects {
		for i := range sp.Egress.Rules {
			e := all.of(sp.Egress.Rules[i].Ref)
			e.likeliest = min(e.likeliest, c.origins[sp])
		}
	}

	for _, sp := range c.subjects {
		all.direction(c, sp, types.Ingress)
		all.names(c, sp, all.direction(c, sp, types.Egress))
	}
	all.conflictsBetweenEnds(c)
	for _, p := range l.parts {
		for _, r := range p.rules {
			l.reportEffect(p, r, all.of(r.Ref))
			l.reportServerNames(p, r, all.of(r.Ref))
			l.reportSearchDomains(p, r, all.of(r.Ref))
		}
	}
}

func (l *linter) reportEffect(p part, r *types.Rule, e *effect) {
	for i, peer := range r.Peers {
		if e.unlearned[peer.Name] {
			before := len(l.found)
			l.report(p, NameWithoutDNS, p.peerPath(r, i), "allow port 53 of the resolver with rules.dns that match the name",
				"no DNS rule lets the pods look up %s, so the proxy does not learn its addresses from them", peer.Name)
			if len(l.found) > before {
				l.found[before].Unsure = l.world.Partial && l.mayLookUp(p, peer.Name)
			}
		}
		if open, found := e.unnamed[peer.Name]; found {
			l.reportUnsure(open.AlsoInside, func() {
				l.report(p, UnnamedResolver, p.peerPath(r, i), "name the resolver in that rule, by toEndpoints or toCIDR",
					"%s allows lookups at any resolver, so an outside one opens nothing for %s unless it is among dns-servers", open.Rule, peer.Name)
			})
		}
	}
	switch {
	case e.conflict != nil:
		l.report(p, ParserConflict, p.l7Path(r), "give the two rules different ports or peers", "%s has %s rules for the same peer and port, so such connections are denied", e.conflict.Ref, e.conflict.L7.Parser)
	case r.L7 == nil || !restricts(r.L7):
	case !e.limits && e.openedBy != "":
		l.report(p, L7Opened, p.l7Path(r), "isolate the pods, and allow the port for these peers only with such rules",
			"the %s rules refuse nothing: all traffic on the port is allowed by %s", r.L7.Parser, e.openedBy)
	case e.bypass != "":
		l.report(p, DNSBypass, p.l7Path(r), "narrow that rule, or confirm it with the annotation "+IgnoreAnnotation+": "+DNSBypass.ID, "the pods can look up other names %s", e.bypass)
	}
}

// restricts reports whether the author means to refuse some request.
func restricts(l *types.L7) bool {
	return !slices.Contains(l.DNS, types.AnyName) && !slices.Contains(l.ServerNames, types.AnyName) && !slices.ContainsFunc(l.HTTP, func(m types.HTTPMatch) bool {
		return m.Method+m.Path+m.Host == "" && !slices.ContainsFunc(m.Headers, func(h types.HeaderMatch) bool { return h.Mismatch == types.MismatchDeny })
	})
}

// direction asks about every kind of peer and port. It reports whether a set of DNS rules is
// open for every name.
func (all effects) direction(c *cluster, sp *policy.SelectorPolicy, dir types.Direction) (openDNS bool) {
	d := sp.Direction(dir)
	if d.Unproxied == nil {
		return false
	}
	packets := packetsOf(d, dir, sp.Subject.NamedPorts, c)
	peers := peersOf(c, d, dir)
	if hasTLS(d) { // the local node may stand for all other peers, although it bypasses the proxy
		peers = append(peers, peerIDs{id: identity.ReservedRemoteNode})
	}
	for _, peer := range peers {
		all.quic(c, sp, dir, peer.id, peer.where)
		for _, q := range packets {
			matches := sp.Matching(nil, c.Index, dir, peer.id, peer.where, q.proto, q.port)
			if matches[0].Ref.Kind == types.KindParserConflict {
				all.conflict(d.Proxied(matches[1:]))
			}
			rules, opener := d.Proxied(matches), ""
			if i := slices.IndexFunc(rules, func(r *policy.ResolvedRule) bool { return r.L7 == nil }); i >= 0 {
				opener = rules[i].Ref.String()
			} else if d.Default.Verdict == types.Allow {
				opener = "default"
			}
			for _, r := range rules {
				e := all.of(r.Ref)
				e.limits, e.openedBy = e.limits || opener == "", opener
				openDNS = openDNS || opener != "" && isDNS(r)
			}
		}
	}
	return openDNS
}

func isDNS(r *policy.ResolvedRule) bool { return r.L7 != nil && r.L7.Parser == types.ParserDNS }

func (all effects) conflict(rules []*policy.ResolvedRule) {
	for _, r := range rules {
		other := func(o *policy.ResolvedRule) bool { return r.L7 != nil && o.L7 != nil && o.L7.Parser > r.L7.Parser }
		if i := slices.IndexFunc(rules, other); i >= 0 {
			all.of(r.Ref).conflict = rules[i]
		}
	}
}

// names compares the names that a subject may connect to with those that it may look up.
func (all effects) names(c *cluster, sp *policy.SelectorPolicy, openDNS bool) {
	var lookups []types.NameMatch
	for i := range sp.Egress.Rules {
		if r := &sp.Egress.Rules[i]; isDNS(r) {
			e := all.of(r.Ref)
			lookups, e.bypass = append(lookups, r.L7.DNS...), cmp.Or(e.bypass, bypass(c, sp))
		}
	}

	own := all.judgedBy(c, sp)
	if !openDNS {
		own.serverNames(sp, lookups)
		own.searchDomains(sp, lookups)
	}
	for i := range sp.Egress.Rules {
		r := &sp.Egress.Rules[i]
		for _, peer := range r.Peers {
			if peer.Name == "" {
				continue
			}
			if open, found := target.OpenResolverFor(&sp.Egress, peer.Name); found {
				own.of(r.Ref).unnamed[peer.Name] = open
			} else if !openDNS && !canLookUp(lookups, peer.Name) {
				own.of(r.Ref).unlearned[peer.Name] = true
			}
		}
	}
}

// judgedBy returns the effects of the egress rules that govern no likelier pod than a subject.
// A made-up pod lacks a DNS rule as soon as it has a label which that rule excludes, and that says nothing about real pods.
func (all effects) judgedBy(c *cluster, sp *policy.SelectorPolicy) effects {
	own := effects{}
	for i := range sp.Egress.Rules {
		ref := sp.Egress.Rules[i].Ref
		if e := all.of(ref); e.likeliest == c.origins[sp] {
			own[ref.Key()] = e
		}
	}
	return own
}

func canLookUp(lookups []types.NameMatch, name types.NameMatch) bool {
	return slices.ContainsFunc(lookups, func(m types.NameMatch) bool { return m.Matches(name.Example()) || name.Matches(m.Example()) })
}

// publicResolvers answer on the ports 53, 853 and 443.
var publicResolvers = [][2]string{{"dns.google", "8.8.8.8"}, {"cloudflare-dns.com", "1.1.1.1"}, {"dns.quad9.net", "9.9.9.9"}, {"dns.google", "2001:4860:4860::8888"}}

// bypass describes a direct connection of the subject to a public resolver; "" if there is none.
func bypass(c *cluster, sp *policy.SelectorPolicy) string {
	for _, resolver := range publicResolvers {
		e := c.WithNames(c.End(netip.MustParseAddr(resolver[1])), resolver[0])
		for _, q := range []packet{{wtypes.ProtoUDP, 53}, {wtypes.ProtoTCP, 53}, {wtypes.ProtoTCP, 853}, {wtypes.ProtoUDP, 853}, {wtypes.ProtoTCP, 443}} {
			matches := sp.Matching(nil, c.Index, types.Egress, e.Identity, e.Prefix, q.proto, q.port)
			if matches[0].Entry.Verdict == types.Allow && sp.Egress.Proxied(matches) == nil {
				return fmt.Sprintf("at %s on %d/%s, which is allowed by %s", resolver[0], q.port, q.proto, matches[0].Ref)
			}
		}
	}
	return ""
}
