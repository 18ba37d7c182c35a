package simulate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/target"
)

// Everywhere returns the prefixes of all addresses: 0.0.0.0/0 and ::/0.
func Everywhere() []netip.Prefix { return target.Everywhere() }

// Regions splits prefixes by the blocks and excepts of the clusters' policies; see
// target.Split.
func Regions(within []netip.Prefix, clusters ...*Cluster) []target.Region {
	var blocks []netip.Prefix
	for _, c := range clusters {
		blocks = slices.AppendSeq(blocks, maps.Keys(c.Prefixes))
	}
	return splitRegions(within, blocks, clusters...)
}

func splitRegions(within, blocks []netip.Prefix, clusters ...*Cluster) []target.Region {
	return target.Split(within, blocks, func(a netip.Addr) bool {
		return slices.ContainsFunc(clusters, func(c *Cluster) bool {
			e, ok := c.ends[a]
			return ok && (!e.Labels.HasWorld() || isAPIServer(e.Labels))
		})
	})
}
