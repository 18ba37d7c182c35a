package oracle

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Proxy holds the requests that may pass on a redirected connection.
type Proxy struct {
	types.L7
	Open bool // every request of the Parser passes

	echNames []types.NameMatch // those of ServerNames that also match an encrypted ClientHello
}

// redirect judges a connection whose strongest rule has an L7 part. open says that the
// direction allows by default.
func redirect(best *types.Rule, matching []*types.Rule, peer end, open, hasDNSRule bool) Judgement {
	p := &Proxy{L7: types.L7{Parser: best.L7.Parser}, Open: open}
	var forAnybody, namesPeer, conflict bool
	for _, r := range matching {
		switch {
		case r.Tier != best.Tier || r.Priority != best.Priority:
		case r.L7 == nil:
			p.Open = true
		default:
			conflict = conflict || r.L7.Parser != p.Parser
			p.addServerNames(r, peer, hasDNSRule)
			p.HTTP, p.DNS = append(p.HTTP, r.L7.HTTP...), append(p.DNS, r.L7.DNS...)
			forAnybody = forAnybody || r.Peers == nil
			for _, s := range r.Peers {
				all := s.Entity != "" || s.Labels != nil && s.Labels.IsEmpty()
				forAnybody, namesPeer = forAnybody || all, namesPeer || !all && s.Labels != nil && peerMatches(s, peer)
			}
		}
	}
	if best.Direction == types.Ingress && peer.local && forAnybody && !namesPeer {
		return allow(types.KindLocalNode)
	}
	if conflict {
		return Judgement{Judged: true, Ref: types.RuleRef{Kind: types.KindParserConflict}}
	}
	return Judgement{Judged: true, Verdict: types.Allow, Ref: best.Ref, Proxy: p}
}

// AllowsHTTP judges a request that has a normal path, and no query, host or headers.
func (p *Proxy) AllowsHTTP(method, path string) bool {
	return p.Parser == types.ParserHTTP && (p.Open || slices.ContainsFunc(p.HTTP, func(m types.HTTPMatch) bool {
		return whole(m.Method, method) && whole(m.Path, path) && whole(m.Host, "") &&
			!slices.ContainsFunc(m.Headers, func(h types.HeaderMatch) bool { return h.Mismatch == types.MismatchDeny })
	}))
}

// AllowsDNS judges a query for a name in lower case without a final dot.
func (p *Proxy) AllowsDNS(name string) bool {
	return p.Parser == types.ParserDNS && (p.Open || anyMatches(p.DNS, name))
}

func anyMatches(patterns []types.NameMatch, name string) bool {
	expression := strings.NewReplacer("**.", `([-\w]+\.)+`, "*", `[-\w]*`, ".", `\.`)
	return slices.ContainsFunc(patterns, func(m types.NameMatch) bool {
		return m == "*" || whole(expression.Replace(string(m)), name)
	})
}

func whole(expr, text string) bool {
	ok, _ := regexp.MatchString("^(?:"+expr+")$", text)
	return ok || expr == ""
}
