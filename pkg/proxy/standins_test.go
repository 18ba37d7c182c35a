package proxy

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func TestTheLoadBalancerOfATenantsServerSharesNoAnswers(t *testing.T) {
	for namespace, want := range map[string]level{"b": own, "kube-system": shared} {
		j, _ := newJudge(t, outside, "toEndpoints: [{matchLabels: {app: dns}}],"+dnsRule)
		pod := (*j.pods.Load())()[0]
		pod.Policy = pod.Policy.WithStandIns(standin.NewSet([]*standin.Frontend{{
			Frontend: workload.Frontend{Addr: netip.AddrPortFrom(address, dnsPort), Proto: types.ProtoUDP},
			Service:  namespace + "/dns",
			Backends: []standin.Backend{{Addr: netip.MustParseAddrPort("10.0.0.1:53"), Labels: podLabels(namespace)}},
		}}))
		j.Start(func() []TrustPod { return []TrustPod{pod} })

		require.Equal(t, want, levelOf(j, new(resolverOf(outside))), namespace)
	}
}
