package proposal

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

// LookupComment stands beside a DNS rule that was added for toFQDNs.
const LookupComment = "lookups pass the proxy, so that toFQDNs learns the addresses"

// Lookups returns what a new DNS rule must allow, so that toFQDNs rules for some names open an address; nil: none is needed.
// A client's first DNS rule must not refuse its other lookups. Beside an existing one, a rule must not allow more.
func Lookups(allowed []types.NameMatch, names ...string) []string {
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return types.Selecting(allowed, types.NameMatch(name).Example()) != nil
	})

	switch {
	case len(missing) == 0:
		return nil
	case len(allowed) == 0:
		return []string{string(types.AnyName)}
	}
	return missing
}
