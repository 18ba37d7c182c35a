package loadbalancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// exposed prints the frontends that are no cluster IPs, and the problems.
func exposed(c Cluster) string {
	c.Full = true
	var lines []string
	for _, s := range Plan(c) {
		for _, f := range s.Frontends {
			if f.Kind != ClusterIP {
				lines = append(lines, fmt.Sprint(s.Name, " ", f.Addr))
			}
		}
		lines = append(lines, s.Problems...)
	}
	return strings.Join(lines, "; ")
}

func TestAddressesForOutsideClients(t *testing.T) {
	type E = workload.Exposure
	hostPort := func(addr string, port uint16) func(*Cluster) {
		a, _ := netip.ParseAddr(addr)
		return func(c *Cluster) {
			c.Pods[0].HostPorts = []workload.HostPort{{Addr: a, Proto: types.ProtoTCP, Port: port, Target: 81}}
		}
	}
	rival := func(owner string) func(*Cluster) {
		return func(c *Cluster) {
			other := *c.Services[0]
			other.Name, other.ClusterIPs = "zoo", ips("10.96.0.2")
			c.Services, c.Owns = append(c.Services, &other), func(service string, _ workload.Frontend) bool { return service == owner }
		}
	}
	tunnel := func(c *Cluster) {
		s, port := c.Services[0], workload.NamedPort{Proto: types.ProtoUDP, Port: 8472}
		c.Tunnel, s.Ports[0].NamedPort = 8472, port
		s.Slices = []*workload.EndpointSlice{{Ports: []workload.NamedPort{port}, Endpoints: []workload.ServiceEndpoint{{Addr: ip("192.0.2.99")}}}}
	}
	apiServer := func(c *Cluster) {
		c.Permit.ExternalIPsOnNodes = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
		c.Services = append(c.Services, &workload.Service{Namespace: "default", Name: "kubernetes", Slices: []*workload.EndpointSlice{{Ports: http(80), Endpoints: endpoints{{Addr: c.Own[0]}}}}})
	}
	allocated := func(c *Cluster) { c.Services[0].FromAPIServer, c.Services[0].ClusterIPs = true, ips("10.43.0.1") }
	for name, c := range map[string]struct {
		exposure E
		change   func(*Cluster)
		want     string
	}{
		"a node port": {E{NodePorts: []uint16{30080}}, nil, "web 192.0.2.1:30080; web 127.0.0.1:30080"},
		"the Node object chooses the addresses": {E{NodePorts: []uint16{30080}}, func(c *Cluster) { c.Nodes = []*workload.Node{{Name: "n1", Addresses: ips("192.0.2.9 2001:db8::9")}} },
			"web 192.0.2.9:30080; web 127.0.0.1:30080"},
		"no number":                  {E{}, nil, "spec.ports[0] has no nodePort, and Weir assigns none"},
		"an address of both kinds":   {E{LoadBalancers: ips("192.0.2.7 192.0.2.1"), ExternalIPs: ips("192.0.2.7")}, nil, "web 192.0.2.7:80; web 192.0.2.1:80"},
		"the address of a node":      {E{ExternalIPs: ips("192.0.2.1")}, nil, "the address 192.0.2.1 is refused: it belongs to a node or an API server; an administrator can add it to the setting external-ips-on-nodes"},
		"the port of the API server": {E{ExternalIPs: ips("192.0.2.1")}, apiServer, "192.0.2.1:80/TCP is refused: it is the port of the API server"},
		"a cluster IP of the server": {E{ExternalIPs: ips("10.43.0.1")}, allocated, "the address 10.43.0.1 is refused: it is reserved for cluster IPs"},
		"a pending load balancer":    {E{}, allocated, ""},
		"a node as both kinds":       {E{LoadBalancers: ips("192.0.2.1"), ExternalIPs: ips("192.0.2.1")}, nil, "web 192.0.2.1:80"},
		"the port of the tunnel":     {E{LoadBalancers: ips("192.0.2.1")}, tunnel, "the backend 192.0.2.99 is refused: it has the port of the tunnel; 192.0.2.1:8472/UDP is refused: it is the port of the tunnel"},
		"a port of WireGuard": {E{LoadBalancers: ips("192.0.2.1")}, func(c *Cluster) { tunnel(c); c.Tunnel, c.EncryptionPort = 4789, 8471 },
			"the backend 192.0.2.99 is refused: it has the port of the tunnel; 192.0.2.1:8472/UDP is refused: it is the port of the tunnel"},
		"the port of the egress gateway": {E{LoadBalancers: ips("192.0.2.1")}, func(c *Cluster) { tunnel(c); c.Tunnel, c.EgressPort = 0, 8472 },
			"the backend 192.0.2.99 is refused: it has the port of the tunnel; 192.0.2.1:8472/UDP is refused: it is the port of the tunnel"},
		"the tunnel of a node that has a hostNetwork pod": {E{LoadBalancers: ips("192.0.2.7")}, func(c *Cluster) { tunnel(c); c.Services[0].Slices[0].Endpoints[0].Addr = c.Own[0] },
			"web 192.0.2.7:8472; the backend 192.0.2.1 is refused: it has the port of the tunnel"},
		"the address of a pod":          {E{ExternalIPs: ips("10.0.2.1")}, nil, "the address 10.0.2.1 is refused: it is an address for pods"},
		"a cluster IP":                  {E{ExternalIPs: ips("10.96.0.10")}, nil, "the address 10.96.0.10 is refused: it is reserved for cluster IPs"},
		"the metadata server":           {E{LoadBalancers: ips("169.254.169.254")}, nil, "the address 169.254.169.254 is refused: it is a link-local address"},
		"the first Service wins":        {E{ExternalIPs: ips("192.0.2.7")}, rival(""), "web 192.0.2.7:80; 192.0.2.7:80/TCP is refused: it belongs to x/web"},
		"the present owner stays":       {E{ExternalIPs: ips("192.0.2.7")}, rival("x/zoo"), "192.0.2.7:80/TCP is refused: it belongs to x/zoo; zoo 192.0.2.7:80"},
		"a host port comes later":       {E{LoadBalancers: ips("192.0.2.1")}, hostPort("192.0.2.1", 80), "web 192.0.2.1:80; 192.0.2.1:80/TCP is refused: it belongs to x/web"},
		"a host port on all addresses":  {E{ExternalIPs: ips("192.0.2.7")}, hostPort("0.0.0.0", 8080), "web 192.0.2.7:80; pod:one 192.0.2.1:8080; pod:one 127.0.0.1:8080"},
		"a host port on a foreign host": {E{ExternalIPs: ips("192.0.2.7")}, hostPort("192.0.2.7", 80), "web 192.0.2.7:80; the hostIP 192.0.2.7 is refused: it is no address of this node"},
	} {
		in, s := cluster()
		if s.Exposure = &c.exposure; s.Exposure.NodePorts == nil {
			s.Exposure.NodePorts = []uint16{0}
		}
		if c.change != nil {
			c.change(&in)
		}
		require.Equal(t, c.want, exposed(in), name)
	}
}

