package repository

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func balancerOf(backend, addr string) *standin.Set {
	return standin.NewSet([]*standin.Frontend{{
		Frontend: workload.Frontend{Addr: netip.MustParseAddrPort("192.0.2.20:443"), Proto: wtypes.ProtoTCP},
		Service:  "x/gateway",
		Backends: []standin.Backend{{Addr: netip.MustParseAddrPort(addr), Labels: app(backend)}},
	}})
}

func TestOnlyAChangeOfBackendsThatAltersRulesBuildsEndpoints(t *testing.T) {
	dir := t.TempDir()
	r, u := newRepository(t, dir), &told{}
	p := allowFrom("n", "client", "gateway", 80)
	p.Rules[0].Direction = types.Egress
	replace(t, r, p)
	r.SetStandIns(balancerOf("gateway", "10.0.0.1:80"))
	first := resolve(t, r, "client", 1000)
	resolve(t, r, "bystander", 1001)
	r.Observe(u)

	r.SetStandIns(balancerOf("gateway", "10.0.0.2:80"))
	require.Empty(t, u.revisions)
	require.True(t, shared(first, resolve(t, r, "client", 1000)))

	r.SetStandIns(balancerOf("other", "10.0.0.2:80"))
	require.True(t, u.affected[0](app("client")))
	require.False(t, u.affected[0](app("bystander")))
	require.Len(t, resolve(t, r, "client", 1000).Policy.Egress.Rules, 1)

	rule, _ := newRepository(t, dir).Rule(first.Policy.Egress.Rules[1].ID)
	require.Equal(t, "x/gateway", rule.Service, "its number outlives the agent")
}
