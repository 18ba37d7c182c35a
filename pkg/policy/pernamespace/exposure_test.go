package pernamespace

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestWhyAPodIsOpen(t *testing.T) {
	suggested := func(name, selector, rule string) string {
		return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: data, name: " + name + "}, " +
			"spec: {endpointSelector: " + selector + ", ingress: [" + rule + "]}}"
	}
	own := func(selector, rule string) string {
		return "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: chart}, " +
			"spec: {podSelector: " + selector + ", ingress: [" + rule + "]}}"
	}
	clusterwide := func(name, rules string) string {
		return "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: " + name + "}, spec: {endpointSelector: {}, " + rules + "}}"
	}
	const (
		cache    = "{matchLabels: {app: cache}}"
		notCache = "{matchExpressions: [{key: app, operator: NotIn, values: [cache]}]}"
		ownPods  = "{fromEndpoints: [{}]}"
		baseline = "{apiVersion: policy.networking.k8s.io/v1alpha1, kind: BaselineAdminNetworkPolicy, metadata: {name: default}, " +
			"spec: {subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}}"
		byChart = "data/cache (NetworkPolicy data/chart allows everybody at the ingress)"
	)
	closed := suggested(Name, "{}", ownPods)

	for name, c := range map[string]struct {
		policies  []string
		mode      types.Mode
		want      string // empty: it is closed
		isLeftOut bool
	}{
		"a new namespace":       {want: "data (no policy)"},
		"a suggested namespace": {policies: []string{closed}},
		"a policy for another workload": {
			policies: []string{own("{matchLabels: {app: db}}", "")}, want: "data/cache (no policy)",
		},
		"left out, and isolated by the user": {policies: []string{suggested(Name, notCache, ownPods), own(cache, "")}},
		"left out, and no longer isolated": {
			policies: []string{suggested(Name, notCache, ownPods)}, want: "data/cache (no policy)", isLeftOut: true,
		},
		"a chart opens a port": {
			policies: []string{closed, own(cache, "{ports: [{port: 11211}]}")},
			want:     "data/cache (NetworkPolicy data/chart allows everybody on 11211/TCP at the ingress)",
		},
		"a team opens its namespace": {
			policies: []string{closed, own("{}", "{}")}, want: "data (NetworkPolicy data/chart allows everybody at the ingress)",
		},
		"all namespaces":          {policies: []string{closed, own(cache, "{from: [{namespaceSelector: {}}]}")}, want: byChart},
		"all addresses":           {policies: []string{closed, own(cache, "{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}")}, want: byChart},
		"a block around the pods": {policies: []string{closed, own(cache, "{from: [{ipBlock: {cidr: 10.0.0.0/8}}]}")}, want: byChart},
		"all addresses but one": {
			policies: []string{closed, own(cache, "{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [169.254.169.254/32]}}]}")}, want: byChart,
		},
		"a block without the pods": {policies: []string{closed, own(cache, "{from: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.244.0.0/16]}}]}")}},
		"a block of an office":     {policies: []string{closed, own(cache, "{from: [{ipBlock: {cidr: 192.168.0.0/16}}]}")}},
		"a CIDR of Cilium":         {policies: []string{suggested("public", cache, "{fromCIDR: [10.0.0.0/8]}")}},
		"the own namespace":        {policies: []string{closed, own(cache, "{from: [{podSelector: {}}]}")}},
		"only outside clients":     {policies: []string{suggested("public", cache, "{fromEntities: [world]}")}},
		"a Service that is open":   {policies: []string{closed, suggested(OpeningPrefix+"cache", cache, "{fromEntities: [cluster], toPorts: [{ports: [{port: '514'}]}]}")}},
		"the emergency switch":     {policies: []string{closed, clusterwide("weir-allow-all", "ingress: [{fromEntities: [all]}]")}},
		"a deny rule that wins":    {policies: []string{own(cache, "{}"), clusterwide("lock", "ingressDeny: [{fromEntities: [all]}]")}},
		"a baseline that denies":   {policies: []string{baseline}},
		"a rule above a baseline":  {policies: []string{baseline, own(cache, "{}")}, want: byChart},
		"the mode always":          {mode: types.ModeAlways},
		"a suggestion that was opened by hand": {
			policies: []string{suggested(Name, "{}", "{fromEntities: [cluster]}")},
			want:     "data (CiliumNetworkPolicy data/suggested-namespace allows everybody at the ingress)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			objects, err := k8s.Decode([]byte(strings.Join(c.policies, "\n---\n")), "policies.yaml")
			require.NoError(t, err)
			policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
			require.NoError(t, err)

			pod := labels.PodLabels(labels.Pod{Namespace: "data", Cluster: "default", Labels: map[string]string{"app": "cache"}})
			e, isOpen := Namespaces{}.ExposureOf("cache", pod, []netip.Addr{netip.MustParseAddr("10.244.1.7")}, policies, c.mode)
			require.Equal(t, c.want != "", isOpen, e)
			if isOpen {
				assert.Equal(t, c.want, e.String())
				assert.Equal(t, c.isLeftOut, e.IsLeftOut)
			}
		})
	}
}

func TestWhichNamespacesAreOpenOnPurpose(t *testing.T) {
	for _, c := range []struct {
		namespace, label string
		want             bool
	}{
		{"reports", "", false},
		{"reports", "true", true},
		{"kube-system", "", true},
		{"kube-system", "false", false},
	} {
		pod := labels.PodLabels(labels.Pod{Namespace: c.namespace})
		e, isOpen := Namespaces{c.namespace: {OpenLabel: c.label}}.ExposureOf("web", pod, nil, nil, types.ModeDefault)
		assert.True(t, isOpen, c)
		assert.Equal(t, c.want, e.OnPurpose, c)
	}
}

func TestWeirsOwnLabelsMakeNoGroup(t *testing.T) {
	all := []GroupCandidate{{Name: "ci-1"}, {Name: "ci-2"}}
	for i := range all {
		all[i].Labels = map[string]string{"purpose": "ci", chained.EnforceLabel: "true", OpenLabel: "true"}
		all[i].Add("Deployment/runner", nil)
	}

	proposals := ProposeGroups(all)
	require.Len(t, proposals, 1)
	assert.Equal(t, Group{"purpose", "ci"}, proposals[0].Series)
}
