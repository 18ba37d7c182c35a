package history

import "net/netip"

// These addresses are reserved for examples.
var (
	unlistedIPv4 = netip.MustParseAddr("192.0.2.0")
	unlistedIPv6 = netip.MustParseAddr("2001:db8::")
)

// WithUnlistedClients returns a copy of the row without the address of its outside client.
func (r *Row) WithUnlistedClients() *Row {
	row := *r
	row.Example.FromAddr = unlistedIPv4
	if r.IPv6 {
		row.Example.FromAddr = unlistedIPv6
	}

	row.From = &End{Labels: r.From.Labels, Prefix: netip.PrefixFrom(row.Example.FromAddr, 0).Masked()}
	return &row
}

// HasUnlistedClients recognises a result of WithUnlistedClients.
func (r *Row) HasUnlistedClients() bool {
	return r.From.Prefix.Bits() == 0 && (r.Example.FromAddr == unlistedIPv4 || r.Example.FromAddr == unlistedIPv6)
}
