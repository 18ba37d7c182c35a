package loadbalancer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

type endpoints = []workload.ServiceEndpoint

var ip = netip.MustParseAddr

func ips(text string) (out []netip.Addr) {
	for _, a := range strings.Fields(text) {
		out = append(out, ip(a))
	}
	return out
}

func http(port uint16) []workload.NamedPort {
	return []workload.NamedPort{{Name: "http", Proto: types.ProtoTCP, Port: port}}
}

// cluster has the nodes n1 and n2 in zone a, n3 in zone b, and one Service.
func cluster() (Cluster, *workload.Service) {
	s := &workload.Service{Namespace: "x", Name: "web", Selector: map[string]string{"app": "web"},
		Ports: []workload.ServicePort{{NamedPort: http(80)[0], Target: workload.PortRef{Name: "http"}}}}
	s.ClusterIPs = ips("10.96.0.1")
	c := Cluster{Node: "n1", Own: ips("192.0.2.1"), Pools: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, Services: []*workload.Service{s}}
	c.Ranges = []netip.Prefix{netip.MustParsePrefix("10.96.0.0/12"), netip.MustParsePrefix("fd00::/8")}
	for name, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} {
		c.Nodes = append(c.Nodes, &workload.Node{Name: name, Labels: map[string]string{"topology.kubernetes.io/zone": zone}})
	}
	c.Nodes[0].PodCIDRs = []netip.Prefix{netip.MustParsePrefix("10.0.9.0/24")}
	web := workload.LabelsOf(s.Selector)
	c.Pods = []*workload.Pod{
		{Namespace: "x", Name: "one", Node: "n1", Labels: web, NamedPorts: http(81), IPs: ips("10.0.0.1 fd00::1")},
		{Namespace: "x", Name: "two", Node: "n2", Labels: web, NamedPorts: http(82), IPs: ips("10.0.2.1")},
		{Namespace: "x", Name: "three", Node: "n3", Labels: web, NamedPorts: http(83), IPs: ips("10.0.3.1")},
		{Namespace: "x", Name: "starting", Node: "n3", Labels: web, NamedPorts: http(84), IPs: ips("10.0.3.2"), Condition: workload.NotReady},
		{Namespace: "x", Name: "portless", Node: "n3", Labels: web, IPs: ips("10.0.3.3")},
		{Namespace: "y", Name: "foreign", Node: "n1", Labels: web, NamedPorts: http(80), IPs: ips("10.0.0.2")},
		{Namespace: "x", Name: "host", Node: "n1", HostNetwork: true, IPs: c.Own},
	}
	return c, s
}

