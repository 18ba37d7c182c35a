package bpf_test

import (
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
)

func followsNamesOfOnePod(s *proxied) {
	names, out, now := s.coll.Maps[podnamesmap.Name], s.p(s.A, s.far), podnamesmap.Now()
	key := podnamesmap.NewKey(uint16(s.a.id), s.a.ifindex, s.far)
	put := func(k podnamesmap.Key, expires, usedUntil uint32) {
		require.NoError(s.t, names.Put(k, podnamesmap.Entry{Identity: 500, Expires: expires, UsedUntil: usedUntil, Idle: 9000}))
	}
	prolonged := func() bool {
		var e podnamesmap.Entry
		require.NoError(s.t, names.Lookup(key, &e))
		return e.UsedUntil > now+8000
	}
	allow := line{direction: egress, identity: 500, order: orderAllow, rule: 9}
	s.policy(s.a, true, allow)
	s.policy(s.b, true, allow)
	put(podnamesmap.NewKey(key.Endpoint, key.IfIndex+1, s.far), now+3600, 0) // a former pod with this id and address
	put(key, now-2, now-2)
	s.drops(out.tcp(1000, 443, "S"), drop.Policy)

	put(key, now-2, now+3600)
	s.drops(s.p(s.B, s.far).tcp(1000, 443, "S"), drop.Policy)
	s.direct(out.tcp(1000, 443, "S"))
	require.True(s.t, prolonged())

	put(key, now+3600, 0)
	s.policy(s.a, true)
	s.drops(out.tcp(1001, 443, "S"), drop.Policy)
	require.False(s.t, prolonged(), "a denied flow is no use")

	s.policy(s.a, false) // the fast path would allow the world
	s.direct(out.tcp(1002, 443, "S"))
	require.True(s.t, prolonged())

	put(key, now+3600, 0)
	s.policy(s.a, true, redirect(egress, 0, 300)) // as a rule for any peer with server names
	s.through(out.tcp(1000, 8080, "S"))
	require.EqualValues(s.t, 500, s.row(s.A, s.far).ServerIdentity)
	require.True(s.t, prolonged())
}
