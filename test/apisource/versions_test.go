package apisource

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// useFormerVersion replaces the agent of a node without pods by that of the last release, and leaves it stopped.
func (c *cluster) useFormerVersion(b *box.Box) {
	former := box.FormerBinaries(c.t, box.LastRelease(c.t))
	require.NoError(c.t, b.KillAgent())
	require.NoError(c.t, b.Node().Do(exec.Command(b.Record.Agent, append([]string{"cleanup"}, b.Record.AgentArgs...)...).Run))
	b.Record.Agent = filepath.Join(former, "weir-agent")
}

// versionsDiffer lets this version's operator upgrade the CRD below both agents, checks a policy in both directions, and
// upgrades n2.
func (c *cluster) versionsDiffer() {
	if testmode.Long() {
		const crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/ciliumnetworkpolicies.cilium.io"
		c.patch(crd, "metadata: {labels: {weir.net/schema: '0'}}")
		operator := apiserver.Run(c.t, exec.Command("nsenter", fmt.Sprint("--net=", c.n1.Node()), box.Binary(c.t, "weir-operator"),
			"--kubeconfig="+c.api.Admin, "--webhook-addr="), filepath.Join(c.t.TempDir(), "operator.log"))
		defer operator.Kill()
		operator.Await(c.t, func() error {
			if !strings.Contains(c.do(http.MethodGet, crd, ""), "endpointSelector") {
				return errors.New("the operator has not upgraded the CRD")
			}
			return nil
		})
	}
	c.allow("mixed", "nobody", "mixed")
	pods := []*lab.AttachedPod{c.run(c.n1, "mixed-1", "mixed", ""), c.run(c.n2, "mixed-2", "mixed", "")}
	closed := func() bool {
		return !reaches(c.target, pods[1].Addresses[0]) && !reaches(c.foe, pods[0].Addresses[0])
	}
	c.await("both nodes deny", closed)
	c.api.Apply(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: mixed},
  spec: {endpointSelector: {matchLabels: {role: mixed}}, ingress: [{fromEndpoints: [{matchLabels: {role: mixed}}]}]}}`)
	c.awaitOpen("kubectl apply is in force on n1", pods[1], pods[0].Addresses)
	c.awaitOpen("and on n2", pods[0], pods[1].Addresses)
	c.await("both nodes still deny others", closed)
	require.NoError(c.t, c.n2.KillAgent())
	c.n2.Record.Agent = c.n1.Record.Agent
	require.NoError(c.t, c.n2.StartAgent())
	c.awaitReady(c.n2)
	require.True(c.t, closed())
}
