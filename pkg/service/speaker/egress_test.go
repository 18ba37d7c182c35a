package speaker

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheGatewayIsTheFittestLivingCandidate(t *testing.T) {
	const group = "198.19.0.80"
	candidates := []string{"n2", "n3"}
	fit := Member{Gateway: true}
	avoided := Member{Gateway: true, Avoid: true}
	unfit := Member{Gateway: true, Unfit: []uint32{PolicyID(group)}}
	unfitForAnother := Member{Gateway: true, Unfit: []uint32{PolicyID("another")}}

	for _, c := range []struct {
		name    string
		members map[string]Member
		want    string
	}{
		{"all releases agree on the first choice", map[string]Member{"n3": fit, "n2": fit}, "n3"},
		{"a dead one is replaced", map[string]Member{"n2": fit}, "n2"},
		{"a speaker of 0.4.0 is never chosen", map[string]Member{"n3": {Serving: true, InSync: true}}, ""},
		{"a node that is no candidate is never chosen", map[string]Member{"n1": fit}, ""},
		{"an outdated one is avoided", map[string]Member{"n3": avoided, "n2": fit}, "n2"},
		{"an outdated one beats one that cannot serve", map[string]Member{"n3": unfit, "n2": avoided}, "n2"},
		{"trouble with another group moves nothing", map[string]Member{"n3": unfitForAnother, "n2": fit}, "n3"},
		{"the last one stays, even if it cannot serve", map[string]Member{"n2": unfit}, "n2"},
	} {
		t.Run(c.name, func(t *testing.T) { require.Equal(t, c.want, Gateway(group, candidates, c.members)) })
	}
	require.Equal(t, "n3", UsualGateway(group, candidates))
}

func TestEachSuccessorHasALowerMEDThanTheDeadGateway(t *testing.T) {
	candidates := []string{"a", "b", "c", "d"}
	for i := range 100 {
		group := fmt.Sprint("192.0.2.", i)
		members := map[string]Member{"a": {Gateway: true}, "b": {Gateway: true}, "c": {Gateway: true}, "d": {Gateway: true, Avoid: true}}
		for len(members) > 1 {
			dead := Gateway(group, candidates, members)
			stale := GatewayMED(group, dead, members[dead])
			delete(members, dead)

			successor := Gateway(group, candidates, members)
			require.Less(t, GatewayMED(group, successor, members[successor]), stale)
		}
	}
}

func TestAPoolHasOnlyTheAddressesOfItsRanges(t *testing.T) {
	addr := netip.MustParseAddr
	p := Plan{Pools: map[string][]Range{"lan": {{addr("192.0.2.10"), addr("192.0.2.20")}}}}
	for text, want := range map[string]string{"192.0.2.9": "", "192.0.2.10": "lan", "192.0.2.20": "lan", "192.0.2.21": "", "fd00::1": ""} {
		require.Equal(t, want, p.PoolWith(addr(text)), text)
	}
}
