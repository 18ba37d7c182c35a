package k8s

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

const adminText = `apiVersion: policy.networking.k8s.io/v1alpha1
kind: AdminNetworkPolicy
metadata: {name: default}
spec:
  priority: 7
  subject: {pods: {namespaceSelector: {matchLabels: {team: a}}, podSelector: {}}}
  ingress:
  - {name: tools, action: Pass, from: [{namespaces: {}}], ports: [{namedPort: web}]}
  egress:
  - action: Deny
    to: [{networks: [10.0.0.0/8]}, {nodes: {}}]
    ports: [{portNumber: {port: 80}}, {portRange: {protocol: UDP, start: 1000, end: 2000}}]
  - {action: Allow, to: [{namespaces: {}}]}
status: {conditions: []}
`

func TestAdminPoliciesMeanTheSameAsClusterNetworkPolicies(t *testing.T) {
	const twin = `apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: default}
spec:
  priority: 7
  subject: {pods: {namespaceSelector: {matchLabels: {team: a}}, podSelector: {}}}
  ingress:
  - {name: tools, action: Pass, from: [{namespaces: {}}], protocols: [{destinationNamedPort: web}]}
  egress:
  - action: Deny
    to: [{networks: [10.0.0.0/8]}, {nodes: {}}]
    protocols: [{tcp: {destinationPort: {number: 80}}}, {udp: {destinationPort: {range: {start: 1000, end: 2000}}}}]
  - {action: Accept, to: [{namespaces: {}}]}
  tier: Admin
`
	for kind, texts := range map[string][2]string{
		KindAdminNetworkPolicy: {adminText, twin},
		KindBaselineAdminNetworkPolicy: {
			strings.NewReplacer("Admin", "BaselineAdmin", "priority: 7", "", "Pass", "Deny").Replace(adminText),
			strings.NewReplacer("Admin", "Baseline", "priority: 7", "priority: 1000", "Pass", "Deny").Replace(twin)},
	} {
		want := policies(t, texts[1])[0]
		require.Len(t, want.Rules, 3)
		want.Resource.Kind = kind
		for i := range want.Rules {
			want.Rules[i].Ref.Resource.Kind = kind
		}
		require.Equal(t, []*types.Policy{want}, policies(t, texts[0]))
	}
}

func TestErrorsOfAdminPoliciesNameTheirOwnFields(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"port: 80", "port: 0", "f.yaml:12: AdminNetworkPolicy default: spec.egress[0].ports[0].portNumber.port: is 0"},
		{"UDP", "ICMP", "spec.egress[0].ports[1].portRange.protocol: "},
		{"2000", "70000", "spec.egress[0].ports[1].portRange: is 1000 to 70000"},
		{"namedPort: web", "namedPort: ''", "spec.ingress[0].ports[0].namedPort: "},
		{"namedPort: web", "", "spec.ingress[0].ports[0]: sets 0 fields"},
		{"{namedPort: web}", "", "spec.ingress[0].ports: is empty"},
		{"portNumber: {port: 80}", "namedPort: web", "spec.egress[0].to[0]: cannot be combined with a namedPort"},
		{"nodes: {}", "domainNames: [example.com]", "spec.egress[0].to[1].domainNames: is not supported"},
		{", podSelector: {}", "", "spec.subject.pods.podSelector: is missing"},
		{"priority: 7", "priority: 1001", "spec.priority: is 1001"},
		{"kind: ", "kind: Baseline", "spec.priority: is not a field of this kind"},
		{"from: [", "from: [" + strings.Repeat("{namespaces: {}}, ", 100), "spec.ingress[0].from: has 101 members, but at most 100"},
	} {
		_, err := translateText(strings.Replace(adminText, c.old, c.new, 1))
		require.ErrorContains(t, err, c.want)
	}
}
