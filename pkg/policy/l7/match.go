package l7

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Decision is the verdict of one direction about a request. The zero value denies.
type Decision struct {
	Allowed bool
	Rule    types.RuleID // the first rule that allows; 0 if none does, or only Everything
	// Mismatches are the headers whose action the proxy must take, from all rules that allow.
	Mismatches []types.HeaderMatch
	AnyServer  bool // DNS: a rule that allows the query does not name the server
	// ServerNamespace is the namespace of the DNS server, if a rule that allows the query names it.
	ServerNamespace string
}

func (d *Decision) allow(r *rule) {
	if d.Allowed = true; d.Rule == 0 {
		d.Rule = r.ID
	}
}

// ParserOf returns the parser of the sets. It skips nil and Everything. ParserNone means that
// no set is left or that they disagree; the connection must then be refused.
func ParserOf(sets ...*Set) (p types.Parser) {
	for _, s := range sets {
		if s == nil || s == Everything {
			continue
		}
		if p != types.ParserNone && p != s.parser {
			return types.ParserNone
		}
		p = s.parser
	}
	return p
}

// eachRule visits the rules of the sets, unless a set has another parser.
func eachRule(sets []*Set, p types.Parser, visit func(*rule)) {
	if slices.ContainsFunc(sets, func(s *Set) bool { return s != nil && s != Everything && s.parser != p }) {
		return
	}
	for _, s := range sets {
		for i := 0; s != nil && i < len(s.rules); i++ {
			visit(&s.rules[i])
		}
	}
}

// MatchDNS judges a query by the sets of one direction; nil sets are skipped. The name may
// have any case and a final dot.
func MatchDNS(name string, sets ...*Set) (d Decision) {
	eachRule(sets, types.ParserDNS, func(r *rule) {
		if r.Everything || slices.ContainsFunc(r.DNS, func(m types.NameMatch) bool { return m.Matches(name) }) {
			d.allow(r)
			d.AnyServer = d.AnyServer || r.AnyServer
			d.ServerNamespace = cmp.Or(d.ServerNamespace, r.ServerNamespace)
		}
	})
	return d
}

// matchHTTP judges one form of a request by the sets of one direction; nil sets are skipped.
// It leaves out the elements of rules that are not eligible.
func matchHTTP(req Request, sets []*Set, eligible func(*httpMatch) bool) (d Decision) {
	eachRule(sets, types.ParserHTTP, func(r *rule) {
		if r.Everything {
			d.allow(r)
		}
		for i := range r.http {
			m := &r.http[i]
			if d.Rule != 0 && !m.acts || !eligible(m) || !m.matches(req) {
				continue
			}
			d.allow(r)
			for _, h := range m.headers {
				if h.Mismatch != types.MismatchDeny && !req.has(h) && !slices.Contains(d.Mismatches, h) {
					d.Mismatches = append(d.Mismatches, h)
				}
			}
		}
	})
	return d
}

func (m *httpMatch) matches(r Request) bool {
	if m.method != nil && !m.method.MatchString(r.Method) || m.path != nil && !m.matchesPath(r) {
		return false
	}
	if m.host != nil {
		if name, ok := hostName(r.Host); !ok || !m.host.MatchString(name) && !(m.port && m.host.MatchString(r.Host)) {
			return false
		}
	}
	return !slices.ContainsFunc(m.headers, func(h types.HeaderMatch) bool { return h.Mismatch == types.MismatchDeny && !r.has(h) })
}
