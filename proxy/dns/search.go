package dns

import (
	"strings"

	"github.com/weirnet/weir/pkg/policy/l7"
)

// maxSearchLabels bounds the work for a forbidden name. Resolvers search only for names with
// fewer than ndots dots, which is at most 15.
const maxSearchLabels = 15

// fromSearchList reports whether a forbidden name looks like one that a resolver made from its
// search list: a name in the domains of Kubernetes, or an allowed name with a suffix. musl
// tries its next domain after NXDOMAIN, but gives up after REFUSED.
func fromSearchList(name string, sets ...*l7.Set) bool {
	if strings.Contains(name, ".svc.") || strings.HasSuffix(name, ".cluster.local") {
		return true
	}

	tried := 0
	for i := 0; i < len(name) && tried < maxSearchLabels; i++ {
		if name[i] != '.' {
			continue
		}
		if l7.MatchDNS(name[:i], sets...).Allowed {
			return true
		}
		tried++
	}
	return false
}
