package services

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// service returns shop/api with the port http. Its annotations are given as key=value.
func service(annotations ...string) *corev1.Service {
	s := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "api", Annotations: map[string]string{}},
		Spec: corev1.ServiceSpec{
			IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol},
			Ports:      []corev1.ServicePort{{Name: "http", Protocol: corev1.ProtocolTCP, Port: 80}},
		},
	}
	for _, a := range annotations {
		key, value, _ := strings.Cut(a, "=")
		s.Annotations[key] = value
	}
	return s
}

// slice returns ready backends of shop/api on port 8080.
func slice(addresses ...string) *discoveryv1.EndpointSlice {
	s := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: "shop", Name: "api-" + addresses[0], Labels: map[string]string{discoveryv1.LabelServiceName: "api"}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Name: new("http"), Protocol: new(corev1.ProtocolTCP), Port: new(int32(8080))}},
	}
	if strings.Contains(addresses[0], ":") {
		s.AddressType = discoveryv1.AddressTypeIPv6
	}
	for _, a := range addresses {
		s.Endpoints = append(s.Endpoints, discoveryv1.Endpoint{Addresses: []string{a}})
	}
	return s
}

// peer returns a healthy peer that knows this cluster as east, with pods in 10.N.0.0/16 and fd00:N::/32.
func peer(name string, n int) Peer {
	check := func(a netip.Addr) error {
		if netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", n)).Contains(a) || netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/32", n)).Contains(a) {
			return nil
		}
		return fmt.Errorf("%s is outside its ranges", a)
	}

	object := &meshapi.WeirPeer{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: meshapi.PeerStatus{KnownAs: "east"}}
	object.Spec.PodCIDRs = []string{fmt.Sprintf("10.%d.0.0/16", n), fmt.Sprintf("fd00:%d::/32", n)}
	return Peer{View: meshapi.View{Peer: object, Listed: true, CheckAddress: check}, Probe: meshapi.Answering}
}

// backends returns the planned endpoints as "ADDRESS" if they are ready, and else with their state.
func backends(p Plan) (out []string) {
	for _, s := range p.Slices {
		for _, e := range s.Endpoints {
			text := e.Addresses[0]
			switch c := e.Conditions; {
			case isReady(c):
			case *c.Serving && *c.Terminating:
				text += " draining"
			case *c.Serving:
				text += " usable by Traefik"
			case servicemark.Listed(s.Annotations, servicemark.StandbyAnnotation)[text]:
				text += " standby"
			default:
				text += " unready"
			}
			out = append(out, text)
		}
	}
	slices.Sort(out)
	return out
}

const (
	global         = "service.cilium.io/global=true"
	affinityLocal  = "service.cilium.io/affinity=local"
	affinityRemote = "service.cilium.io/affinity=remote"
)

// threeClusters each have one ready backend of a global Service.
type threeClusters struct {
	Local
	west, north Peer
}

func newThreeClusters() *threeClusters {
	c := &threeClusters{west: peer("west", 2), north: peer("north", 3)}
	c.Services = []*corev1.Service{service(global)}
	c.Slices = []*discoveryv1.EndpointSlice{slice("10.1.0.5")}
	c.west.Services = []*corev1.Service{service(global)}
	c.west.EndpointSlices = []*discoveryv1.EndpointSlice{slice("10.2.0.5")}
	c.north.Services = []*corev1.Service{service(global)}
	c.north.EndpointSlices = []*discoveryv1.EndpointSlice{slice("10.3.0.5")}
	return c
}

func (c *threeClusters) plan() Plan { return PlanGlobal(c.Local, []Peer{c.north, c.west}) }

// silenceANode gives west a silent node with two further backends, one of them on the host's network.
func (c *threeClusters) silenceANode() {
	c.west.Nodes = []*meshapi.WeirPeerNode{
		{Spec: meshapi.NodeSpec{Node: "n0", PodCIDRs: []string{"10.2.0.0/24"}}},
		{Spec: meshapi.NodeSpec{Node: "n1", PodCIDRs: []string{"10.2.1.0/24"}, Addresses: []string{"10.2.9.1"}}},
	}
	c.west.SilentNodes = []string{"n1"}
	c.west.EndpointSlices[0] = slice("10.2.0.5", "10.2.1.5", "10.2.9.1")
}

