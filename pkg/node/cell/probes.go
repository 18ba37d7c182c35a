package cell

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
)

// publishProbeSources gives the identity host to the sources that Istio's ambient mode puts on the kubelet's probes.
// As with the node's own addresses, that holds only in packets which were made on the node.
func publishProbeSources(ips *ipcache.IPCache) {
	for _, source := range []string{"169.254.7.127/32", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"} {
		ips.UpsertMetadata(netip.MustParsePrefix(source), ipcache.SourceLocal, "node/ambient-probes", ipcache.Metadata{Identity: identity.ReservedHost})
	}
}
