package install

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestOneValueTurnsTheUIOnAlsoWithTheValuesOfAFormerChart(t *testing.T) {
	assert.NotContains(t, mustRender(t, ""), "weir-ui")
	assert.Equal(t, mustRender(t, ""), mustRender(t, "ui: null"))

	on := mustRender(t, "ui: {enabled: true}")
	assert.Contains(t, on, "serve-ui")
	assert.NotContains(t, on, "ingress:", "the policy allows nobody")
	assert.Equal(t, on, mustRender(t, "{ui: {enabled: true}, relay: {enabled: true}}"))
	assert.Equal(t, on, mustRender(t, "ui: {enabled: true, allowFrom: null, hosts: null, tlsSecret: null, resources: null}"))
}

func TestThePolicyOfTheUILeavesTheRelaysClientsAlone(t *testing.T) {
	assert.Contains(t, mustRender(t, "ui: {enabled: true}"), "kind: NetworkPolicy")
	assert.NotContains(t, mustRender(t, "{ui: {enabled: true}, relay: {serverSecret: clients}}"), "kind: NetworkPolicy")
}

// An entry that only the server refused would stop the relay's pod.
func TestTheChartAndTheServerAcceptTheSameClients(t *testing.T) {
	for _, entry := range []string{
		"auth/app=login", "auth/app.kubernetes.io/name=oauth2-proxy+tier=1", "auth/app=",
		"auth", "auth/", "app=login", "auth/app", "Auth/app=login", "auth/app=a+app=b", "auth/a/b/c=d", "auth/app=-", "auth/app=$(X)",
		"auth/a..b/c=d", "auth/app=" + strings.Repeat("x", 64),
	} {
		_, refused := k8s.ParseIngressPods(entry)
		out, err := render(t, `ui: {enabled: true, allowFrom: ["`+entry+`"]}`)
		assert.Equal(t, refused == nil, err == nil, "%s: %.300s", entry, out)
	}
}

func TestAHostOfTheUIIsAPlainName(t *testing.T) {
	for _, host := range []string{"https://ops.example.com", "ops.example.com/weir", "ops.example.com:443", "*.example.com"} {
		out, err := render(t, `ui: {enabled: true, hosts: ["`+host+`"]}`)
		assert.Error(t, err, host)
		assert.Contains(t, out, "hosts")
	}
}

func TestTheUIMayOnlyListWorkloadsAndThePodsOfItsClients(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	s.Apply(mustRender(t, "ui: {enabled: true, allowFrom: [default/app=a, default/app=b]}"))

	// rights returns those beyond the rights of any account.
	rights := func(namespace string) (own []string) {
		list := func(account string) string {
			out, err := s.Kubectl("", "auth", "can-i", "--list", "-n", namespace, "--as=system:serviceaccount:kube-system:"+account)
			require.NoError(t, err)
			return out
		}
		common := strings.Join(strings.Fields(list("nobody")), " ")
		for line := range strings.Lines(list("weir-ui")) {
			if right := strings.Join(strings.Fields(line), " "); !strings.Contains(common, right) {
				own = append(own, right)
			}
		}
		return own
	}
	workloads := []string{"deployments.apps [] [] [list]", "statefulsets.apps [] [] [list]", "daemonsets.apps [] [] [list]", "replicasets.apps [] [] [list]"}

	require.Eventually(t, func() bool { return len(rights("default")) > len(workloads) }, 2*time.Minute, 100*time.Millisecond)
	assert.ElementsMatch(t, workloads, rights("kube-system"))
	assert.ElementsMatch(t, append(workloads, "pods [] [] [list]"), rights("default"))
}
