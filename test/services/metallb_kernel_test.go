//go:build soak

package services

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// "test/kube/programs.sh metallb" builds the programs of this test.
func TestMetalLB(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs("kubectl", "bird", "metallb-controller", "metallb-speaker"), tools...)...)
	k := &kubeSite{site: startSite(t, env, "native")}
	k.startAPIServer()
	k.restartAll("--kubeconfig=" + k.api.Admin)
	k.startBGP()
	k.installMetalLB()
	k.runMetalLB(k.Node(), "controller", "controller", "--webhook-mode=disabled")
	pools := pageBlocks(t, "load-balancers.md", "yaml test=TestMetalLB")

	k.step("layer 2", func() {
		for _, n := range []end{k.n1, k.n2} {
			k.runMetalLB(n.ns, "speaker", n.name, "--node-name="+n.name)
		}
		k.api.Apply(pools[0])
		clients := ways(k.client, addrs("198.19.0.80", "fd00:198:19::80"), servicePort)
		k.create(localPolicy, k.far.addrs)
		k.moveBackend(k.far)
		k.site.await(clients, k.far, k.client.addrs)
		k.restartUnderTraffic(clients)

		// The addresses move to n1, which forwards the clients to the backend.
		k.request(http.MethodPatch, apiServices+"/"+k.name, "spec: {externalTrafficPolicy: Cluster}")
		k.labelNode("n2", `""`)
		k.site.await(clients, k.far, forwarded)
		box.Sh(k, k.Node(), "ip neighbour flush dev fabric")
		k.restartUnderTraffic(clients)
		k.labelNode("n2", "null")
	})
	k.step("the controller assigns and BIRD announces", func() {
		k.restartAll(announceFlag(t))
		k.kubectl("delete", "ipaddresspools,l2advertisements", "--all", "--all-namespaces")
		k.api.Apply(pools[1])
		k.awaitNextHops(k.n1, k.n2)
		k.restartUnderTraffic(ways(k.client, balancer, servicePort))
	})
}

func (k *kubeSite) kubectl(args ...string) {
	_, err := k.api.Kubectl("", args...)
	require.NoError(k, err)
}

func (k *kubeSite) installMetalLB() {
	module, err := exec.CommandContext(k.Context(), "go", "list", "-C", "../kube/metallb", "-f", "{{.Module.Dir}}", "go.universe.tf/metallb/speaker").Output()
	require.NoError(k, err)
	k.kubectl("create", "-f", filepath.Join(strings.TrimSpace(string(module)), "config/crd/bases"))
	k.kubectl("wait", "--for=condition=Established", "--timeout=2m", "crd", "--all")
	k.kubectl("create", "namespace", "metallb-system")
}

// runMetalLB starts one of its programs, each of which looks up its own Pod object.
func (k *kubeSite) runMetalLB(ns lab.Netns, program, pod, flag string) {
	k.request(http.MethodPost, "/api/v1/namespaces/metallb-system/pods", "{metadata: {name: %s}, spec: {hostNetwork: true, containers: [{name: c, image: none}]}}", pod)
	k.daemon(ns, "metallb-"+program, "--kubeconfig="+k.api.Admin, "--namespace=metallb-system", "--pod-name="+pod, "--port=0", flag)
}