func TestWhichBackendsOfPeersServeAGlobalService(t *testing.T) {
	type C = *threeClusters
	both, onlyNorth := []string{"10.2.0.5", "10.3.0.5"}, []string{"10.3.0.5"}
	westOnStandby := []string{"10.2.0.5 standby", "10.3.0.5"}
	for name, c := range map[string]struct {
		change  func(C)
		want    []string
		refused string // a part of west's refusals
	}{
		"all by default":                   {func(C) {}, both, ""},
		"none unless it is global here":    {func(c C) { c.Services[0] = service() }, nil, ""},
		"none without a Service here":      {func(c C) { c.Services = nil }, nil, ""},
		"none unless it is global there":   {func(c C) { c.west.Services[0] = service("service.cilium.io/shared=true") }, onlyNorth, ""},
		"none that the peer keeps":         {func(c C) { c.west.Services[0] = service(global, "service.cilium.io/shared=false") }, onlyNorth, ""},
		"a cluster that keeps its own too": {func(c C) { c.Services[0] = service(global, "service.cilium.io/shared=false") }, both, ""},
		"the former spellings": {func(c C) {
			c.Services[0] = service("io.cilium/global-service=True", "io.cilium/service-affinity=Local")
			c.west.Services[0] = service("io.cilium/global-service=true", "io.cilium/shared-service=false")
		}, []string{"10.3.0.5 standby"}, ""},
		"the API server's Service is never global": {func(c C) {
			for _, s := range []*corev1.Service{c.Services[0], c.west.Services[0]} {
				s.Namespace, s.Name = "default", "kubernetes"
			}
			c.west.EndpointSlices[0].Namespace = "default"
			c.west.EndpointSlices[0].Labels[discoveryv1.LabelServiceName] = "kubernetes"
		}, nil, ""},

		"no copy of a copy":            {func(c C) { c.west.EndpointSlices[0].Labels[servicemark.Label] = servicemark.Global }, onlyNorth, ""},
		"nor of another product's":     {func(c C) { c.west.EndpointSlices[0].Labels[mcs.LabelSourceCluster] = "south" }, onlyNorth, ""},
		"an address of another range":  {func(c C) { c.west.EndpointSlices[0] = slice("10.1.0.9", "10.2.0.5") }, both, "shop/api-10.1.0.9 10.1.0.9 is outside"},
		"an address that is none":      {func(c C) { c.west.EndpointSlices[0] = slice("10.2.0.5", "x", "fd00:2::5") }, both, `"x" is not an IPv4 address`},
		"an endpoint without address":  {func(c C) { c.west.EndpointSlices[0].Endpoints[0].Addresses = nil }, onlyNorth, "has no address"},
		"a port with another name":     {func(c C) { c.west.EndpointSlices[0].Ports[0].Name = new("web") }, onlyNorth, "shop/api no backend has"},
		"a port with another protocol": {func(c C) { c.west.EndpointSlices[0].Ports[0].Protocol = new(corev1.ProtocolUDP) }, onlyNorth, "no backend has"},
		"a further family is left out": {func(c C) { c.west.EndpointSlices = append(c.west.EndpointSlices, slice("fd00:2::5")) }, both, ""},

		"an unready backend stays so": {func(c C) { c.west.EndpointSlices[0].Endpoints[0].Conditions.Ready = new(false) }, []string{"10.2.0.5 unready", "10.3.0.5"}, ""},
		"a terminating one drains":    {func(c C) { c.west.EndpointSlices[0].Endpoints[0].Conditions.Terminating = new(true) }, []string{"10.2.0.5 draining", "10.3.0.5"}, ""},

		"a silent peer is on standby":             {func(c C) { c.west.Probe = meshapi.Silent }, westOnStandby, ""},
		"a stale peer is on standby":              {func(c C) { c.west.Stale = true }, westOnStandby, ""},
		"a peer that has never answered":          {func(c C) { c.west.Probe = meshapi.Unanswered }, westOnStandby, ""},
		"a peer that was not probed yet":          {func(c C) { c.west.Probe = "" }, westOnStandby, ""},
		"a family that has never answered":        {func(c C) { c.west.SilentFamilies = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")} }, westOnStandby, ""},
		"a peer that has not joined back":         {func(c C) { c.west.Peer.Status.KnownAs = "" }, westOnStandby, ""},
		"a healthy peer goes before it":           {func(c C) { c.west.Probe, c.Slices = meshapi.Silent, nil }, westOnStandby, ""},
		"a stale peer before a silent one":        {func(c C) { c.west.Probe, c.north.Stale, c.Slices = meshapi.Silent, true, nil }, westOnStandby, ""},
		"a silent peer is the last resort":        {func(c C) { c.north.Probe, c.west.Services, c.Slices = meshapi.Silent, nil, nil }, onlyNorth, ""},
		"affinity local":                          {func(c C) { c.Services[0] = service(global, affinityLocal) }, []string{"10.2.0.5 standby", "10.3.0.5 standby"}, ""},
		"affinity remote and a silent peer":       {func(c C) { c.Services[0], c.west.Probe = service(global, affinityRemote), meshapi.Silent }, westOnStandby, ""},
		"a silent node's backends are on standby": {func(c C) { c.silenceANode() }, []string{"10.2.0.5", "10.2.1.5 standby", "10.2.9.1 standby", "10.3.0.5"}, ""},
		"a silent node is behind the others of its peer": {func(c C) {
			c.silenceANode()
			c.north.Services, c.Slices = nil, nil
		}, []string{"10.2.0.5", "10.2.1.5 standby", "10.2.9.1 standby"}, ""},
		"a silent node is the last resort": {func(c C) {
			c.silenceANode()
			c.north.Services, c.Slices = nil, nil
			c.west.EndpointSlices[0].Endpoints[0].Conditions.Ready = new(false)
		}, []string{"10.2.0.5 unready", "10.2.1.5", "10.2.9.1"}, ""},
		"affinity local without a ready backend": {func(c C) {
			c.Services[0] = service(global, affinityLocal)
			c.Slices[0].Endpoints[0].Conditions.Terminating = new(true)
		}, both, ""},
		"a standby backend that terminates does not drain": {func(c C) {
			c.west.Stale = true
			c.west.EndpointSlices[0].Endpoints[0].Conditions.Terminating = new(true)
		}, []string{"10.2.0.5 unready", "10.3.0.5"}, ""},
		"the address of the own API server": {func(c C) {
			server := slice("10.2.0.5")
			server.Namespace = "default"
			server.Labels[discoveryv1.LabelServiceName] = "kubernetes"
			c.Slices = append(c.Slices, server)
		}, onlyNorth, "is an API server of this cluster"},
		"affinity local counts each port": {func(c C) {
			c.Services[0] = service(global, affinityLocal)
			c.Slices[0].Ports[0].Name = new("other")
		}, both, ""},
		"affinity local counts each family": {func(c C) {
			c.Services[0] = service(global, affinityLocal)
			c.Services[0].Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol}
			c.west.EndpointSlices = append(c.west.EndpointSlices, slice("fd00:2::5"))
		}, []string{"10.2.0.5 standby", "10.3.0.5 standby", "fd00:2::5"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			clusters := newThreeClusters()
			c.change(clusters)
			plan := clusters.plan()
			require.Equal(t, c.want, backends(plan))
			require.Contains(t, fmt.Sprint(plan.Refused["west"]), c.refused)
			require.Equal(t, c.refused == "", len(plan.Refused) == 0, plan.Refused)

			clusters.Slices = append(clusters.Slices, plan.Slices...)
			require.Equal(t, plan, clusters.plan(), "the copies change the next plan")
		})
	}
}

func TestAPortThatAPeerLacksIsNamed(t *testing.T) {
	for name, c := range map[string]struct {
		here, there     string // the second port of the backends, if they have one
		headless, named bool
	}{
		"the same name":                    {there: "rpc"},
		"another name":                     {there: "grpc", named: true},
		"another name, before a failover":  {here: "rpc", there: "grpc", named: true},
		"no cluster has it":                {named: true},
		"a port for this cluster alone":    {here: "rpc"},
		"clients of a headless one choose": {there: "grpc", headless: true},
	} {
		t.Run(name, func(t *testing.T) {
			clusters := newThreeClusters()
			spec := &clusters.Services[0].Spec
			spec.Ports = append(spec.Ports, corev1.ServicePort{Name: "rpc", Protocol: corev1.ProtocolTCP, Port: 81})
			if c.headless {
				spec.ClusterIP = corev1.ClusterIPNone
			}
			for s, port := range map[*discoveryv1.EndpointSlice]string{clusters.Slices[0]: c.here, clusters.west.EndpointSlices[0]: c.there} {
				if port != "" {
					s.Ports = append(s.Ports, discoveryv1.EndpointPort{Name: &port, Port: new(int32(8081))})
				}
			}

			plan := PlanGlobal(clusters.Local, []Peer{clusters.west})
			require.Equal(t, []string{"10.2.0.5"}, backends(plan), "the first port keeps its backend")
			if !c.named {
				require.Empty(t, plan.Refused)
				return
			}
			require.Len(t, plan.Refused["west"], 1)
			require.Contains(t, fmt.Sprint(plan.Refused["west"]), `shop/api its backends do not serve the port "rpc" (TCP)`)
		})
	}
}

func TestACopyNamesNoLocalNodeOrPod(t *testing.T) {
	c := newThreeClusters()
	c.Services[0] = service(global, affinityRemote)
	zones := []discoveryv1.ForZone{{Name: "a"}}
	e := &c.west.EndpointSlices[0].Endpoints[0]
	e.NodeName = new("n1")
	e.Hostname = new("db-0")
	c.Slices[0].Endpoints[0].Hostname = e.Hostname
	e.Hints = &discoveryv1.EndpointHints{ForZones: zones, ForNodes: []discoveryv1.ForNode{{Name: "n1"}}}
	e.TargetRef = &corev1.ObjectReference{Kind: "Pod", Namespace: "shop", Name: "db-0"}

	got := PlanGlobal(c.Local, []Peer{c.west}).Slices[0]
	require.Equal(t, []discoveryv1.Endpoint{{
		Addresses:  []string{"10.2.0.5"},
		Conditions: discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true), Terminating: new(false)},
		Hints:      &discoveryv1.EndpointHints{ForZones: zones},
	}}, got.Endpoints)
	require.Equal(t, map[string]string{
		"kubernetes.io/service-name":             "api",
		"endpointslice.kubernetes.io/managed-by": "mesh.weir.net",
		"weir.net/mesh-service":                  "global",
		"weir.net/peer":                          "west",
		"weir.net/preferred":                     "true",
	}, got.Labels)
	require.Equal(t, "west", got.OwnerReferences[0].Name)
}

