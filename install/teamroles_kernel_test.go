package install

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// teamPolicy takes a kind, and then a namespace.
const teamPolicy = `---
{apiVersion: cilium.io/v2, kind: %s, metadata: {name: closed, namespace: %s}, spec: {endpointSelector: {}, ingress: [{}]}}`

// teamCluster has the users view, edit and admin, each with the role of that name in the namespace shop.
type teamCluster struct {
	*apiserver.Server
}

func TestTeamsReadTheirPoliciesAndWriteThemOnlyOnRequest(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm", "kube-controller-manager")...)
	c := startTeamCluster(t, env.Path())
	own := fmt.Sprintf(teamPolicy, "CiliumNetworkPolicy", "shop")

	c.must(t, "", "apply", "-f", "weir.yaml")
	for _, user := range []string{"view", "edit", "admin"} {
		c.await(t, user, "", "-n", "shop", "get", "cnp")
		c.refuses(t, user, own, "create", "-f", "-")
	}

	c.Apply(mustRender(t, "rbac: {editPolicies: true}"))
	for _, user := range []string{"edit", "admin"} {
		c.await(t, user, own, "create", "-f", "-")
		c.must(t, "", "--as", user, "-n", "shop", "label", "cnp", "closed", "team=shop")
		c.must(t, "", "--as", "view", "-n", "shop", "get", "cnp", "closed")
		c.refuses(t, "view", "", "-n", "shop", "delete", "cnp", "closed")
		c.refuses(t, user, "", "-n", "shop", "patch", "cnp", "closed", "--subresource=status", "--type=merge", "-p", "{}")
		c.must(t, "", "--as", user, "-n", "shop", "delete", "cnp", "closed")

		c.refuses(t, user, "", "-n", "default", "get", "cnp")
		c.refuses(t, user, fmt.Sprintf(teamPolicy, "CiliumNetworkPolicy", "default"), "create", "-f", "-")
	}

	// Even a binding for the whole cluster gives no kind without a namespace.
	c.must(t, "", "create", "clusterrolebinding", "everywhere", "--clusterrole=admin", "--user=admin")
	c.await(t, "admin", "", "get", "cnp", "--all-namespaces")
	c.refuses(t, "admin", fmt.Sprintf(teamPolicy, "CiliumClusterwideNetworkPolicy", "shop"), "create", "-f", "-")
	for _, kind := range []string{"ciliumclusterwidenetworkpolicies", "ciliumcidrgroups"} {
		c.refuses(t, "admin", "", "get", kind)
		c.refuses(t, "admin", "", "delete", kind, "any")
	}
}

// startTeamCluster starts an API server with Cilium's kinds, and the controller that aggregates roles.
func startTeamCluster(t *testing.T, netns string) teamCluster {
	c := teamCluster{apiserver.Start(t, apiserver.Options{Netns: netns})}
	controller := exec.Command("nsenter", "--net="+netns, apiserver.Program("kube-controller-manager"),
		"--kubeconfig="+c.Admin, "--controllers=clusterrole-aggregation", "--leader-elect=false", "--secure-port=0")
	apiserver.Run(t, controller, filepath.Join(t.TempDir(), "controller.log"))

	for _, kind := range []string{"ciliumnetworkpolicies", "ciliumclusterwidenetworkpolicies", "ciliumcidrgroups"} {
		c.must(t, "", "create", "-f", "../operator/crds/"+kind+".yaml")
	}
	c.must(t, "", "wait", "--for=condition=Established", "crd", "--all")

	c.must(t, "", "create", "namespace", "shop")
	for _, role := range []string{"view", "edit", "admin"} {
		c.must(t, "", "-n", "shop", "create", "rolebinding", role, "--clusterrole="+role, "--user="+role)
	}
	return c
}

func (c teamCluster) must(t *testing.T, input string, args ...string) {
	t.Helper()
	_, err := c.Kubectl(input, args...)
	require.NoError(t, err)
}

// await repeats a user's command until it succeeds.
func (c teamCluster) await(t *testing.T, user, input string, args ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := c.Kubectl(input, append(args, "--as", user)...)
		assert.NoError(collect, err)
	}, 2*time.Minute, 200*time.Millisecond)
}

func (c teamCluster) refuses(t *testing.T, user, input string, args ...string) {
	t.Helper()
	_, err := c.Kubectl(input, append(args, "--as", user)...)
	assert.ErrorContains(t, err, "is forbidden", "%s: %s", user, args)
}
