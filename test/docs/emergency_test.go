package docs

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const strictShop = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: strict, namespace: shop}
spec:
  endpointSelector: {}
  ingress:
    - fromEntities: [cluster]
      toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: /health}]}}]
  egress: [{}]
  egressDeny: [{toCIDR: [198.51.100.0/24]}]
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: ops}, spec: {podSelector: {}}}
`

func TestTheEmergencyPolicyFreesItsNamespace(t *testing.T) {
	guide, err := os.ReadFile("../../docs/enforcement.md")
	require.NoError(t, err)
	spec := regexp.MustCompile("a NetworkPolicy with the spec `(.*?)`").FindSubmatch(guide)
	require.NotNil(t, spec)
	emergency := fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open, namespace: shop}, spec: %s}\n", spec[1])

	reference, err := os.ReadFile("../../docs/policy.md")
	require.NoError(t, err)
	cast, _, err := parse(string(reference))
	require.NoError(t, err)

	before, after := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(before+"/all.yaml", []byte(cast+"---\n"+strictShop), 0o600))
	require.NoError(t, os.WriteFile(after+"/all.yaml", []byte(cast+"---\n"+strictShop+emergency), 0o600))

	for name, c := range map[string]struct {
		connection   []string
		method, want string
	}{
		"within the namespace": {[]string{"shop/web", "shop/db", "5432"}, "", "allow"},
		"to the outside":       {[]string{"shop/web", "203.0.113.1", "443"}, "", "allow"},
		"from the outside":     {[]string{"203.0.113.1", "shop/web", "8080"}, "", "allow"},
		"past an HTTP rule":    {[]string{"ops/probe", "shop/web", "8080"}, "GET", "allow"},
		"a deny rule":          {[]string{"shop/web", "198.51.100.1", "443"}, "", "deny"},
		"the other end":        {[]string{"shop/web", "ops/probe", "80"}, "", "deny"},
	} {
		assert.Regexp(t, "^.*: deny\n", explained(before, c.connection, c.method, "/admin"), name)
		assert.Regexp(t, "^.*: "+c.want+"\n", explained(after, c.connection, c.method, "/admin"), name)
	}
}
