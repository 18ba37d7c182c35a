package k8s

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"
)

func TestMergeKeysAreReadAsKubectlReadsThem(t *testing.T) {
	for _, text := range []string{
		np("ingress:\n- ports: [&p {port: 53, protocol: UDP}, {<<: *p, protocol: TCP}]"),
		np("ingress:\n- ports: [&a {port: 1}, &b {port: 2, protocol: UDP}, &c {<<: [*a, *b]}, {endPort: 9, <<: *c}]"),
		"<<: {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy}\nmetadata: {labels: &l {app: &n a, app: a}, name: *n}\nspec: {podSelector: {matchLabels: {<<: *l, b: c}}}\n",
	} {
		var want networkingv1.NetworkPolicy
		require.NoError(t, yaml.Unmarshal([]byte(text), &want))
		objects, err := Decode([]byte(text), "p.yaml")
		require.NoError(t, err)
		require.Equal(t, &want, objects[0].Value)
	}
}

func TestDoubtfulAndHostileMergeKeysAreRefused(t *testing.T) {
	bomb := "ingress:\n- &a0 {}\n"
	for i := range 40 {
		bomb += fmt.Sprintf("- &a%d {<<: [*a%d, *a%d]}\n", i+1, i, i)
	}
	for text, want := range map[string]string{
		np("ingress: [{ports: [{port: 1, <<: {port: 2}}]}]"): "p.yaml:6: NetworkPolicy shop/p: spec.ingress[0].ports[0].port: also comes from the merge key",
		np("ingress: [{<<: {}, <<: {}}]"):                    "spec.ingress[0].<<: is given twice",
		np("ingress: [{<<: {form: []}}]"):                    "did you mean from?",
		np("ingress: [&a {<<: [*a, *a]}]"):                   "includes itself",
		np(bomb):                                             "counting aliases",
		"&a {apiVersion: v1, <<: *a}":                        "kind: is missing",
	} {
		_, err := Decode([]byte(text), "p.yaml")
		require.ErrorContains(t, err, want)
	}
}

func TestItemsTakeTheKindOfTheirList(t *testing.T) {
	docs, err := Split([]byte("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicyList\nitems:\n- metadata: {name: a}\n  spec: {podSelector: {}}\n"), "l.yaml")
	require.NoError(t, err)
	text, err := docs[0].Text() // as the agent stores it
	require.NoError(t, err)
	require.Equal(t, "NetworkPolicy/default/a", policies(t, string(text))[0].Resource.ID())
}
