package loadbalancer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// dice makes objects with few names and addresses, so that they collide.
type dice struct{ *rand.Rand }

func (d dice) one(in int) bool         { return d.IntN(in) == 0 }
func (d dice) name(kind string) string { return fmt.Sprint(kind, d.IntN(4)) }
func (d dice) address() netip.Addr {
	return ip(fmt.Sprintf("%s.%d", []string{"10.0.0", "10.0.1", "10.96.0", "10.96.0", "192.0.2", "198.51.100"}[d.IntN(6)], 1+d.IntN(3)))
}

func (d dice) node() *workload.Node {
	n := &workload.Node{Name: d.name("n"), Addresses: []netip.Addr{d.address()}, Labels: map[string]string{zoneLabel: fmt.Sprint(d.IntN(2))}}
	if d.one(3) {
		n.PodCIDRs = []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", d.IntN(2)))}
	}
	return n
}

func (d dice) pod() *workload.Pod {
	p := &workload.Pod{Namespace: "x", Name: d.name("p"), Node: d.name("n"), IPs: []netip.Addr{d.address()}, NamedPorts: http(81),
		Labels: workload.LabelsOf(map[string]string{"app": fmt.Sprint(d.IntN(2))})}
	if d.one(3) {
		p.HostPorts = []workload.HostPort{{Proto: types.ProtoTCP, Port: uint16(30000 + d.IntN(2)), Target: 81}}
	}
	return p
}

func (d dice) service() *workload.Service {
	s := &workload.Service{Namespace: "x", Name: d.name("s"), FromAPIServer: d.one(2),
		Ports: []workload.ServicePort{{NamedPort: http(80)[0], Target: workload.PortRef{Name: "http"}}}}
	if d.one(6) {
		s.Namespace, s.Name = "default", "kubernetes"
	}
	s.ClusterIPs, s.PreferZone = []netip.Addr{d.address()}, d.one(3)
	if d.one(2) {
		s.Selector = map[string]string{"app": fmt.Sprint(d.IntN(2))}
	} else {
		s.Slices = []*workload.EndpointSlice{{Ports: http(81), Endpoints: endpoints{{Addr: d.address(), Node: d.name("n"), ForZones: []string{"0"}}, {Addr: d.address(), ForZones: []string{"1"}}}}}
	}
	if d.one(2) {
		s.Exposure = &workload.Exposure{NodePorts: []uint16{uint16(30000 + d.IntN(3))}, ExternalIPs: []netip.Addr{d.address()}, LoadBalancers: []netip.Addr{d.address()}}
		if d.one(3) {
			s.Exposure.LocalOnly, s.Exposure.HealthPort = true, uint16(30000+d.IntN(4))
		}
	}
	return s
}

// replace stores an object or deletes the one with its key, and returns the former and the new version.
func replace[T any](all map[string]*T, key string, object *T, deleted bool) (old, now *T) {
	if old = all[key]; deleted && old != nil {
		delete(all, key)
		return old, nil
	}
	all[key] = object
	return old, object
}

func TestPlansByChangeEqualAFreshPlanAfterEveryStep(t *testing.T) {
	for seed := range uint64(100) {
		d := dice{rand.New(rand.NewPCG(seed, 2))}
		owners := map[workload.Frontend]string{} // as the kernel has them
		c := Cluster{Node: "n1", Own: ips("192.0.2.1"), Ranges: []netip.Prefix{netip.MustParsePrefix("10.96.0.0/12")}, Full: seed%2 == 0, Announce: true,
			Owns: func(service string, f workload.Frontend) bool { return owners[f] == service }}
		planner, plans := NewPlanner(c), map[*Service]bool{}
		nodes, pods, services := map[string]*workload.Node{}, map[string]*workload.Pod{}, map[string]*workload.Service{}
		for step := range 80 {
			for range 1 + d.IntN(2) {
				switch choice := d.IntN(12); {
				case choice == 0:
					c.Own = []netip.Addr{d.address()}
					planner.Configure(c.Own, c.Ranges)
				case choice < 3:
					n := d.node()
					planner.SetNode(replace(nodes, n.Name, n, d.one(4)))
				case choice < 7:
					p := d.pod()
					planner.SetPod(replace(pods, p.Key(), p, d.one(4)))
				default:
					s := d.service()
					_, now := replace(services, s.Key(), s, d.one(4))
					planner.SetService(s.Key(), now)
				}
			}
			for _, change := range planner.Update() {
				if delete(plans, change.Old); change.New != nil {
					plans[change.New] = true
				}
			}
			got := []Service{}
			for _, s := range slices.SortedFunc(maps.Keys(plans), Compare) {
				got = append(got, *s)
			}
			c.Nodes, c.Pods, c.Services = slices.Collect(maps.Values(nodes)), slices.Collect(maps.Values(pods)), slices.Collect(maps.Values(services))
			require.Equal(t, Plan(c), got, "seed %d, step %d", seed, step)
			clear(owners)
			for _, s := range got {
				for _, f := range s.Frontends {
					owners[f.Frontend] = s.Key()
				}
			}
		}
	}
}

func TestOnlyBackendsThatMayBeClusterIPsAreIndexed(t *testing.T) {
	c, web := cluster()
	p := NewPlanner(c)
	p.Update()
	require.Equal(t, web.ClusterIPs, slices.Collect(maps.Keys(p.users)))

	// The API server gives a backend's address to a Service, far from all other cluster IPs.
	web.Slices = []*workload.EndpointSlice{{Ports: http(81), Endpoints: endpoints{{Addr: ip("172.31.0.1")}}}}
	p.SetService(web.Key(), web)
	p.Update()
	other := &workload.Service{Namespace: "x", Name: "other", Ports: web.Ports, FromAPIServer: true}
	other.ClusterIPs = ips("172.31.0.1")

	p.SetService(other.Key(), other)
	p.Update()
	require.Equal(t, []string{"the backend 172.31.0.1 is refused: it is the cluster IP of Service x/other"}, p.services[web.Key()].last.Refusals)

	p.SetService(other.Key(), nil)
	p.Update()
	require.Empty(t, p.services[web.Key()].last.Refusals)
}

func TestABackendWithThePortOfTheTunnelFollowsTheOwnerOfItsAddress(t *testing.T) {
	c, web := cluster()
	c.Full = true
	c.Tunnel = 8472
	port := workload.NamedPort{Proto: types.ProtoUDP, Port: c.Tunnel}
	web.Ports = []workload.ServicePort{{NamedPort: port}}
	web.Slices = []*workload.EndpointSlice{{Ports: []workload.NamedPort{port}, Endpoints: endpoints{{Addr: ip("10.7.0.1")}}}}
	p := NewPlanner(c)
	p.Update()
	require.Equal(t, []string{"the backend 10.7.0.1 is refused: it has the port of the tunnel"}, p.services[web.Key()].last.Refusals)

	p.SetNode(nil, &workload.Node{Name: "n7", PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.7.0.0/24")}})
	p.Update()
	require.Empty(t, p.services[web.Key()].last.Refusals)
}
