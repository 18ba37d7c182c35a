package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestIdentitiesThatShareRunsAreFoundAndLeaveNothing(t *testing.T) {
	a, b := labels.New("k8s", "a", "1"), labels.New("k8s", "b", "1")
	one, both := labels.Equals(a), labels.Equals(a).With(labels.Equals(b).Requirements()...)
	sets := []labels.LabelArray{{a}, {b}, {a, b}, {labels.New("container", "a", "1"), a}}
	peers := []types.Peer{{Labels: &one}, {Labels: &both}}
	for _, text := range []string{"0.0.0.0/0", "255.128.0.0/9", "255.255.255.255/32", "::/0", "fd00::ff80/121", "fd00::ffff/128"} {
		p := netip.MustParsePrefix(text)
		sets = append(sets, labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr())))
		peers = append(peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: p}})
	}
	number := rapid.Map(rapid.IntRange(250, 250+2*runLength), func(n int) identity.NumericIdentity { return identity.NumericIdentity(n) })
	some := rapid.MapOf(number, rapid.SampledFrom(sets))
	rapid.Check(t, func(t *rapid.T) {
		x, _ := NewIndex(nil).Apply(Events{Select: peers})
		for range 8 {
			x, _ = x.Apply(Events{Added: some.Draw(t, "added"), Removed: some.Draw(t, "removed")})
			for _, p := range peers {
				want := slices.DeleteFunc(x.Identities().IDs(), func(id identity.NumericIdentity) bool { return !x.get(id).matches(p) })
				kept, _ := x.Matches(p)
				require.ElementsMatch(t, want, kept)
				require.ElementsMatch(t, want, x.found(p))
			}
		}
		x, _ = x.Apply(Events{Removed: x.Identities()})
		require.Zero(t, tablesOf(x).terms.Len())
	})
}

// The tables cut a key after 65,535 bytes, which a few thousand excepts or values exceed.
func TestPeersWithLongListsSelectAndLeaveNothing(t *testing.T) {
	var blocklist []netip.Prefix
	var apps []string
	for i := range 6000 {
		blocklist = append(blocklist, netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, byte(i / 256), byte(i)}), 32))
		apps = append(apps, fmt.Sprint("application-", i))
	}

	except := func(list []netip.Prefix) types.Peer {
		return types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.MustParsePrefix("0.0.0.0/0"), Except: list}}
	}
	notIn := func(list []string) types.Peer {
		s := labels.NewSelector(labels.Requirement{Source: "k8s", Key: "app", Operator: labels.NotIn, Values: list})
		return types.Peer{Labels: &s}
	}
	last := blocklist[5999]

	for name, c := range map[string]struct {
		without, with types.Peer // they differ only in whether they select the identity
		identity      labels.LabelArray
	}{
		"excepts": {except(blocklist), except(blocklist[:5999]), labels.NewLabelArray(labels.CIDRLabel(last), labels.WorldLabel(last.Addr()))},
		"values":  {notIn(apps), notIn(apps[:5999]), labels.LabelArray{labels.New("k8s", "app", apps[5999])}},
	} {
		t.Run(name, func(t *testing.T) {
			peers := []types.Peer{c.without, c.with}
			x, _ := NewIndex(nil).Apply(Events{Select: peers})
			x, _ = x.Apply(Events{Added: identity.IdentityMap{300: c.identity}})

			selected, _ := x.Matches(c.without)
			require.NotContains(t, selected, identity.NumericIdentity(300))
			selected, _ = x.Matches(c.with)
			require.Contains(t, selected, identity.NumericIdentity(300))

			x, _ = x.Apply(Events{Unselect: peers})
			require.Zero(t, tablesOf(x).selections.Len())
			require.Zero(t, tablesOf(x).watchers.Len())
		})
	}
}
