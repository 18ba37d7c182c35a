package wireguard

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyPeersThatDifferAreWritten(t *testing.T) {
	now, key := time.Now(), PublicKey{1}
	wanted := Peer{Endpoint: netip.MustParseAddrPort("192.0.2.1:51870"), Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Keepalive: time.Second}
	roamed := netip.MustParseAddrPort("198.51.100.1:51870")
	for name, c := range map[string]struct {
		change  func(*Session)
		written int
	}{
		"nothing":                               {func(*Session) {}, 0},
		"it answers from another address":       {func(s *Session) { s.Endpoint = roamed }, 0},
		"that address has fallen silent":        {func(s *Session) { s.Endpoint, s.LastHandshake = roamed, now.Add(-sessionLifetime) }, 1},
		"another family, which has a lower MTU": {func(s *Session) { s.Endpoint = netip.MustParseAddrPort("[2001:db8::1]:51870") }, 1},
		"no addresses":                          {func(s *Session) { s.Addresses = nil }, 1},
		"no keepalive":                          {func(s *Session) { s.Keepalive = 0 }, 1},
	} {
		have := Session{Peer: wanted, LastHandshake: now}
		c.change(&have)
		changes := differences(map[PublicKey]Session{key: have}, map[PublicKey]Peer{key: wanted}, now)
		require.Len(t, changes, c.written, name)
		for _, change := range changes {
			assert.Equal(t, have.Addresses == nil, change.ReplaceAllowedIPs, "%s: replacing them loses packets", name)
		}
	}

	changes := differences(map[PublicKey]Session{key: {Peer: wanted}}, map[PublicKey]Peer{{2}: wanted}, now)
	require.Len(t, changes, 2)
	assert.Len(t, changes[0].AllowedIPs, 1, "the new key takes the address first")
	assert.True(t, changes[1].Remove)
}
