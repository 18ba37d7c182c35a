package parser

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
)

func TestAPodThatLooksUpManyNamesTakesNoneFromItsNeighbour(t *testing.T) {
	var p Parser
	p.names.learn(&flow.End{Pod: "x/shop", Endpoint: 1}, &flow.DNS{Query: "pay.test", Addrs: []netip.Addr{worldAddr}}, time.Now())

	last := worldAddr
	for range 2 * maxCached {
		last = last.Next()
		p.names.learn(&flow.End{Pod: "x/crawler", Endpoint: 2}, &flow.DNS{Query: "any.test", Addrs: []netip.Addr{last}}, time.Now())
	}

	require.LessOrEqual(t, len(p.names.answers), maxCached)
	require.Equal(t, []netip.Addr{worldAddr}, p.LookedUp(1, "x/shop", "pay.test"))
	require.Contains(t, p.LookedUp(2, "x/crawler", "any.test"), last)
	require.Empty(t, p.LookedUp(1, "x/successor", "pay.test"))
}