func TestEachTrafficPolicyCountsForItsOwnClients(t *testing.T) {
	for _, external := range []bool{false, true} {
		in, s := cluster()
		in.Full, s.LocalOnly = true, !external
		s.Exposure = &workload.Exposure{NodePorts: []uint16{30080}, LocalOnly: external, HealthPort: 30081}
		plan := Plan(in)[0]
		count := func(local bool) int { return map[bool]int{true: 1, false: 3}[local] }
		require.Len(t, plan.Frontends[0].Backends.Used(), count(!external))
		require.Len(t, plan.Frontends[1].Backends.Used(), 3)
		require.Len(t, plan.Frontends[1].Outside.Backends.Used(), count(external))
		require.Nil(t, plan.Frontends[2].Outside, "localhost")
		require.Equal(t, &Health{30081, 1}, plan.Health)
	}
}

func TestMaglevSharesEquallyAndMovesFewSlots(t *testing.T) {
	const size = 16381
	rapid.Check(t, func(t *rapid.T) {
		var all []netip.AddrPort
		for _, port := range slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.Uint16(), 2, 40, rapid.ID).Draw(t, "ports"))) {
			all = append(all, netip.AddrPortFrom(ip("10.0.0.1"), port))
		}
		gone := rapid.IntRange(0, len(all)-1).Draw(t, "gone")
		rest := slices.Delete(slices.Clone(all), gone, gone+1)
		before, after := Maglev(all, size), Maglev(rest, size)
		shares, moved := make([]int, len(all)), 0
		for slot, i := range before {
			if shares[i]++; all[i] != rest[after[slot]] {
				moved++
			}
		}
		require.LessOrEqual(t, slices.Max(shares)-slices.Min(shares), 1)
		require.LessOrEqual(t, moved, 2*size/len(all))
	})
}