func TestFrontendsAndSelectedPods(t *testing.T) {
	type S = *workload.Service
	for name, c := range map[string]struct {
		change     func(S)
		used, says string
	}{
		"each pod has its own number of a named port": {func(S) {}, "10.0.0.1:81 10.0.2.1:82 10.0.3.1:83", ""},
		"a number needs no port in the pod":           {func(s S) { s.Ports[0].Target = workload.PortRef{Number: 9} }, "10.0.0.1:9 10.0.2.1:9 10.0.3.1:9 10.0.3.3:9", ""},
		"pods that are not ready may be published":    {func(s S) { s.PublishNotReady = true }, "10.0.0.1:81 10.0.2.1:82 10.0.3.1:83 10.0.3.2:84", ""},
		"each family has its backends":                {func(s S) { s.LocalOnly, s.ClusterIPs = true, ips("fd96::1 10.96.0.1") }, "[fd00::1]:81 10.0.0.1:81", ""},
		"the zone is preferred":                       {func(s S) { s.PreferZone = true }, "10.0.0.1:81 10.0.2.1:82", ""},
		"the node is preferred":                       {func(s S) { s.PreferZone, s.PreferNode = true, true }, "10.0.0.1:81", ""},
		"no selector selects no pod":                  {func(s S) { s.Selector = nil }, "", ""},
		"headless":                                    {func(s S) { s.Headless = true }, "", "headless"},
		"another proxy":                               {func(s S) { s.Labels = map[string]string{proxyName: "other"} }, "", "another proxy"},
		"no cluster IP":                               {func(s S) { s.ClusterIPs = nil }, "", "no spec.clusterIP"},
		"SCTP cannot change its port":                 {func(s S) { s.Ports[0].Proto, s.Ports[0].Target.Name, s.Ports[0].Target.Number = types.ProtoSCTP, "", 9 }, "", "make port and targetPort equal"},
		"a port counts once":                          {func(s S) { s.LocalOnly, s.Ports = true, append(s.Ports, s.Ports...) }, "10.0.0.1:81", "spec.ports[1] repeats"},
		"the pool cannot be taken":                    {func(s S) { s.ClusterIPs = ips("10.0.0.99") }, "", "address for pods"},
		"the prefix of a node cannot be taken":        {func(s S) { s.ClusterIPs = ips("10.0.9.9") }, "", "address for pods"},
		"a mistake is passed on":                      {func(s S) { s.Invalid = "wrong" }, "", "wrong"},
		"a remote pod cannot be taken":                {func(s S) { s.ClusterIPs = ips("10.0.2.1") }, "", "address for pods"},
		"a node cannot be taken":                      {func(s S) { s.ClusterIPs = ips("192.0.2.1") }, "", "address of a node"},
		"the metadata server cannot be taken":         {func(s S) { s.ClusterIPs = ips("169.254.169.254") }, "", "link-local"},
	} {
		in, s := cluster()
		c.change(s)
		got := Plan(in)[0]
		var used []string
		for _, f := range got.Frontends {
			for _, b := range f.Backends.Used() {
				used = append(used, b.String())
			}
		}
		require.Equal(t, c.used, strings.Join(used, " "), name)
		says := got.Note + strings.Join(got.Problems, "")
		require.Contains(t, says, c.says, name)
		require.Equal(t, c.says == "", says == "", name)
	}
}

func TestBackendsOfSlices(t *testing.T) {
	a, b, node := ip("10.1.0.1"), ip("10.1.0.2"), ip("192.0.2.1")
	const terminating, notReady = workload.Terminating, workload.NotReady
	here, there := []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		local bool
		list  endpoints
		want  string // a part of each backend's reason
	}{
		"T23 the better condition counts":       {false, endpoints{{Addr: a, Condition: terminating}, {Addr: a}, {Addr: b}}, "used,used"},
		"a ready one replaces terminating ones": {false, endpoints{{Addr: a, Condition: terminating}, {Addr: b}}, "terminating,used"},
		"terminating ones are the last resort":  {false, endpoints{{Addr: a, Condition: terminating}, {Addr: b, Condition: notReady}}, "used,not ready"},
		"Local takes a terminating local one":   {true, endpoints{{Addr: a, Node: "n1", Condition: terminating}, {Addr: b, Node: "n2"}}, "used,Local"},
		"Local does not fall back":              {true, endpoints{{Addr: b, Node: "n2"}}, "Local"},
		"hints are followed":                    {false, endpoints{{Addr: a, ForZones: there}, {Addr: b, ForZones: here}}, "other zones,used"},
		"a missing hint voids all":              {false, endpoints{{Addr: a}, {Addr: b, ForZones: here}}, "used,used"},
		"hints for others only are void":        {false, endpoints{{Addr: a, ForZones: there}}, "used"},
		"a ready peer is preferred":             {false, endpoints{{Addr: a}, {Addr: b, Preferred: true}}, "affinity is remote,used"},
		"a peer on standby is not preferred":    {false, endpoints{{Addr: a}, {Addr: b, Preferred: true, Condition: notReady}}, "used,not ready"},
		"a draining peer is not preferred":      {false, endpoints{{Addr: a}, {Addr: b, Preferred: true, Condition: terminating}}, "used,terminating"},
		"Local goes before a preferred peer":    {true, endpoints{{Addr: a, Node: "n1"}, {Addr: b, Preferred: true}}, "used,Local"},
		"G26 special addresses are refused": {false, endpoints{{Addr: ip("0.0.0.0")}, {Addr: ip("10.96.0.1")}, {Addr: ip("127.0.0.1")}, {Addr: ip("169.254.169.254")}, {Addr: ip("224.0.0.1")}},
			"unspecified,cluster IP,loopback,link-local,multicast"},
		"a node serves":            {false, endpoints{{Addr: node}}, "used"},
		"a hostNetwork pod serves": {false, endpoints{{Addr: node, Pod: "x/host"}}, "used"},
	} {
		in, s := cluster()
		s.LocalOnly = c.local
		for _, e := range c.list {
			s.Slices = append(s.Slices, &workload.EndpointSlice{Ports: http(8080), Endpoints: endpoints{e}})
		}
		got, want := Plan(in)[0].Frontends[0].Backends, strings.Split(c.want, ",")
		require.Len(t, got, len(want), name)
		for i, b := range got {
			require.Contains(t, cmp.Or(b.Unused, "used"), want[i], name)
			require.Equal(t, want[i] == "used", b.Unused == "", name)
			require.EqualValues(t, 8080, b.Addr.Port(), name)
		}
		slices.Reverse(s.Slices)
		require.Equal(t, got, Plan(in)[0].Frontends[0].Backends, name)
	}
}

