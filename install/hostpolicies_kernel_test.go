package install

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	clusterwide = "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies"
	nodeRule    = `{nodeSelector: {}, ingress: [{fromCIDR: [198.18.1.0/24, "fd18:1::/64"]}]}`
	podRule     = "{endpointSelector: {}, nodeSelector: null, ingress: [{}]}"
)

func clusterwidePolicy(name, rules string) string {
	return fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: %s}, %s}", name, rules)
}

// No operator runs. Each rendering is applied over the last, which prunes nothing.
func TestAHostPolicyIsRefusedWhereItWouldHaveNoEffect(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	out, err := s.Kubectl("", "create", "-f", "../operator/crds/ciliumclusterwidenetworkpolicies.yaml")
	require.NoError(t, err, out)
	await := func(what string, want func(out string, err error) bool) {
		t.Helper()
		require.NoError(t, box.Poll(time.Minute, 100*time.Millisecond, func() error {
			out, err := s.Kubectl(clusterwidePolicy("trial", "spec: "+nodeRule), "create", "--dry-run=server", "-f", "-")
			if !want(out, err) {
				return fmt.Errorf("%s: the answer is %q, %w", what, out, err)
			}
			return nil
		}))
	}
	isAccepted := func(out string, err error) bool { return err == nil && !strings.Contains(out, "no effect") }
	isRefused := func(cause string) func(string, error) bool {
		return func(out string, err error) bool { return err != nil && strings.Contains(out, cause) }
	}

	await("before the install", isAccepted)
	s.Apply(clusterwidePolicy("dormant", "spec: "+nodeRule) + "\n---\n" + clusterwidePolicy("pods", "spec: "+podRule))
	manifest, err := os.ReadFile("weir.yaml")
	require.NoError(t, err)
	s.Apply(string(manifest))
	await("the manifest", isRefused("hostPolicy=audit"))

	for name, c := range map[string]struct {
		method, path, body string
		passes             bool
	}{
		"a new member of specs":    {http.MethodPost, "", clusterwidePolicy("new", "specs: ["+podRule+", "+nodeRule+"]"), false},
		"a new policy for pods":    {http.MethodPost, "", clusterwidePolicy("new", "specs: ["+podRule+"]"), true},
		"an empty list of specs":   {http.MethodPost, "", clusterwidePolicy("new", "specs: null, spec: "+podRule), true},
		"a changed rule":           {http.MethodPatch, "/dormant", "spec: {ingress: [{}]}", false},
		"further specs":            {http.MethodPatch, "/dormant", "specs: [" + podRule + "]", false},
		"a change to nodes":        {http.MethodPatch, "/pods", "spec: {endpointSelector: null, nodeSelector: {}}", false},
		"a change to pods":         {http.MethodPatch, "/dormant", "spec: {endpointSelector: {}, nodeSelector: null}", true},
		"a change of the metadata": {http.MethodPatch, "/dormant", "metadata: {labels: {a: b}, annotations: {a: b}, finalizers: [example.com/keep]}", true},
		"a change of the status":   {http.MethodPatch, "/dormant/status", "status: {conditions: []}", true},
		"a deletion":               {http.MethodDelete, "/dormant", "", true},
	} {
		code, answer := s.Do(c.method, clusterwide+c.path+"?dryRun=All", c.body)
		assert.Equal(t, c.passes, code < 300, "%s: %s", name, answer)
		assert.Equal(t, !c.passes, strings.Contains(answer, "host policy is off"), "%s: %s", name, answer)
	}

	// The outcomes alternate, so that none can be left from the former values.
	for _, c := range []struct {
		values string
		want   func(string, error) bool
	}{
		{"hostPolicy: audit", isAccepted},
		{"{hostPolicy: enforce, agent: {settings: {host-policy: 'off'}}}", isRefused("hostPolicy=audit")},
		{"agent: {settings: {host-policy: enforce}}", isAccepted},
		{"chained: {enabled: true, enforceNamespaces: [shop]}", isRefused("in chained mode")},
		{"chained: {enabled: true}", func(out string, err error) bool { return err == nil && strings.Contains(out, "in chained mode") }},
	} {
		rendering, err := render(t, c.values, "--show-only=templates/host-policies.yaml")
		require.NoError(t, err, rendering)
		s.Apply(rendering)
		await(c.values, c.want)
	}
}
