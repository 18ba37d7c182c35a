package olderagent

import (
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
)

const lookupHint = "toFQDNs counts only after a lookup through the proxy, so set chained-audit-proxy and restart the pod first"

// MarkLookups sets NeedsLookup where only the text of the rule says so.
func MarkLookups(all []gen.Disruption) {
	for i, d := range all {
		if strings.HasSuffix(d.Rule, lookupHint) {
			all[i].NeedsLookup = true
		}
	}
}
