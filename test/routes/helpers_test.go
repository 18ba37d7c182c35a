package routes

import (
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
)

var (
	tcp80 = lab.Port{Proto: types.ProtoTCP, Port: 80}
	udp53 = lab.Port{Proto: types.ProtoUDP, Port: 53}
	ports = []lab.Port{tcp80, udp53}
)

// addresses returns a list like that of a pod.
func addresses(v4, v6 string) []netip.Addr {
	return []netip.Addr{netip.MustParseAddr(v4), netip.MustParseAddr(v6)}
}

// policyOf is a CiliumNetworkPolicy for one pod of the namespace t.
func policyOf(pod, rules string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: t}, spec: {endpointSelector: {matchLabels: {pod: %[1]s}}, %s}}\n", pod, rules)
}
