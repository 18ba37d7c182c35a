package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func addrs(texts ...string) (out []netip.Addr) {
	for _, a := range texts {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

// village has a pod that only app=a may reach, and a host that declares a port.
func village() Sketch {
	a := is("app", "a")
	p := &types.Policy{Resource: types.Resource{Kind: "P", Namespace: "x", Name: "b"}, Subject: is("app", "b"), IsolatesIngress: true, IsolatesEgress: true}
	p.Rules = []types.Rule{{Ref: types.RuleRef{Resource: p.Resource, Section: "ingress"}, Verdict: types.Allow, Peers: []types.Peer{{Labels: &a}},
		Ports: []types.Port{{Proto: wtypes.ProtoTCP, Name: "web"}}}}
	web := Port{Name: "web", Proto: wtypes.ProtoTCP, Port: 80}
	return Sketch{
		Cluster: "default", Policies: []*types.Policy{p}, Namespaces: map[string]map[string]string{"x": {"team": "x"}},
		Pods: []SketchedPod{
			{Namespace: "x", Name: "a", Labels: map[string]string{"app": "a"}, Ports: []Port{web}},
			{Namespace: "x", Name: "b", Labels: map[string]string{"app": "b"}, Ports: []Port{web, {Name: "alias", Proto: wtypes.ProtoTCP, Port: 80}, {Proto: wtypes.ProtoUDP, Port: 53}}},
			{Namespace: "x", Name: "c", Addrs: addrs("10.77.0.2")},
		},
		Hosts: []SketchedHost{{Host: Host{Name: "out", Addrs: addrs("192.0.2.1")}, Ports: []Port{web}}},
	}
}

func build(t *testing.T, s Sketch) *Cluster {
	t.Helper()
	w, err := s.World()
	require.NoError(t, err)
	c, err := New(w, nil)
	require.NoError(t, err)
	return c
}

func TestASketchGetsAddressesThatNobodyHas(t *testing.T) {
	w, err := village().World()
	require.NoError(t, err)
	require.Equal(t, addrs("10.77.0.3", "fd00:77::2"), w.Pods[0].Addrs)
	require.Equal(t, addrs("10.77.0.4", "fd00:77::3"), w.Pods[1].Addrs)
	require.Equal(t, addrs("10.77.0.2"), w.Pods[2].Addrs)
	require.Equal(t, NodeName, w.Hosts[1].Name)
	require.Equal(t, addrs("10.77.0.1", "fd00:77::1"), w.Hosts[1].Addrs)
	require.True(t, w.Hosts[1].Labels.HasReserved(labels.NameHost))
	for key, want := range map[string]string{labels.KeyNamespaceLabels + ".team": "x", labels.KeyCluster: "default", labels.KeyPodNamespace: "x"} {
		got, _ := w.Pods[0].Labels.Get(labels.SourceK8s, key)
		require.Equal(t, want, got, key)
	}

	s := village()
	s.Pods[2].Addrs = addrs("10.77.0.1")
	_, err = s.World()
	require.ErrorContains(t, err, "10.77.0.1 is the address of the node")
	s.Hosts = append(s.Hosts, SketchedHost{Host: Host{Name: NodeName, Addrs: addrs("192.0.2.9"), Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost))}})
	_, err = s.World()
	require.NoError(t, err, "a node of its own has its own address")

	s = village()
	s.Pods = nil
	for range 1<<16 - 2 { // all of the pool but its own address and the node's
		s.Pods = append(s.Pods, SketchedPod{Namespace: "x", Name: "p"})
	}
	_, err = s.World()
	require.NoError(t, err)
	s.Pods = append(s.Pods, SketchedPod{Namespace: "x", Name: "p"})
	_, err = s.World()
	require.ErrorContains(t, err, "10.77.0.0/16 has too few addresses")
}

func lines(t Table) []string {
	out := []string{strings.Join(t.Columns, " ")}
	for _, r := range t.Rows {
		out = append(out, r.Name+" "+strings.Join(r.Cells, " "))
	}
	return out
}

func changeLines(d Difference) (out []string) {
	for _, c := range d.Changes {
		out = append(out, fmt.Sprintf("%s %s %s %s %s", c.From, c.To, c.Ports, c.Family, c.New.Verdict))
	}
	return out
}

func TestALabTableHasARowPerSourceAndAColumnPerDeclaredPort(t *testing.T) {
	s := village()
	tables, err := build(t, s).LabTables(Query{}, s.Ports())
	require.NoError(t, err)
	require.Equal(t, []string{"x/a:80/TCP x/b:80/TCP x/b:53/UDP out:80/TCP", "x/a - . I .", "x/b E - - E", "x/c . I I .", "out . I I -", "node . . . -"}, lines(tables[0]))
	require.Equal(t, []string{"x/a:80/TCP x/b:80/TCP x/b:53/UDP", "x/a - . I", "x/b E - -", "node . . ."}, lines(tables[1]))
}

