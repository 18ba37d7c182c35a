package mesh

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// ordinary returns a cluster with the chart's defaults, whose pods are in 10.NET.0.0/16.
func ordinary(context string, net int) *side {
	settings := map[string]string{
		"cluster-name": "default", "routing": "native", "encryption": "off", "identity-store": "crd", "chained": "false",
		"tunnel-port": "8472", "encryption-port": "51870", "outside-traffic": "stack",
	}
	return &side{
		Cluster:       Cluster{API: &kubeclient.Client{Context: context}, Namespace: "kube-system"},
		uid:           "uid-" + context,
		settings:      map[string]map[string]string{"n1": settings, "n2": maps.Clone(settings)},
		nodes:         2,
		internal:      []netip.Addr{netip.MustParseAddr(fmt.Sprintf("192.168.%d.5", net))},
		nodePrefixes:  prefixesIn(fmt.Sprintf("10.%d.0.0/24,10.%[1]d.1.0/24", net)),
		podRanges:     prefixesIn(fmt.Sprintf("10.%d.0.0/16", net)),
		serviceRanges: prefixesIn("10.96.0.0/12"),
		foundServers:  []string{"https://" + context},
	}
}

func (s *side) set(assignments string) {
	for assignment := range strings.FieldsSeq(assignments) {
		name, value, _ := strings.Cut(assignment, "=")
		for _, settings := range s.settings {
			settings[name] = value
		}
	}
}

func (s *side) knows(name, uid string, spec meshapi.PeerSpec) {
	s.peers = append(s.peers, meshapi.WeirPeer{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{uidAnnotation: uid}}, Spec: spec})
}

func TestClustersThatDoNotFitAreRefused(t *testing.T) {
	settings := func(ofEast, ofWest string) func(east, west *side) {
		return func(east, west *side) {
			east.set(ofEast)
			west.set(ofWest)
		}
	}

	for _, c := range []struct {
		name   string
		change func(east, west *side)
		want   string // empty: they fit
	}{
		{"defaults", settings("", ""), ""},
		{"routing", settings("", "routing=vxlan"), `routing is "native" in east and "vxlan" in west`},
		{"no routing", settings("routing=off", "routing=off"), "west has routing=off"},
		{"the tunnel's port", settings("routing=vxlan", "routing=vxlan tunnel-port=1"), "tunnel-port is"},
		{"ports that are not used", settings("", "tunnel-port=1 encryption-port=1"), ""},
		{"encryption", settings("encryption=wireguard", "encryption=migrate"), "encryption is"},
		{"the port of WireGuard", settings("encryption=wireguard", "encryption=wireguard encryption-port=1"), "encryption-port is"},
		{"labels", settings("labels=app", ""), "labels is"},
		{"labels in another order", settings("labels=app,team", "labels=team,app"), ""},
		{"chained mode", settings("", "chained=true"), "west runs in chained mode"},
		{"another store", settings("identity-store=etcd", ""), "east has the store etcd"},
		{"one node keeps its store", func(_, west *side) { west.settings["n2"]["identity-store"] = "local" }, `"crd" on n1 and "local" on n2`},
		{"one node awaits its upgrade", func(_, west *side) { delete(west.settings["n2"], "outside-traffic") }, "in west, the agents of n2 are too old"},
		{"overlapping pods", func(_, west *side) { west.podRanges = prefixesIn("10.0.0.0/14") }, "overlap those of west (10.0.0.0/14)"},
		{"pods among Services", func(_, west *side) { west.podRanges = prefixesIn("10.100.0.0/16") }, "overlap the Services of east"},
		{"a node among pods", func(east, _ *side) { east.internal[0] = netip.MustParseAddr("10.2.9.9") }, "overlap a node of east (10.2.9.9/32)"},
		{"nodes on one link", func(east, _ *side) { east.internal[0] = netip.MustParseAddr("192.168.2.6") }, ""},
		{"nodes with one address", func(east, west *side) { east.internal = west.internal }, "both clusters have a node with the address 192.168.2.5"},
		{"pods of a third cluster", func(east, _ *side) { east.knows("north", "n", meshapi.PeerSpec{PodCIDRs: []string{"10.2.3.0/24"}}) }, "north, a peer of east"},
		{"one cluster twice", func(east, west *side) { west.uid = east.uid }, "lead to one cluster"},
		{"a context that is no name", func(_, west *side) { west.API.Context = "admin@west" }, "NAME=admin@west"},
		{"the context of k3s", func(_, west *side) { west.API.Context = "default" }, "NAME=default"},
		{"the other's own name", func(east, west *side) { east.set("cluster-name=a"); west.Name = "a" }, "a is the cluster-name of other pods"},
		{"the other's joined name", func(east, _ *side) { east.names = []string{"east", "west"} }, "know their own cluster as west too"},
		{"no server", func(_, west *side) { west.foundServers = nil }, "--server west=URL"},
	} {
		t.Run(c.name, func(t *testing.T) {
			east, west := ordinary("east", 1), ordinary("west", 2)
			c.change(east, west)

			_, err := decide(east, west)
			if c.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.want)
			}
		})
	}
}

