package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/types"
)

func TestASenderLastsUntilItIsSilentOrItsPrefixMoves(t *testing.T) {
	prefix, node := netip.MustParsePrefix("10.0.2.0/24"), netip.MustParseAddr("192.0.2.2")
	at := func(via netip.Addr) map[netip.Prefix]*Path {
		return map[netip.Prefix]*Path{prefix: {Prefix: prefix, hop: route.Hop{Via: via, IfIndex: 2}}}
	}
	own, router := ruleset.Owner{Prefix: prefix, IfIndex: 2, MAC: types.MAC{2, 1}}, ruleset.Owner{Prefix: prefix, IfIndex: 2, MAC: types.MAC{2, 2}}
	left := func(neighbours map[netip.Prefix]*Path, after time.Duration, stored ...ruleset.Owner) []ruleset.Owner {
		c := Cluster{senders: restoreSenders(stored, at(node)), macs: map[link.Neighbour]types.MAC{{IfIndex: 2, Addr: node}: own.MAC}}
		c.expireSenders(neighbours, time.Now().Add(after))
		var r ruleset.Rules
		c.addSenders(&r)
		return r.Owners
	}
	require.Equal(t, []ruleset.Owner{router}, left(at(node), senderRefresh, own, router))
	require.Empty(t, left(at(node), senderExpiry+time.Second, own, router))
	require.Empty(t, left(at(node.Next()), 0, own, router), "another node has the prefix")
	require.Empty(t, left(nil, 0, own, router), "the node is gone")
	require.Empty(t, left(at(node), 0, router), "the former MAC of the node")
}