func TestCopiesStandInForAPeerThatWasNotRead(t *testing.T) {
	c := newThreeClusters()
	c.north.Services = nil
	c.west.EndpointSlices[0] = slice("10.2.0.5", "10.2.0.6")
	c.west.EndpointSlices[0].Endpoints[1].Conditions.Ready = new(false)
	c.west.Stale = true
	before := c.plan()
	require.Equal(t, []string{"10.2.0.5 standby", "10.2.0.6 unready"}, backends(before))

	c.west.Listed, c.west.Services = false, nil
	c.Slices = append(c.Slices, before.Slices...)
	require.Equal(t, before, c.plan())

	c.Slices = before.Slices
	require.Equal(t, []string{"10.2.0.5", "10.2.0.6 unready"}, backends(c.plan()), "the local backend is gone")

	c.Services[0] = service()
	require.Empty(t, c.plan().Slices)
}

func TestOnePeerAddsALimitedNumberOfBackends(t *testing.T) {
	c := newThreeClusters()
	for i := range maxSlices {
		c.west.EndpointSlices = append(c.west.EndpointSlices, slice(fmt.Sprintf("10.2.%d.%d", 1+i/200, i%200)))
	}

	plan := c.plan()
	require.Len(t, plan.Slices, maxSlices+1)
	require.Contains(t, fmt.Sprint(plan.Refused["west"]), "Service shop/api only its first")
}