func TestAClusterKeepsTheNameThatPoliciesUse(t *testing.T) {
	east, west := ordinary("east", 1), ordinary("west", 2)
	nameOfWest := func() string { return chooseName(west, east) }
	assert.Equal(t, "west", nameOfWest())

	west.set("cluster-name=prod")
	assert.Equal(t, "prod", nameOfWest())

	east.knows("joined", west.uid, meshapi.PeerSpec{})
	assert.Equal(t, "joined", nameOfWest())

	west.Name = "given"
	assert.Equal(t, "given", nameOfWest())
}

func TestARepeatedJoinOnlyWidens(t *testing.T) {
	east, west := ordinary("east", 1), ordinary("west", 2)
	west.podRanges = nil
	west.Servers = []string{"https://given"}
	west.NodeCIDRs = prefixesIn("192.168.2.0/24")

	first, err := decide(east, west)
	require.NoError(t, err)
	assert.Equal(t, "west: 2 nodes in 192.168.2.0/24; pods in 10.2.0.0/23; API server https://given", first.Members[1].String())
	assert.Contains(t, strings.Join(first.Notes, "\n"), "--pod-cidr west=CIDR")

	east.peers = append(east.peers, first.peer(1))
	west.peers = append(west.peers, first.peer(0))
	east.peers[0].Spec.ExpireAfter = &metav1.Duration{Duration: time.Hour}
	west.Servers = nil
	west.NodeCIDRs = nil

	same, err := decide(east, west)
	require.NoError(t, err)
	assert.False(t, same.AddsPods())

	west.nodePrefixes = prefixesIn("10.2.7.0/24")
	west.internal[0] = netip.MustParseAddr("192.168.9.1")
	wider, err := decide(east, west)
	require.NoError(t, err)
	assert.True(t, wider.AddsPods())
	assert.Equal(t, meshapi.PeerSpec{
		Servers:     []string{"https://given"},
		Secret:      "weir-peer-west",
		PodCIDRs:    []string{"10.2.0.0/23", "10.2.7.0/24"},
		NodeCIDRs:   []string{"192.168.2.0/24", "192.168.9.0/24"},
		ExpireAfter: &metav1.Duration{Duration: time.Hour},
	}, wider.peer(1).Spec)
}

func TestAPeerGetsNoURLThatOnlyTheUserCanUse(t *testing.T) {
	for server, want := range map[string]bool{
		"https://192.0.2.1:6443":                   true,
		"https://api.example.com":                  true,
		"https://127.0.0.1:40123":                  false,
		"https://0.0.0.0:40123":                    false,
		"https://localhost:6443":                   false,
		"https://rancher.example/k8s/clusters/c-1": false,
	} {
		assert.Equal(t, want, servesOthers(server), server)
	}
}

func TestTheRangeOfNodesAvoidsPods(t *testing.T) {
	nodes := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.1.1"), netip.MustParseAddr("fd00::1")}
	assert.Equal(t, "10.0.0.0/25, 10.0.1.0/28, fd00::/48", listed(nodeRanges(prefixesIn("10.0.1.0/28"), nodes, nil, site, prefixesIn("10.0.0.128/25"))))
}

func TestAUnionHasTheSameAddressesAndCannotShrink(t *testing.T) {
	address := func(last int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(last)}) }
	prefix := rapid.Custom(func(t *rapid.T) netip.Prefix {
		return netip.PrefixFrom(address(rapid.IntRange(0, 31).Draw(t, "address")), rapid.IntRange(27, 32).Draw(t, "bits")).Masked()
	})

	rapid.Check(t, func(t *rapid.T) {
		given := rapid.SliceOf(prefix).Draw(t, "prefixes")
		got := union(given)
		for last := range 33 {
			require.Equal(t, covers(given, address(last)), covers(got, address(last)))
		}
		for i := 1; i < len(got); i++ {
			require.False(t, got[i-1].Overlaps(got[i]) || areHalves(got[i-1], got[i]), got)
		}
	})
}

