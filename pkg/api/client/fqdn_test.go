package client

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

func names(context.Context) (fqdn.View, error) {
	return fqdn.View{Selectors: []fqdn.Selector{{Match: "*.test"}}, Records: []fqdn.Record{
		{Name: wire.Name{Name: "a.test", Addr: netip.MustParseAddr("2001:db8::1")}},
		{Name: wire.Name{Name: "b.test", Addr: netip.MustParseAddr("203.0.113.1")}},
	}}, nil
}

func cleanNames(_ context.Context, match types.NameMatch) (int, error) {
	return map[types.NameMatch]int{"a.test": 1}[match], nil
}

func tryNames(t *testing.T, c *Client) {
	for match, want := range map[string]int{"": 2, "*.test": 2, "A.test.": 1, "2001:db8::1": 1, "203.0.113.1": 1, "c.test": 0} {
		got, err := c.FQDNs(t.Context(), match)
		require.NoError(t, err)
		require.Len(t, got.Addresses, want, match)
	}
	_, err := c.FQDNs(t.Context(), "http://a")
	require.Equal(t, v1.CodeInvalid, v1.CodeOf(err))
	cleaned, err := c.CleanFQDNs(t.Context(), "A.test.")
	require.NoError(t, err)
	require.Equal(t, 1, cleaned.Addresses)
	_, err = c.CleanFQDNs(t.Context(), "http://a")
	require.Equal(t, v1.CodeInvalid, v1.CodeOf(err))
	_, err = c.Why(t.Context(), "shop/web", "10.0.0.9", "80", "", Request{HTTP: "GET /", Headers: []string{"A: b,c", "no colon"}})
	require.ErrorContains(t, err, `"no colon" is not a header`)
}
