package oracle

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// addServerNames adds those names of a rule that hold for the peer.
func (p *Proxy) addServerNames(r *types.Rule, peer end, hasDNSRule bool) {
	onlyAPIServer := r.Peers != nil
	for _, s := range r.Peers {
		onlyAPIServer = onlyAPIServer && s.Labels != nil && slices.ContainsFunc(s.Labels.Requirements(), func(q labels.Requirement) bool {
			return q.Key == labels.NameKubeAPIServer && (q.Operator == labels.Exists || q.Operator == labels.In)
		})
	}

	needsLookup := hasDNSRule && peer.outside && !onlyAPIServer && !slices.Contains(peer.extended, r)
	for _, m := range r.L7.ServerNames {
		if needsLookup && !slices.Contains(peer.labels, m.Label()) {
			continue
		}
		p.ServerNames = append(p.ServerNames, m)
		if !r.L7.DenyECH {
			p.echNames = append(p.echNames, m)
		}
	}
}

// AllowsTLS judges a ClientHello whose server name is in lower case, or empty.
func (p *Proxy) AllowsTLS(name string, encrypted bool) bool {
	patterns := p.ServerNames
	if encrypted {
		patterns = p.echNames
	}
	return p.Parser == types.ParserTLS && (p.Open || (name != "" && anyMatches(patterns, name)))
}