func TestOnlyAnEvenDifferenceOfGenerationsNeedsARotation(t *testing.T) {
	const none, first, second = -1, 0, 1
	assert.Equal(t, none, mustRotate(3, 3))
	assert.Equal(t, none, mustRotate(1, 4))
	assert.Equal(t, none, mustRotate(2, 1))
	assert.Equal(t, first, mustRotate(1, 3))
	assert.Equal(t, second, mustRotate(6, 2))
}

func TestAClusterRotatesUntilAllNodesHaveOneKeyOfOneGeneration(t *testing.T) {
	with := func(second gen.Encryption) keys {
		return summarize(map[string]gen.Encryption{"n1": {Generation: 2}, "n2": second})
	}
	assert.Equal(t, keys{generation: 2, node: "n1"}, with(gen.Encryption{Generation: 2}))
	assert.True(t, with(gen.Encryption{Generation: 2, Rotating: true}).rotating)
	assert.True(t, with(gen.Encryption{Generation: 1}).rotating)
}

func TestStatusNamesEachProblem(t *testing.T) {
	for want, change := range map[string]func(*meshapi.PeerStatus){
		"^$":                              func(*meshapi.PeerStatus) {},
		"no operator has seen":            func(s *meshapi.PeerStatus) { s.ObservedGeneration = 1 },
		"west is not read: refused":       func(s *meshapi.PeerStatus) { s.Problem = "refused" },
		"west has not joined":             func(s *meshapi.PeerStatus) { s.KnownAs = "" },
		"cannot be reached":               func(s *meshapi.PeerStatus) { s.Probe.State = meshapi.Silent },
		"has not been probed":             func(s *meshapi.PeerStatus) { s.Probe.State = "" },
		"Node n3 of west is refused: far": func(s *meshapi.PeerStatus) { s.Refused = []meshapi.Refusal{{Kind: "Node", Name: "n3", Reason: "far"}} },
		"node n2 of west does not answer": func(s *meshapi.PeerStatus) { s.Probe.SilentNodes = []string{"n2"} },
		"3 more nodes":                    func(s *meshapi.PeerStatus) { s.Probe.SilentCount = 3 },
		"west refuses the node n4.*: far": func(s *meshapi.PeerStatus) { s.RefusedByPeer = []meshapi.Refusal{{Name: "n4", Reason: "far"}} },
		"4 more objects":                  func(s *meshapi.PeerStatus) { s.RefusedCount = 4 },
	} {
		peer := meshapi.WeirPeer{
			ObjectMeta: metav1.ObjectMeta{Name: "west", Generation: 2},
			Status:     meshapi.PeerStatus{ObservedGeneration: 2, State: meshapi.Connected, KnownAs: "east", Probe: meshapi.Probe{State: meshapi.Answering}},
		}
		change(&peer.Status)
		assert.Regexp(t, want, strings.Join(problemsOf(peer), "\n"))
	}
}

func TestAnOperatorWithAnotherClockIsNotTakenForStopped(t *testing.T) {
	now := time.Now()
	contact := func(ago time.Duration) []meshapi.WeirPeer {
		status := meshapi.PeerStatus{State: meshapi.Connected, LastContact: &metav1.Time{Time: now.Add(-ago)}}
		return []meshapi.WeirPeer{{ObjectMeta: metav1.ObjectMeta{Name: "west"}, Status: status}}
	}
	assert.Empty(t, withFrozenStatus(contact(time.Second), contact(time.Second), now))
	assert.Empty(t, withFrozenStatus(contact(time.Hour), contact(time.Hour-time.Second), now))
	assert.Equal(t, []string{"west"}, withFrozenStatus(contact(time.Hour), contact(time.Hour), now))
}

func TestStatusSaysWhenOnlySmallPacketsPassAndWhichNodesItHasNotSeen(t *testing.T) {
	const hole = "small packets pass"
	p := Peer{Name: "west"}
	p.addNodeProbes(map[string][]gen.Node{"n1": {
		{Name: "n2", Probes: []gen.NodeProbe{{Path: "pods", Meaning: "nothing answers"}}},
		{Name: "n1@west", Probes: []gen.NodeProbe{{Path: "pods", Address: "10.2.1.1", Meaning: hole}}},
	}}, 3)

	assert.Equal(t, []string{hole + " at the last probe from n1 to n1@west (10.2.1.1)"}, p.Warnings)
	assert.Contains(t, fmt.Sprint(p.Unchecked), "from 2 of 3 nodes")
	assert.Empty(t, p.Problems)
}
