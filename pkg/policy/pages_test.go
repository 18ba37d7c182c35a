package policy

import (
	"maps"
	"net/netip"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestPagesAgreeWithAMapOfPods(t *testing.T) {
	names := []types.NamedPort{{Name: "a", Proto: 6}, {Name: "b", Proto: 6}}
	addr := rapid.Custom(func(t *rapid.T) netip.Addr {
		third, last := rapid.ByteRange(0, 2).Draw(t, "page"), rapid.SampledFrom([]byte{0, 1, 2, 128, 255}).Draw(t, "last")
		if rapid.Bool().Draw(t, "IPv4") {
			return netip.AddrFrom4([4]byte{10, 0, third, last})
		}
		return netip.AddrFrom16([16]byte{0xfd, 14: third, 15: last})
	})
	pod := rapid.Custom(func(t *rapid.T) Pod {
		return Pod{Identity: identity.NumericIdentity(rapid.IntRange(1000, 1001).Draw(t, "identity")),
			NamedPorts: rapid.MapOf(rapid.SampledFrom(names), rapid.Uint16Range(1, 2)).Draw(t, "ports")}
	})
	rapid.Check(t, func(t *rapid.T) {
		x, pods := NewIndex(nil), map[netip.Addr]Pod{}
		versions := map[*Index]map[netip.Addr]Pod{}
		for range 5 {
			e := Events{Pods: rapid.MapOf(addr, pod).Draw(t, "pods"), GonePods: rapid.SliceOf(addr).Draw(t, "gone")}
			for _, a := range e.GonePods {
				delete(pods, a)
			}
			maps.Copy(pods, e.Pods)
			x, _ = x.Apply(e)
			versions[x] = maps.Clone(pods)
		}
		a := addr.Draw(t, "in the block")
		block := netip.PrefixFrom(a, a.BitLen()-rapid.SampledFrom([]int{0, 1, 7, 8, 9, 16}).Draw(t, "free bits")).Masked()
		for x, pods := range versions {
			require.Equal(t, len(pods), x.PodCount())
			_, has := pods[a]
			_, found := x.Pod(a)
			require.Equal(t, has, found)
			want, got := map[netip.Addr]uint16{}, map[netip.Addr]uint16{}
			for a, p := range pods {
				require.Equal(t, p.Identity, x.pod(a).Identity)
				require.True(t, maps.Equal(p.NamedPorts, x.pod(a).NamedPorts))
				if number, gives := p.NamedPorts[names[0]]; gives && block.Contains(a) {
					want[a] = number
				}
			}
			x.eachGiver(&types.CIDRPeer{Prefix: block, Pods: true}, names[0], func(a netip.Addr, number uint16) { got[a] = number })
			require.Equal(t, want, got)
		}
	})
}

func TestPodsOfAnIdentityShareTheirPortsAlsoIfTheyComeOneByOne(t *testing.T) {
	x, addrs := NewIndex(nil), []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.1.1")}
	for _, a := range addrs {
		x, _ = x.Apply(Events{Pods: map[netip.Addr]Pod{a: {Identity: 1000, NamedPorts: types.NamedPorts{{Name: "a", Proto: 6}: 80}}}})
	}
	require.Equal(t, reflect.ValueOf(x.pod(addrs[0]).NamedPorts).Pointer(), reflect.ValueOf(x.pod(addrs[1]).NamedPorts).Pointer())
}
