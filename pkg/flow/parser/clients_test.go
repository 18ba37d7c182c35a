package parser

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/types"
)

func TestAForwardedClientGetsItsAddressOrBecomesAnonymous(t *testing.T) {
	const (
		recordedPort, evictedPort = 1000, 1001
		block                     = identity.NumericIdentity(identity.ScopeLocal) + 1
	)
	given, own := netip.MustParseAddr("10.244.1.0"), netip.MustParseAddr("203.0.113.10")
	p := &Parser{ClientOf: func(_ types.Proto, from, _ netip.AddrPort) (netip.Addr, bool) {
		if from == netip.AddrPortFrom(given, recordedPort) {
			return own, true
		}
		return netip.Addr{}, from.Addr() == given
	}}
	inBlock := func(a netip.Addr, port uint16) monitor.Peer {
		return monitor.Peer{Addr: a, Port: port, Identity: block, PrefixIdentity: block}
	}
	anonymous := func(port uint16) monitor.Peer {
		return monitor.Peer{Addr: given, Port: port, Identity: identity.ReservedWorldIPv4, PrefixIdentity: identity.ReservedForwardedIPv4}
	}

	for name, c := range map[string]struct{ judged, want monitor.Peer }{
		"recorded":                 {inBlock(given, recordedPort), inBlock(own, recordedPort)},
		"evicted since":            {inBlock(given, evictedPort), anonymous(evictedPort)},
		"judged before its record": {anonymous(recordedPort), anonymous(recordedPort)},
		"not forwarded":            {inBlock(own, evictedPort), inBlock(own, evictedPort)},
	} {
		p.revealClient(types.ProtoTCP, &c.judged, &monitor.Peer{})
		require.Equal(t, c.want, c.judged, name)
	}
}
