package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

var api = Key{Namespace: "shop", Name: "api"}

// exporter returns a cluster that has exported shop/api at a time, with a backend in 10.N.0.0/16.
func exporter(n int, created int64) Local {
	object := metav1.ObjectMeta{
		Namespace:         "shop",
		Name:              "api",
		UID:               types.UID(fmt.Sprint(n)),
		CreationTimestamp: metav1.Unix(created, 0),
	}
	return Local{
		Services:   []*corev1.Service{service()},
		Slices:     []*discoveryv1.EndpointSlice{slice(fmt.Sprintf("10.%d.0.5", n))},
		Namespaces: map[string]bool{"shop": true},
		Exports:    []*mcs.ServiceExport{{ObjectMeta: object}},
	}
}

// seenAs returns a cluster as its peers see it.
func seenAs(name string, n int, c Local) Peer {
	p := peer(name, n)
	p.EndpointSlices = slices.Concat(c.Slices, settled(c, peer("any", 9)).Slices)
	return p
}

// stored returns a cluster after a plan was written to an API server with only IPv4.
func stored(c Local, plan Plan) Local {
	c.Services = slices.Clone(c.Services)
	for _, s := range plan.Services {
		s = s.DeepCopy()
		s.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
		s.Spec.ClusterIPs = []string{"10.96.0.7"}
		c.Services = append(c.Services, s)
	}
	c.Slices = slices.Concat(c.Slices, plan.Slices)
	c.Imports = slices.Concat(c.Imports, plan.Imports)
	return c
}

func settled(c Local, peers ...Peer) Plan {
	return PlanClusterSet(stored(c, PlanClusterSet(c, peers)), peers)
}

func reasons(conditions []metav1.Condition) (out []string) {
	for _, c := range conditions {
		out = append(out, fmt.Sprintf("%s=%s %s", c.Type, c.Status, c.Reason))
	}
	return out
}

func TestAnImportHasTheBackendsOfAllExports(t *testing.T) {
	east, west := exporter(1, 100), exporter(2, 200)
	west.Slices[0].Endpoints[0].Hostname = new("db-0")
	peers := []Peer{seenAs("west", 2, west)}

	first := PlanClusterSet(east, peers)
	require.Equal(t, []string{"Ready=False Pending"}, reasons(first.Imports[0].Status.Conditions))

	plan := settled(east, peers...)
	require.Equal(t, []string{"10.1.0.5", "10.2.0.5"}, backends(plan))
	require.Equal(t, []string{"Valid=True Valid", "Ready=True Ready", "Conflict=False NoConflicts"}, reasons(plan.Conditions[api]))
	got := plan.Imports[0]
	require.Equal(t, []string{"10.96.0.7"}, got.Spec.IPs)
	require.Equal(t, []mcs.ClusterStatus{{Cluster: "east"}, {Cluster: "west"}}, got.Status.Clusters)
	require.Equal(t, []string{"Ready=True Ready"}, reasons(got.Status.Conditions))

	ofWest := plan.Slices[len(plan.Slices)-1]
	require.Equal(t, "api", ofWest.Labels[mcs.LabelServiceName])
	require.Equal(t, "west", ofWest.Labels[mcs.LabelSourceCluster])
	require.Equal(t, plan.Services[0].Name, ofWest.Labels[discoveryv1.LabelServiceName])
	require.Equal(t, "db-0", *ofWest.Endpoints[0].Hostname)

	peers[0].Probe = meshapi.Silent
	require.Equal(t, []string{"10.1.0.5", "10.2.0.5 standby"}, backends(settled(east, peers...)))
}