func TestNamesOfLongServicesAreValidAndDiffer(t *testing.T) {
	long := strings.Repeat("a", 62)
	a, b := nameWithHash("import-"+long+"x"), nameWithHash("import-"+long+"y")
	require.NotEqual(t, a, b)
	require.Empty(t, validation.IsDNS1035Label(a))
}

func TestTheBackendsOfADoubtedNodeWaitAndSayWhy(t *testing.T) {
	c := newThreeClusters()
	c.north.Services = nil
	c.silenceANode()
	c.west.SilentNodes = nil
	c.west.Findings.Nodes = map[string]Doubt{"n1": AgentDown}
	require.Equal(t, []string{"10.2.0.5", "10.2.1.5 standby", "10.2.9.1 standby"}, backends(c.plan()))
	require.JSONEq(t, fmt.Sprintf(`{%q: ["10.2.1.5", "10.2.9.1"]}`, AgentDown), c.plan().Slices[0].Annotations[servicemark.DoubtsAnnotation])

	c.Slices = nil
	c.west.SilentNodes = []string{"n0"}
	require.Equal(t, []string{"10.2.0.5 standby", "10.2.1.5", "10.2.9.1"}, backends(c.plan()), "they go before a silent node")
}

func TestABackendOutsideThePodNetworkWaitsUntilItsPortAnswers(t *testing.T) {
	c := newThreeClusters()
	c.west.Peer.Spec.PodCIDRs = []string{"10.2.0.0/24"}
	c.west.EndpointSlices[0] = slice("10.2.0.5", "10.2.9.1")
	require.Equal(t, []string{"10.2.0.5", "10.2.9.1 standby", "10.3.0.5"}, backends(c.plan()))

	port := netip.MustParseAddrPort("10.2.9.1:8080")
	require.Equal(t, []netip.AddrPort{port}, PortsToProve(c.west.Peer, c.plan().Slices))
	c.west.Findings.OpenPorts = map[netip.AddrPort]bool{port: true}
	require.Equal(t, []string{"10.2.0.5", "10.2.9.1", "10.3.0.5"}, backends(c.plan()))

	c.Services[0].Spec.Ports[0].Protocol = corev1.ProtocolUDP
	c.west.EndpointSlices[0].Ports[0].Protocol = new(corev1.ProtocolUDP)
	require.Equal(t, []string{"10.2.0.5", "10.2.9.1 standby"}, backends(c.plan()), "nothing proves UDP")
}

