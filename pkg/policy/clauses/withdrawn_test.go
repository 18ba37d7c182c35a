package clauses_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// cilium returns a policy for the pods app=db.
func cilium(name, fields string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: shop},"+
		" spec: {endpointSelector: {matchLabels: {app: db}}, %s}}\n", name, fields)
}

func translated(t *testing.T, text string) []*types.Policy {
	objects, err := k8s.Decode([]byte(text), "")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
	require.NoError(t, err)
	return policies
}

const (
	web      = "{matchLabels: {app: web}}"
	api      = "{matchLabels: {app: api}}"
	postgres = `toPorts: [{ports: [{port: "5432", protocol: TCP}]}]`
	fromWeb  = "ingress: [{fromEndpoints: [" + web + "], " + postgres + "}]"
	fromAPI  = "ingress: [{fromEndpoints: [" + api + "], " + postgres + "}]"
	fromBoth = "ingress: [{fromEndpoints: [" + web + ", " + api + "], " + postgres + "}]"
	today    = ", which CiliumNetworkPolicy shop/db allows at "
)

func requests(list string) string {
	return `ingress: [{fromEntities: [remote-node], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [` + list + `]}}]}]`
}

func TestWhatAReplacedPolicyLosesIsListed(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"a peer": {fromBoth, fromWeb, "shop/app=api -> shop/app=db on 5432/TCP" + today + "ingress today"},
		"a port": {
			`ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}, {port: "81", protocol: TCP}]}]}]`,
			`ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}]}]}]`,
			"anybody -> shop/app=db on 81/TCP" + today + "ingress today",
		},
		"a name": {
			`egress: [{toFQDNs: [{matchPattern: "*.a.test"}]}]`,
			"egress: [{toFQDNs: [{matchName: x.a.test}]}]",
			"shop/app=db -> *.a.test on all ports" + today + "egress today",
		},
		"a part of a block": {
			"egress: [{toCIDR: [192.0.2.0/24]}]",
			"egress: [{toCIDRSet: [{cidr: 192.0.2.0/24, except: [192.0.2.8/32]}]}]",
			"shop/app=db -> 192.0.2.0/24 on all ports" + today + "egress today",
		},
		"a request": {
			requests("{method: GET}, {method: PUT}"),
			requests("{method: GET}"),
			"remote-node -> shop/app=db on 80/TCP PUT *" + today + "ingress today",
		},
		"an open direction": {fromWeb, fromWeb + ", egress: [{}]", "any other egress of shop/app=db, which CiliumNetworkPolicy shop/db would isolate"},
		"what a new deny rule matches": {
			fromBoth,
			fromBoth + ", ingressDeny: [{fromEndpoints: [" + api + "]}]",
			"shop/app=api -> shop/app=db on all ports, which CiliumNetworkPolicy shop/db would deny at ingress",
		},
	} {
		before, after := translated(t, cilium("db", c.before)), translated(t, cilium("db", c.after))
		assert.Equal(t, []string{c.want}, clauses.Change{Before: before, After: after}.Withdrawn("shop"), name)
		assert.Empty(t, clauses.Change{Before: before, After: after}.Withdrawn("bank"), name)
		assert.Empty(t, clauses.Change{Before: after, After: before}.Withdrawn(""), "%s, the other way", name)
	}
}

func TestWhatStaysAllowedIsNotListed(t *testing.T) {
	for name, c := range map[string]struct{ before, after string }{
		"moved to another policy": {cilium("db", fromBoth), cilium("db", fromWeb) + cilium("more", fromAPI)},
		"a wider selector":        {cilium("db", fromBoth), cilium("db", "ingress: [{fromEndpoints: [{}]}]")},
		"a range of ports": {
			cilium("db", fromWeb),
			cilium("db", `ingress: [{toPorts: [{ports: [{port: "5000", endPort: 6000, protocol: TCP}]}]}]`),
		},
		"the world": {
			cilium("db", "egress: [{toFQDNs: [{matchName: a.test}]}, {toCIDR: [2001:db8::/64]}]"),
			cilium("db", "egress: [{toEntities: [world]}]"),
		},
		"a first policy": {"", cilium("db", fromWeb)},
		"the other dialect": {
			cilium("db", "ingress: [{fromEndpoints: [{matchLabels: {app: web, io.kubernetes.pod.namespace: front}}]}]"),
			`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, spec: {podSelector: {matchLabels: {app: db}},
  ingress: [{from: [{podSelector: ` + web + `, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: front}}}]}]}}`,
		},
	} {
		assert.Empty(t, clauses.Change{Before: translated(t, c.before), After: translated(t, c.after)}.Withdrawn(""), name)
	}
}

func TestARuleGoesWithItsIsolationUnlessSomethingElseDenies(t *testing.T) {
	const baseline = `---
{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: floor},
  spec: {tier: Baseline, priority: 1, subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}}
`
	before, after := cilium("db", fromWeb+", egress: [{}]"), cilium("db", "egress: [{}]")

	change := clauses.Change{Before: translated(t, before), After: translated(t, after)}
	assert.Empty(t, change.Withdrawn(""))

	change.Mode = types.ModeAlways
	assert.Len(t, change.Withdrawn(""), 1)

	change = clauses.Change{Before: translated(t, before+baseline), After: translated(t, after+baseline)}
	assert.Len(t, change.Withdrawn(""), 1)
}
