package suggest

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
)

// tlsPrefix marks a server name among requests. No method and no DNS name has a colon.
const tlsPrefix = "tls:"

// portRule returns a member of toPorts, still without ports, that allows the requests.
func (m *maker) portRule(s subject, p port, seen requests) api.PortRule {
	var names []string
	listable := len(seen) <= maxRequests
	for _, r := range slices.Sorted(maps.Keys(seen)) {
		name, isTLS := strings.CutPrefix(r, tlsPrefix)
		if isTLS {
			names = append(names, name)
		}
		match, err := types.ParseNameMatch(name)
		listable = listable && isTLS && err == nil && !match.IsPattern()
	}

	switch {
	case names == nil:
		return api.PortRule{Rules: m.l7Rules(s, p, seen)}
	case listable:
		return api.PortRule{ServerNames: names}
	}
	m.subjectNote(s, "the connections on %d/%s have too many server names, or some have none, so the whole port is allowed", p.number, p.proto)
	return api.PortRule{}
}
