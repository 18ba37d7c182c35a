package simulate

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

func inRegion(r target.Region, a netip.Addr) bool {
	return r.Prefix.Contains(a) && !slices.ContainsFunc(r.Except, func(p netip.Prefix) bool { return p.Contains(a) })
}

func TestEveryOutsideAddressIsInOneRegionAndLikeItsSample(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first := rapid.SampledFrom(addrs("10.77.0.0", "fd00:77::", "255.255.255.240", "::")).Draw(t, "first")
		all := []netip.Addr{first}
		for i := range 15 {
			all = append(all, all[i].Next())
		}
		prefix := rapid.Custom(func(t *rapid.T) netip.Prefix {
			return netip.PrefixFrom(rapid.SampledFrom(all).Draw(t, "address"), first.BitLen()-rapid.IntRange(0, 4).Draw(t, "size")).Masked()
		})
		s := village()
		for _, p := range rapid.SliceOfN(prefix, 0, 8).Draw(t, "blocks") {
			s.Policies[0].Rules[0].Peers = append(s.Policies[0].Rules[0].Peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: p}})
		}
		c := clusterOf(t, s)
		within := rapid.OneOf(prefix, rapid.SampledFrom(Everywhere())).Draw(t, "within")
		regions := Regions([]netip.Prefix{within}, c)
		for _, r := range regions {
			require.True(t, inRegion(r, r.Addr) && within.Contains(r.Addr) && c.End(r.Addr).Labels.HasWorld(), "%s: %s", r, r.Addr)
		}
		for _, a := range all {
			if within.Contains(a) && c.End(a).Labels.HasWorld() {
				holding := slices.DeleteFunc(slices.Clone(regions), func(r target.Region) bool { return !inRegion(r, a) })
				require.Len(t, holding, 1, "%s", a)
				require.Equal(t, c.End(a).Identity, c.End(holding[0].Addr).Identity, "%s", a)
			}
		}
	})
}
