package lint

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const httpsPort = 443

// startTLSPorts has the protocols that ask for TLS in plain text, each with the way to begin with TLS instead.
var startTLSPorts = map[uint16]struct{ protocol, remedy string }{
	21:   {"FTP", "use port 990, or "},
	25:   {"SMTP", "use port 465, or "},
	110:  {"POP3", "use port 995, or "},
	143:  {"IMAP", "use port 993, or "},
	389:  {"LDAP", "use port 636, or "},
	587:  {"SMTP", "use port 465, or "},
	1433: {"SQL Server", "connect with Encrypt=strict, or "},
	3306: {"MySQL", ""},
	5432: {"PostgreSQL", "connect with sslnegotiation=direct, or "},
}

func isTLS(r *types.Rule) bool { return r.L7 != nil && r.L7.Parser == types.ParserTLS }

func hasTLS(d *policy.DirectionPolicy) bool {
	return slices.ContainsFunc(d.Rules, func(r policy.ResolvedRule) bool { return isTLS(&r.Rule) })
}

// choosesAddress reports whether a peer leaves a client the choice among outside addresses.
func choosesAddress(p types.Peer) bool {
	if p.CIDR != nil {
		return !p.CIDR.Prefix.IsSingleIP()
	}
	world4, _ := identity.LabelsOfReserved(identity.ReservedWorldIPv4)
	world6, _ := identity.LabelsOfReserved(identity.ReservedWorldIPv6)
	return policy.IsWildcard(p) || p.Labels.Matches(world4) || p.Labels.Matches(world6)
}

// serverNames compares the server names of a subject with the names that it may look up.
func (all effects) serverNames(sp *policy.SelectorPolicy, lookups []types.NameMatch) {
	for i := range sp.Egress.Rules {
		r := &sp.Egress.Rules[i]
		if !isTLS(&r.Rule) {
			continue
		}

		e := all.of(r.Ref)
		free := r.Peers == nil || slices.ContainsFunc(r.Peers, choosesAddress)
		outside := free || slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.CIDR != nil || p.Name != "" })
		e.unchecked = e.unchecked || (free && lookups == nil)
		for _, name := range r.L7.ServerNames {
			if outside && sp.Egress.NeedsLookup(r) && !canLookUp(lookups, name) {
				e.unlearned[name] = true
			}
		}
	}
}

// refusing returns the rules of a proxied connection, unless they let every request pass.
func refusing(d *policy.DirectionPolicy, matches []policy.Match) []*policy.ResolvedRule {
	rules := d.Proxied(matches)
	if d.Default.Verdict == types.Allow || slices.ContainsFunc(rules, func(r *policy.ResolvedRule) bool { return r.L7 == nil }) {
		return nil
	}
	return rules
}

// quic notes the TLS rules that one peer can avoid by HTTP/3.
func (all effects) quic(c *cluster, sp *policy.SelectorPolicy, dir types.Direction, id, where identity.NumericIdentity) {
	d := sp.Direction(dir)
	udp := sp.Matching(nil, c.Index, dir, id, where, wtypes.ProtoUDP, httpsPort)
	if udp[0].Entry.Verdict != types.Allow || udp[0].Ref.Kind != types.KindPolicy || d.Proxied(udp) != nil {
		return
	}
	for _, r := range refusing(d, sp.Matching(nil, c.Index, dir, id, where, wtypes.ProtoTCP, httpsPort)) {
		all.of(r.Ref).quic = udp[0].Ref.String()
	}
}

// conflictsBetweenEnds finds connections with TLS rules at one pod and other L7 rules at the other.
func (all effects) conflictsBetweenEnds(c *cluster) {
	if !slices.ContainsFunc(c.subjects, func(sp *policy.SelectorPolicy) bool { return hasTLS(&sp.Egress) || hasTLS(&sp.Ingress) }) {
		return
	}

	var proxied []simulate.End
	for _, p := range c.pods {
		if ends, _ := c.Ends(p.Name); len(ends) > 0 && c.Policy(ends[0]).HasL7() {
			proxied = append(proxied, ends[0])
		}
	}

	for _, to := range proxied {
		server := c.Policy(to)
		if server.Ingress.Unproxied == nil {
			continue
		}
		packets := packetsOf(&server.Ingress, types.Ingress, to.NamedPorts, c)
		for _, from := range proxied {
			client := c.Policy(from)
			if !hasTLS(&client.Egress) && !hasTLS(&server.Ingress) {
				continue
			}
			for _, q := range packets {
				egress := client.Matching(nil, c.Index, types.Egress, to.Identity, to.Prefix, q.proto, q.port)
				ingress := server.Matching(nil, c.Index, types.Ingress, from.Identity, from.Prefix, q.proto, q.port)
				all.conflict(slices.Concat(refusing(&client.Egress, egress), refusing(&server.Ingress, ingress)))
			}
		}
	}
}

func (l *linter) reportServerNames(p part, r *types.Rule, e *effect) {
	if !isTLS(r) || !e.limits {
		return
	}

	const addDNSRule = "allow port 53 of the resolver with rules.dns that match the server names"
	for i, name := range r.L7.ServerNames {
		if e.unlearned[name] {
			l.report(p, NameWithoutDNS, fmt.Sprintf("%s[%d]", p.l7Path(r), i), addDNSRule,
				"no DNS rule lets the pods look up %s, so this server name is denied at outside addresses", name)
		}
	}

	for _, port := range r.Ports {
		if plain, ok := startTLSPorts[port.Port]; ok {
			l.report(p, startTLS, p.l7Path(r), plain.remedy+"allow this port without serverNames, by toFQDNs or toEndpoints",
				"%s on port %d begins in plain text, so serverNames deny its clients", plain.protocol, port.Port)
		}
	}

	if !restricts(r.L7) {
		return
	}
	if e.unchecked {
		l.report(p, ServerNameUnchecked, p.l7Path(r), addDNSRule,
			"the pods have no DNS rule, so they reach any address of this rule by claiming one of the names")
	}
	if e.quic != "" {
		l.report(p, QUICBypass, p.l7Path(r), "allow only TCP there; clients then fall back from HTTP/3",
			"443/UDP is allowed by %s, so HTTP/3 reaches every name", e.quic)
	}
}
