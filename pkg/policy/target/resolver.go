package target

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// OpenResolver is a DNS rule that lets a pod choose any outside resolver. The proxy learns no address from such a server.
type OpenResolver struct {
	Rule       policytypes.RuleRef
	AlsoInside bool // the rule covers the cluster's resolvers too, whose answers count
}

// OpenResolverFor returns such a rule for a name, unless some DNS rule for that name selects a resolver inside the cluster.
func OpenResolverFor(egress *policy.DirectionPolicy, name policytypes.NameMatch) (open OpenResolver, found bool) {
	overlaps := func(m policytypes.NameMatch) bool { return m.Matches(name.Example()) || name.Matches(m.Example()) }
	for i := range egress.Rules {
		r := &egress.Rules[i]
		if r.L7 == nil || !slices.ContainsFunc(r.L7.DNS, overlaps) {
			continue
		}
		if slices.ContainsFunc(r.Peers, namesInsideServer) {
			return OpenResolver{}, false
		}

		if egress.L7Set([]*policy.ResolvedRule{r}).Rules[0].AnyServer {
			open.Rule, found = r.Ref, true
			open.AlsoInside = open.AlsoInside || r.Peers == nil || slices.ContainsFunc(r.Peers, policy.IsWildcard)
		}
	}
	return open, found
}

// namesInsideServer reports whether a peer selects only pods, nodes or a node's DNS cache.
func namesInsideServer(p policytypes.Peer) bool {
	if p.CIDR != nil {
		return p.CIDR.Prefix.Addr().IsLinkLocalUnicast()
	}

	isWorld := func(r labels.Requirement) bool {
		return r.Source == labels.SourceReserved && strings.HasPrefix(r.Key, labels.NameWorld)
	}
	return !policy.IsWildcard(p) && p.Name == "" && !slices.ContainsFunc(p.Labels.Requirements(), isWorld)
}

// resolverCondition says which lookups count, if a rule for a DNS name allows the connection and the source may ask any resolver.
func (a Answer) resolverCondition() string {
	j, source := a.Explanation.Egress, a.From.Policy
	if a.To.LookedUp == "" || j == nil || source == nil || j.Verdict != policytypes.Allow {
		return ""
	}

	allowsByName := func(r policy.ResolvedRule) bool {
		hasName := func(p policytypes.Peer) bool { return p.Name != "" && p.Name.Matches(a.To.LookedUp) }
		return r.Ref.Key() == j.Rule.Ref.Key() && slices.ContainsFunc(r.Peers, hasName)
	}
	if !slices.ContainsFunc(source.Egress.Rules, allowsByName) {
		return ""
	}

	open, found := OpenResolverFor(&source.Egress, policytypes.NameMatch(policytypes.CanonicalName(a.To.LookedUp)))
	if !found {
		return ""
	}
	return fmt.Sprintf("this holds only if the pod's resolver is inside the cluster or among dns-servers, because %s does not name it; "+
		"see https://weirnet.github.io/weir/l7/#which-servers-count", open.Rule)
}
