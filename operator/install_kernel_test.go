package main

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const chartDir = "../install/chart"

// Helm installs the chart on a real API server. The test plays the kubelets. Each step builds on the last.
func TestADefaultInstallation(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm", "kube-controller-manager")...)
	c := cluster{Server: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), T: t, netns: env.Path()}
	c.step("an upgrade keeps its store", func(c cluster) {
		c.helm("install", box.FormerSource(c, "0cac2f1c")+"/install/chart")
		c.upgradesKeep("local")
		c.helm("uninstall")
		c.helm("install", chartDir)
		c.upgradesKeep("crd")
	})
	c.must("DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/weir", "") // no pod serves it
	c.await("/apis/apps/v1/namespaces/kube-system/deployments/weir-operator", "--owner-role=weir-operator")
	c.operator("--owner-role=weir-operator")
	c.step("two nodes", func(c cluster) { c.twoNodes(env) })
	c.step("an uninstall leaves only what users wrote", cluster.uninstall)
}

func (c cluster) tool(ctx context.Context, name string, args ...string) *exec.Cmd {
	return box.CommandIn(ctx, c.netns, apiserver.Program(name), append([]string{"--kubeconfig=" + c.Admin}, args...)...)
}

func (c cluster) helm(verb string, args ...string) {
	ctx, cancel := context.WithTimeout(c.Context(), storetest.Patience)
	defer cancel()
	box.Must(c, c.tool(ctx, "helm", append([]string{verb, "weir", "--namespace=kube-system"}, args...)...))
}

func (c cluster) upgradesKeep(store string) {
	for _, values := range []string{"--reuse-values", "--reset-values"} {
		c.helm("upgrade", chartDir, values)
		settings := c.must("GET", "/api/v1/namespaces/kube-system/configmaps/weir", "")
		require.Equal(c, store == "crd", strings.Contains(settings, "identity-store: crd"), "%s: %s", values, settings)
	}
}

// delaySlices lets an ADD that does not wait for the store return before its write.
func delaySlices(r *http.Request) error {
	if r.Method != http.MethodGet && strings.Contains(r.URL.Path, "weirendpointslices") {
		time.Sleep(300 * time.Millisecond)
	}
	return nil
}

func (c cluster) twoNodes(env *testutils.Env) {
	specs := lab.NodeSpecs(2)
	all := box.StartCluster(c, box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}}, specs)
	register := func(n lab.NodeSpec, prefix int) {
		c.must("POST", nodes, `{metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]},
  spec: {podCIDR: 10.1.%[4]d.0/24, podCIDRs: [10.1.%[4]d.0/24, "fd00:1:0:%[4]d::/64"]}}`, n.Name, n.Uplink[0], n.Uplink[1], prefix)
	}
	for i, b := range all.Boxes {
		register(specs[i], i+1)
		c.restart(b, "--source-dir=", "--ipv4-pool=", "--ipv6-pool=", "--ipam=kubernetes", "--identity-store=crd", "--service-cidrs="+apiserver.ServiceCIDRs,
			"--kubeconfig="+c.proxy(string(b.Node()), "weir", specs[i].Name, nil, delaySlices))
	}
	n1, n2 := all.Boxes[0], all.Boxes[1]
	c.await(policies, `"items":[`)
	c.must("POST", policies, `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db}, spec: {endpointSelector: {matchLabels: {role: db}},
  ingress: [{fromEndpoints: [{matchLabels: {role: friend}}, {matchLabels: {role: foe}}]}], ingressDeny: [{fromEndpoints: [{matchLabels: {role: foe}}]}]}}`)
	c.await(policies+"/db", `"message":"2/2"`)
	c.awaitNoWarning(n1, n2)
	db := c.start(n2, "db", "db")
	n2.Serve(db.Netns, tcp80)

	// A pod is published when its ADD returns. No Pod object ever has an address, as during a postStart hook.
	const slice = own + "weirendpointslices/n1-0"
	start := func(name, role string) *lab.AttachedPod {
		p := c.start(n1, name, role)
		require.Contains(c, c.must("GET", slice, ""), "default/"+name)
		return p
	}
	friend := start("friend", "friend")
	c.awaitOpen(n1, friend, db)
	stop := c.streams(friend, start("foe", "foe"), db)

	// A restart of the API server is no loss of the store.
	c.Stop()
	c.Resume()
	c.awaitNoWarning(n1, n2)
	c.awaitOpen(n1, start("later", "friend"), db)
	stop()
	for _, b := range all.Boxes {
		require.NotContains(c, b.LogTail(1<<20), "has lost the entries")
	}

	// A Node that returns with other prefixes withdraws its former pods.
	require.NoError(c, n1.KillAgent())
	c.must("DELETE", nodes+"/n1", "")
	register(specs[0], 3)
	require.NoError(c, n1.StartAgent())
	c.awaitReady(n1)
	c.awaitOpen(n1, start("moved", "friend"), db)
	require.NotContains(c, c.must("GET", slice, ""), "10.1.1.")
	c.awaitNoWarning(n2)
}

func (c cluster) awaitNoWarning(all ...*box.Box) {
	for _, b := range all {
		c.retry(b.Record.NodeName+" has no warning", func(ctx context.Context) error {
			s, err := b.Agent.Status(ctx)
			if err == nil && len(s.Components) > 0 {
				return fmt.Errorf("it has %+v", s.Components)
			}
			return err
		})
	}
}

func (c cluster) uninstall() {
	state := []string{"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir-operator",
		crds + "weirclaims.weir.net", crds + "weirendpointslices.weir.net", crds + "weiridentities.weir.net", crds + "weirnodes.weir.net"}
	for _, path := range state {
		c.await(path, "ownerReferences")
	}
	apiserver.Run(c, c.tool(context.Background(), "kube-controller-manager", "--controllers=garbagecollector", "--leader-elect=false", "--secure-port=0"),
		filepath.Join(c.TempDir(), "controllers.log"))
	c.helm("uninstall")
	for _, path := range state {
		c.await(path, `"NotFound"`)
	}
	c.must("GET", policies+"/db", "")
	c.must("GET", own+"weirpools", "")
}
