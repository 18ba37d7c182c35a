package loadbalancer

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestPodsGetEveryAddressOfAServiceInEveryMode(t *testing.T) {
	const (
		all    = "[0.0.0.0/0]"
		listed = "[128.0.0.0/2]"
		others = "[0.0.0.0/1 192.0.0.0/2]"
	)
	for _, c := range []struct {
		full                    bool
		policy                  string
		balancer, rest, refusal string
	}{
		{false, "", listed, all, ""},
		{false, "allow", listed, all, ""},
		{false, "deny", listed, all, "has no effect beside kube-proxy"},
		{true, "", listed, listed, ""},
		{true, "Deny", others, others, ""},
		{true, "block", "[]", "[]", "neither allow nor deny"},
	} {
		in, s := cluster()
		in.Full, s.FromAPIServer, s.LocalOnly = c.full, true, true
		s.Exposure = &workload.Exposure{
			NodePorts: []uint16{30080}, LoadBalancers: ips("192.0.2.7 2001:db8::7"), ExternalIPs: ips("192.0.2.8 10.0.2.1"), ProxyAddresses: ips("192.0.2.9"),
			LocalOnly: !c.full, SourceRanges: []netip.Prefix{netip.MustParsePrefix("128.0.0.0/2")}, SourceRangesPolicy: c.policy,
		}
		plan := Plan(in)[0]

		var got []string
		for _, f := range plan.Exposed {
			got = append(got, fmt.Sprint(f.Addr, " ", f.Clients))
			require.Len(t, f.Backends.Used(), 3, "no traffic policy narrows the backends")
		}
		require.Equal(t, []string{"0.0.0.0:30080 " + c.rest, "192.0.2.7:80 " + c.balancer, "192.0.2.8:80 " + c.rest}, got, "%+v", c)

		refusals := strings.Join(plan.Refusals, "; ")
		require.Contains(t, refusals, c.refusal)
		require.Equal(t, c.refusal != "", strings.Contains(refusals, workload.SourceRangesAnnotation), refusals)
		require.Equal(t, c.full, len(plan.Frontends) > 1, "only without kube-proxy do the node and outside clients get them")
	}
}

func TestAPodGetsOnlyTheBackendsOfTheNodeWhoseLocalNodePortItCalls(t *testing.T) {
	in, s := cluster()
	in.Full, s.FromAPIServer = true, true
	in.Nodes = nil
	s.Exposure = &workload.Exposure{NodePorts: []uint16{30080}, LoadBalancers: ips("192.0.2.7"), LocalOnly: true}
	p := NewPlanner(in)
	p.Update()

	// The backends were there first, and n4 has none.
	for node, addresses := range map[string]string{"n2": "192.0.2.2 2001:db8::2", "n3": "192.0.2.3", "n4": "192.0.2.4"} {
		p.SetNode(nil, &workload.Node{Name: node, Addresses: ips(addresses)})
	}
	changes := p.Update()
	require.Len(t, changes, 1)

	got := map[string]string{}
	for _, f := range changes[0].New.Exposed {
		got[f.Addr.String()] = fmt.Sprint(f.Backends.Used())
	}
	const all = "[10.0.0.1:81 10.0.2.1:82 10.0.3.1:83]"
	require.Equal(t, map[string]string{
		"192.0.2.1:30080": all, // its own node, as with kube-proxy
		"192.0.2.2:30080": "[10.0.2.1:82]",
		"192.0.2.3:30080": "[10.0.3.1:83]",
		"192.0.2.7:80":    all,
	}, got)
}