func TestOneRefusedBackendDoesNotHideTheOthersFromPolicy(t *testing.T) {
	in, s := cluster()
	s.FromAPIServer, s.Slices = true, []*workload.EndpointSlice{{Ports: http(80), Endpoints: endpoints{{Addr: s.ClusterIPs[0]}}}}
	require.Empty(t, Plan(in)[0].Frontends)
	s.Slices[0].Endpoints = append(s.Slices[0].Endpoints, workload.ServiceEndpoint{Addr: ip("10.0.2.1")})
	require.Len(t, Plan(in)[0].Frontends, 1)
}

func TestTheAPIServerMayBeANodeAndAClusterIPHasOneOwner(t *testing.T) {
	in, s := cluster()
	server := *s
	server.Namespace, server.Name = "default", "kubernetes"
	server.Slices = []*workload.EndpointSlice{{Ports: http(6443), Endpoints: endpoints{{Addr: in.Own[0]}}}}
	in.Services = append(in.Services, &server)
	got := Plan(in)
	require.Equal(t, []netip.AddrPort{netip.AddrPortFrom(in.Own[0], 6443)}, got[0].Frontends[0].Backends.Used())
	require.Empty(t, got[1].Frontends)
	require.Equal(t, []string{"the cluster IP 10.96.0.1 is refused: it belongs to Service default/kubernetes"}, got[1].Problems)
}

func TestANewOrWrongServiceTakesNoClusterIPFromAnother(t *testing.T) {
	in, s := cluster()
	want, other := Plan(in)[0], *s
	other.Namespace, other.Invalid = "a", "wrong"
	in.Services = append(in.Services, &other)
	require.Equal(t, want, Plan(in)[1])

	other.Invalid = ""
	in.Owns = func(key string, f workload.Frontend) bool { return key == s.Key() && f == want.Frontends[0].Frontend }
	got := Plan(in)
	require.Equal(t, want, got[1])
	require.Empty(t, got[0].Frontends)
	require.Contains(t, got[0].Problems[0], "belongs to Service x/web")
}

func TestOnlyClusterIPsInTheRangesGetFrontends(t *testing.T) {
	c, s := cluster()
	c.Ranges, s.ClusterIPs = nil, ips("10.96.0.1 2001:db8::1")
	off := Plan(c)[0]
	require.Empty(t, off.Frontends)
	require.Empty(t, off.Problems)
	require.Contains(t, off.Note, "service-cidrs")

	c.Ranges = []netip.Prefix{netip.MustParsePrefix("10.96.0.0/12")}
	on := Plan(c)[0]
	require.Len(t, on.Frontends, 1)
	require.Equal(t, []string{"the cluster IP 2001:db8::1 is refused: it is outside the agent's service-cidrs"}, on.Problems)
}