func TestBothClustersResolveAConflictAlike(t *testing.T) {
	port := func(name string, number int32) corev1.ServicePort {
		return corev1.ServicePort{Name: name, Protocol: corev1.ProtocolTCP, Port: number}
	}
	both, onlyEast := []string{"10.1.0.5", "10.2.0.5"}, []string{"10.1.0.5"}
	type S = *corev1.ServiceSpec
	for name, c := range map[string]struct {
		changeWest func(S)
		reason     string
		ports      []int32
		backends   []string
	}{
		"ports are united":              {func(s S) { s.Ports = append(s.Ports, port("admin", 81)) }, "PortConflict", []int32{80, 81}, both},
		"a name keeps the older number": {func(s S) { s.Ports[0].Port = 81 }, "PortConflict", []int32{80}, onlyEast},
		"a number keeps the older name": {func(s S) { s.Ports[0].Name = "web" }, "PortConflict", []int32{80}, onlyEast},
		"a nameless port cannot join":   {func(s S) { s.Ports[0] = port("", 81) }, "PortConflict", []int32{80}, onlyEast},
		"the older type holds":          {func(s S) { s.ClusterIP = corev1.ClusterIPNone }, "TypeConflict", []int32{80}, both},
		"two conflicts are named": {func(s S) {
			s.SessionAffinity = corev1.ServiceAffinityClientIP
			s.IPFamilies = append(s.IPFamilies, corev1.IPv6Protocol)
		}, "IPFamilyConflict,SessionAffinityConflict", []int32{80}, both},
	} {
		t.Run(name, func(t *testing.T) {
			east, west := exporter(1, 100), exporter(2, 100) // the UID breaks the tie
			c.changeWest(&west.Services[0].Spec)
			inEast, inWest := settled(east, seenAs("west", 2, west)), settled(west, seenAs("other", 1, east))
			require.Equal(t, inEast.Imports[0].Spec, inWest.Imports[0].Spec)

			for _, plan := range []Plan{inEast, inWest} {
				require.Contains(t, reasons(plan.Conditions[api]), "Conflict=True "+c.reason)
				require.Equal(t, c.backends, backends(plan))
			}
			spec := inEast.Imports[0].Spec
			require.Equal(t, mcs.ClusterSetIP, spec.Type)
			require.Empty(t, spec.SessionAffinity)
			var ports []int32
			for _, p := range spec.Ports {
				ports = append(ports, p.Port)
			}
			require.Equal(t, c.ports, ports)
		})
	}
}

func TestAnExportThatCannotServeSaysWhy(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Local)
		want   string
	}{
		"no Service":       {func(c *Local) { c.Services = nil }, "Valid=False NoService"},
		"an alias":         {func(c *Local) { c.Services[0].Spec.Type = corev1.ServiceTypeExternalName }, "Valid=False InvalidServiceType"},
		"a wrong label":    {func(c *Local) { c.Exports[0].Spec.ExportedLabels = map[string]string{"a b": ""} }, "Valid=False InvalidExport"},
		"a foreign import": {func(c *Local) { c.Imports = []*mcs.ServiceImport{{ObjectMeta: c.Exports[0].ObjectMeta}} }, "Ready=False Failed"},
	} {
		east := exporter(1, 100)
		c.change(&east)
		plan := settled(east, peer("west", 2))
		require.Contains(t, reasons(plan.Conditions[api]), c.want, name)
		require.Equal(t, Plan{Conditions: plan.Conditions}, plan, name)
	}
}

func TestOnlyOwnExportsOutlastTheLastPeer(t *testing.T) {
	east := exporter(1, 100)
	east = stored(east, settled(east, seenAs("west", 2, exporter(2, 200))))

	plan := PlanClusterSet(east, nil)
	require.Equal(t, []string{"10.1.0.5"}, backends(plan))
	require.Equal(t, []string{"10.96.0.7"}, plan.Imports[0].Spec.IPs)
	require.Equal(t, []mcs.ClusterStatus{{Cluster: "east"}}, plan.Imports[0].Status.Clusters)
	require.Equal(t, "ServiceExport", plan.Services[0].OwnerReferences[0].Kind)

	east.Exports = nil
	plan = PlanClusterSet(east, nil)
	require.Equal(t, Plan{Conditions: plan.Conditions}, plan)
}

func TestAHeadlessImportHasNoAddress(t *testing.T) {
	west := exporter(2, 200)
	west.Services[0].Spec.ClusterIP = corev1.ClusterIPNone
	west.Services[0].Spec.Ports = nil
	west.Slices[0].Ports = nil

	plan := settled(Local{Namespaces: west.Namespaces}, seenAs("west", 2, west))
	require.Equal(t, mcs.ServiceImportSpec{Type: mcs.Headless, Ports: []mcs.ServicePort{}, IPFamilies: []corev1.IPFamily{"IPv4"}}, plan.Imports[0].Spec)
	require.Equal(t, []string{"10.2.0.5"}, backends(plan))
	require.Contains(t, plan.Slices[0].Labels, corev1.IsHeadlessService)
}

func TestAnImportNeedsItsNamespaceAndAFamily(t *testing.T) {
	west := exporter(2, 200)
	require.Empty(t, settled(Local{}, seenAs("west", 2, west)).Imports)

	west.Services[0].Spec.IPFamilies[0] = corev1.IPv6Protocol
	got := settled(Local{Namespaces: west.Namespaces}, seenAs("west", 2, west)).Imports[0]
	require.Empty(t, got.Spec.IPs)
	require.Equal(t, []string{"Ready=False IPFamilyNotSupported"}, reasons(got.Status.Conditions))
}

