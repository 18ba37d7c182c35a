package proxy

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	clusterDNS identity.NumericIdentity = 1000
	tenantDNS  identity.NumericIdentity = 1001
	outside                             = identity.MinLocalIdentity

	dnsRule   = `toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]`
	plainRule = `toPorts: [{ports: [{port: "53"}]}]`
	ofTenant  = `toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: b}}]`
)

var address = netip.MustParseAddr("192.0.2.53")

func podLabels(namespace string) labels.LabelArray {
	return labels.NewLabelArray(labels.New(labels.SourceK8s, labels.KeyPodNamespace, namespace), labels.New(labels.SourceK8s, "app", "dns"))
}

// newJudge has one pod with a rule, and a server at the address.
func newJudge(t *testing.T, server identity.NumericIdentity, rule string) (*TrustJudge, identity.IdentityMap) {
	objects, err := k8s.Decode(fmt.Appendf(nil, "apiVersion: cilium.io/v2\nkind: CiliumClusterwideNetworkPolicy\nmetadata: {name: p}\nspec: {endpointSelector: {}, egress: [{%s}]}", rule), "p.yaml")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)
	known := identity.IdentityMap{clusterDNS: podLabels("kube-system"), tenantDNS: podLabels("b")}
	known[identity.ReservedHost], _ = identity.LabelsOfReserved(identity.ReservedHost)
	known[outside], err = labels.ParseArray("cidr:192.0.2.53/32", "reserved:world-ipv4")
	require.NoError(t, err)
	j := &TrustJudge{
		Labels: func(id identity.NumericIdentity) labels.LabelArray { return known[id] },
		Locate: func(netip.Addr) (_, _ identity.NumericIdentity) { return server, 0 },
	}
	require.Nil(t, j.Trust(nil))
	p := policy.Resolve(policy.Subject{Labels: podLabels("a"), Cluster: "east"}, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 })
	j.Start(func() []TrustPod { return []TrustPod{{Policy: p}} })
	return j, known
}

func resolverOf(id identity.NumericIdentity) wire.Resolver {
	return wire.Resolver{Addrs: []netip.Addr{address}, Port: 53, Identity: uint32(id)}
}

func levelOf(j *TrustJudge, r *wire.Resolver) level {
	verdict := j.Trust([]wire.Resolver{*r}).Resolvers[0]
	r.Labels, r.Gone = verdict.Labels, verdict.Gone
	return level(len(verdict.Own) + len(verdict.Shared))
}

func TestOnlyANamedServerOrTheClustersIsShared(t *testing.T) {
	for _, c := range []struct {
		server identity.NumericIdentity
		rule   string
		want   level
	}{
		{clusterDNS, dnsRule, shared},
		{clusterDNS, "toEntities: [cluster]", shared},
		{clusterDNS, ofTenant + "," + dnsRule, none},
		{clusterDNS, dnsRule + "}], egressDeny: [{toEndpoints: [{}]", none},
		{tenantDNS, dnsRule, own},
		{tenantDNS, "toEntities: [cluster]," + dnsRule, own},
		{tenantDNS, "toEndpoints: [{matchLabels: {app: dns}}]," + dnsRule, own},
		{tenantDNS, ofTenant, own},
		{tenantDNS, ofTenant + "," + plainRule, shared},
		{tenantDNS, ofTenant + "," + dnsRule, shared},
		{tenantDNS, ofTenant + `, toPorts: [{ports: [{port: dns, protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]`, shared},
		{tenantDNS, ofTenant + `, toPorts: [{ports: [{port: "53", protocol: TCP}], rules: {http: [{}]}}]`, none},
		{outside, "toCIDR: [192.0.2.53/32]," + dnsRule, shared},
		{outside, "toCIDR: [192.0.2.0/24, 203.0.113.1/32]," + dnsRule, own},
		{outside, "toCIDR: [0.0.0.0/0]," + dnsRule, none},
		{outside, "toEntities: [world]," + dnsRule, none},
		{identity.ReservedHost, "toEntities: [host]," + dnsRule, shared},
		{identity.ReservedHost, "toEntities: [cluster]," + dnsRule, own},
	} {
		j, _ := newJudge(t, c.server, c.rule)
		require.Equal(t, c.want, levelOf(j, new(resolverOf(c.server))), "%d: %s", c.server, c.rule)
	}
}

func TestTheKubeSystemOfAPeerIsNotTheClusters(t *testing.T) {
	const (
		inKubeSystem = "toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: kube-system%s}}]," + dnsRule
		ofWest       = ", io.cilium.k8s.policy.cluster: west"
	)
	for _, c := range []struct {
		cluster, rule string
		namespaces    []string
		want          level
	}{
		{"east", "toEntities: [cluster-mesh]," + dnsRule, nil, shared},
		{"west", "toEntities: [cluster-mesh]," + dnsRule, nil, own},
		{"west", fmt.Sprintf(inKubeSystem, ""), nil, own}, // here the selector is for any cluster
		{"west", fmt.Sprintf(inKubeSystem, ""), []string{"kube-system"}, own},
		{"west", fmt.Sprintf(inKubeSystem, ofWest), nil, shared},
	} {
		j, known := newJudge(t, clusterDNS, c.rule)
		j.Settings.Namespaces = c.namespaces
		known[clusterDNS] = known[clusterDNS].With(labels.New(labels.SourceK8s, labels.KeyCluster, c.cluster))
		require.Equal(t, c.want, levelOf(j, new(resolverOf(clusterDNS))), "%+v", c)
	}
}

func TestTheSettingsChooseTheServersOfTheCluster(t *testing.T) {
	for server, want := range map[identity.NumericIdentity]level{clusterDNS: none, tenantDNS: shared, outside: none, identity.ReservedHost: own} {
		j, _ := newJudge(t, server, dnsRule)
		j.Settings.Namespaces = []string{"b"}
		require.Equal(t, want, levelOf(j, new(resolverOf(server))), server)
		j.Settings.Servers = []netip.Addr{address}
		require.Equal(t, shared, levelOf(j, new(resolverOf(server))), server)
	}
}

func TestAServerKeepsItsLabelsAfterItsIdentityHasGone(t *testing.T) {
	for _, next := range []labels.LabelArray{nil, podLabels("c")} {
		j, known := newJudge(t, tenantDNS, ofTenant+","+dnsRule)
		r := resolverOf(tenantDNS)
		levelOf(j, &r)
		require.False(t, r.Gone)
		known[tenantDNS] = next
		require.Equal(t, shared, levelOf(j, &r))
		require.True(t, r.Gone)
	}
}
