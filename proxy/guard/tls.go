package guard

import (
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
)

// selectorIndex holds the name selectors of each identity of DNS names.
type selectorIndex map[identity.NumericIdentity][]types.NameMatch

// indexSelectors keeps the former sets too, because a flow gets its identity before its ClientHello.
func indexSelectors(former, current []types.NameSet) selectorIndex {
	index := selectorIndex{}
	for _, s := range slices.Concat(former, current) {
		index[s.IPv4], index[s.IPv6] = s.Selectors, s.Selectors
	}
	return index
}

// LookedUp returns the selectors whose DNS answers gave a server its identity.
func (g *Guard) LookedUp(server identity.NumericIdentity) []types.NameMatch {
	return g.policy.Load().names[server]
}

// Row returns the kernel's present record of the flow. While it stays equal, so do the rules.
func (f *Flow) Row() (Row, bool) { return f.guard.lookup(f.Tuple) }

// withoutOpenTLS drops TLS rules that refuse nothing if the other end needs another parser. On
// two nodes, that traffic would pass them too.
func (p *policy) withoutOpenTLS(row Row) Row {
	egress, ingress := row.Egress.Sets[0], row.Ingress.Sets[0]
	if egress == 0 || ingress == 0 || p.Sets[egress].Parser == p.Sets[ingress].Parser {
		return row
	}

	open := func(id types.L7SetID) bool {
		return id == types.L7Everything || slices.ContainsFunc(p.Sets[id].Rules, func(r types.L7Rule) bool { return r.Everything })
	}
	keep := func(e End) End {
		if p.Sets[e.Sets[0]].Parser == types.ParserTLS && (e.Audit || open(e.Sets[0]) || open(e.Sets[1])) {
			return End{}
		}
		return e
	}
	row.Egress, row.Ingress = keep(row.Egress), keep(row.Ingress)
	return row
}