func TestAnImportOutlastsARestartWhileItsPeerIsAway(t *testing.T) {
	east, west := exporter(1, 200), exporter(2, 100)
	west.Exports[0].Spec.ExportedLabels = map[string]string{"team": "shop"}
	before := settled(east, seenAs("west", 2, west))
	require.Equal(t, "shop", before.Imports[0].Labels["team"])

	away := peer("west", 2)
	away.Listed = false
	require.Equal(t, before, PlanClusterSet(stored(east, before), []Peer{away}))
}

func TestAClusterWithoutBackendsKeepsItsNameAfterItsLastPeer(t *testing.T) {
	east := exporter(1, 200)
	east.Slices = nil
	east.JoinedNames = []string{"east"}
	require.Equal(t, "east", settled(east).Imports[0].Status.Clusters[0].Cluster)
}

func TestAJoinedNameReplacesThePlaceholderBeforeAnyPeerKnowsIt(t *testing.T) {
	east := exporter(1, 200)
	before := settled(east)
	require.Equal(t, "local", before.Imports[0].Status.Clusters[0].Cluster)

	east = stored(east, before)
	east.JoinedNames = []string{"east"}
	require.Equal(t, "east", PlanClusterSet(east, nil).Imports[0].Status.Clusters[0].Cluster)
}

// announcedByThisRelease must stay readable, because the clusters of a mesh are upgraded one by one.
const announcedByThisRelease = `{"name":"api","created":"1970-01-01T00:01:40Z","uid":"2",` +
	`"spec":{"ports":[{"name":"http","protocol":"TCP","port":80}],"type":"ClusterSetIP","ipFamilies":["IPv4"]}}`

func announcing(texts ...string) Peer {
	p := peer("west", 2)
	for _, text := range texts {
		s := (&export{}).announcement("shop", nil)
		s.Annotations[exportAnnotation] = text
		p.EndpointSlices = append(p.EndpointSlices, s)
	}
	return p
}

func TestAPeersAnnouncementIsInput(t *testing.T) {
	require.Equal(t, announcedByThisRelease, settled(exporter(2, 100), peer("east", 1)).Slices[0].Annotations[exportAnnotation])

	changed := func(old, now string) string { return strings.Replace(announcedByThisRelease, old, now, 1) }
	for text, refusal := range map[string]string{
		announcedByThisRelease:                                      "",
		changed(`"name"`, `"newer":{},"name"`):                      "",
		changed("ClusterSetIP", "Gateway"):                          "upgrade Weir",
		changed(`"api"`, `"../x"`):                                  "not the name of a Service",
		changed("80", "0"):                                          "invalid name, protocol or number",
		changed(`"uid"`, strings.Repeat(" ", maxExportBytes)+`"x"`): "exceeds",
		"[": "cannot be read",
	} {
		plan := settled(Local{Namespaces: map[string]bool{"shop": true}}, announcing(text))
		require.Contains(t, fmt.Sprint(plan.Refused["west"]), refusal)
		require.Equal(t, refusal == "", len(plan.Imports) == 1, "%.200s", text)
	}
}

func TestOnePeerTakesALimitedNumberOfClusterIPs(t *testing.T) {
	var texts []string
	for i := range maxExports + 1 {
		texts = append(texts, toJSON(export{Name: fmt.Sprint("s", i), CreationTimestamp: metav1.Unix(int64(i), 0), Spec: mcs.ServiceImportSpec{Type: mcs.ClusterSetIP}}))
	}

	plan := PlanClusterSet(Local{Namespaces: map[string]bool{"shop": true}}, []Peer{announcing(texts...)})
	require.Len(t, plan.Services, maxExports)
	require.Contains(t, fmt.Sprint(plan.Refused["west"]), "shop/s1000 it and all newer ones exceed")
}

func FuzzNoNewerExportRemovesALocalBackend(f *testing.F) {
	f.Add(announcedByThisRelease)
	f.Add(`{"name":"api","created":"2026-01-01T00:00:00Z","spec":{"type":"Headless","ipFamilies":["x"]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		const created = 50
		if e, err := parseExport(text); err == nil && e.CreationTimestamp.Unix() <= created {
			return // the older export chooses the ports
		}
		require.Equal(t, []string{"10.1.0.5"}, backends(settled(exporter(1, created), announcing(text))))
	})
}