func TestAPodHasATableForEachDirection(t *testing.T) {
	s := village()
	tables, err := build(t, s).Tables(Query{Pod: "x/b"}, s.Ports())
	require.NoError(t, err)
	require.Equal(t, []string{"x/a:80/TCP x/c:all out:80/TCP node:all world:all", "x/b E E E E E"}, lines(tables[0]))
	require.Equal(t, []string{"x/b:80/TCP x/b:53/UDP", "x/a . I", "x/c I I", "out I I", "node . .", "world I I"}, lines(tables[1]))
}

func TestADifferenceNamesPairsRulesAndIsolation(t *testing.T) {
	old, now := village(), village()
	open := *now.Policies[0]
	open.IsolatesEgress = false
	open.Rules = append(slices.Clone(open.Rules), types.Rule{Ref: types.RuleRef{Resource: open.Resource, Section: "ingressDeny"}, Verdict: types.Deny, Peers: open.Rules[0].Peers})
	now.Policies = []*types.Policy{&open, {Resource: types.Resource{Kind: "P", Namespace: "x", Name: "c"}, Subject: is("app", "a"), IsolatesIngress: true}}
	now.Pods[2].Name = "d"
	d, err := Diff(build(t, old), build(t, now), Query{})
	require.NoError(t, err)
	require.Equal(t, []string{"x/c"}, d.Gone)
	require.Equal(t, []string{"x/d"}, d.Came)
	require.Equal(t, []IsolationChange{{"x/a", "ingress", true, []string{"P x/c"}}, {"x/b", "egress", false, []string{"P x/b"}}}, d.Isolations)
	require.Equal(t, []string{
		"[x/b] [world out] all ports IPv4 allow", "[x/b] [world] all ports IPv6 allow", "[x/b] [node x/d] all ports  allow",
		"[world out] [x/a] all ports IPv4 deny", "[world] [x/a] all ports IPv6 deny", "[x/d] [x/a] all ports  deny", "[x/a] [x/b] 80/TCP  deny",
	}, changeLines(d), "x/b to x/a is denied before and after, by another end")
	require.Equal(t, []string{"P x/b ingress[0]"}, d.Changes[6].Old.Rules)
	require.Equal(t, []string{"P x/b ingressDeny[0]"}, d.Changes[6].New.Rules)

	d, err = Diff(build(t, old), build(t, now), Query{To: target.World})
	require.NoError(t, err)
	require.Equal(t, []string{"x/d"}, d.Came, "a new pod may reach the destination")

	same, err := Diff(build(t, old), build(t, old), Query{})
	require.NoError(t, err)
	require.True(t, same.Empty())

	now = village()
	now.Pods[2].Addrs = addrs("fd00:77::9")
	d, err = Diff(build(t, old), build(t, now), Query{})
	require.NoError(t, err)
	require.Equal(t, []string{"x/c (IPv4)", "x/c (IPv6)"}, append(d.Gone, d.Came...))
}

func TestPortSetsAreWrittenShortly(t *testing.T) {
	tcp := func(n uint16) portKey { return keyOf(wtypes.ProtoTCP, n) }
	for want, ranges := range map[string][]portRange{
		"all ports":               {{0, endOfPorts}},
		"all ports except 22/TCP": {{0, tcp(22)}, {tcp(23), endOfPorts}},
		"80/TCP, 90-65535/TCP":    {{tcp(80), tcp(81)}, {tcp(90), tcp(65535) + 1}},
		"*/TCP":                   {{tcp(0), tcp(65535) + 1}},
	} {
		require.Equal(t, want, PortSet{ranges}.String())
	}
}

func TestICMPIsAskedInItsFamily(t *testing.T) {
	old, now := village(), village()
	echo := *now.Policies[0]
	echo.Rules = append(slices.Clone(echo.Rules), types.Rule{Ref: types.RuleRef{Resource: echo.Resource, Section: "ingress", Index: 1}, Verdict: types.Allow,
		Ports: []types.Port{{Proto: wtypes.ProtoICMP, Port: 0, ICMPType: true}, {Proto: wtypes.ProtoICMPv6, Port: 128, ICMPType: true}}})
	now.Policies = []*types.Policy{&echo}
	d, err := Diff(build(t, old), build(t, now), Query{Pod: "x/a"})
	require.NoError(t, err)
	require.Equal(t, []string{"[x/a] [x/b] 0/ICMP IPv4 allow", "[x/a] [x/b] 128/ICMPv6 IPv6 allow"}, changeLines(d))
}

func clusterOf(t *rapid.T, s Sketch) *Cluster {
	t.Helper()
	w, err := s.World()
	if err != nil {
		t.Fatal(err)
	}
	c, err := New(w, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