func TestCopiesHaveEachKindOfHintThatLocalBackendsHave(t *testing.T) {
	type hints = discoveryv1.EndpointHints
	zone := func(name string) []discoveryv1.ForZone { return []discoveryv1.ForZone{{Name: name}} }
	node := func(name string) []discoveryv1.ForNode { return []discoveryv1.ForNode{{Name: name}} }
	for name, c := range map[string]struct {
		here, there, want *hints
		zoneThere         string
	}{
		"none":                 {zoneThere: "b"},
		"nodes on both sides":  {here: &hints{ForNodes: node("n1")}, there: &hints{ForNodes: node("n1")}, want: &hints{ForNodes: node(elsewhere)}},
		"zones on both sides":  {here: &hints{ForZones: zone("a")}, there: &hints{ForZones: zone("c")}, want: &hints{ForZones: zone("c")}},
		"zones only here":      {here: &hints{ForZones: zone("a")}, zoneThere: "b", want: &hints{ForZones: zone("b")}},
		"a peer without zones": {here: &hints{ForZones: zone("a")}, want: &hints{ForZones: zone(elsewhere)}},
	} {
		t.Run(name, func(t *testing.T) {
			clusters := newThreeClusters()
			clusters.Slices[0].Endpoints[0].Hints = c.here
			far := &clusters.west.EndpointSlices[0].Endpoints[0]
			far.Hints = c.there
			far.Zone = &c.zoneThere
			require.Equal(t, c.want, PlanGlobal(clusters.Local, []Peer{clusters.west}).Slices[0].Endpoints[0].Hints)
		})
	}
}
