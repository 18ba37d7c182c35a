package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	webhooks = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/weir"

	foreignCRD = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: ciliumnetworkpolicies.cilium.io},
spec: {group: cilium.io, scope: Namespaced, names: {plural: ciliumnetworkpolicies, kind: CiliumNetworkPolicy},
versions: [{name: v2, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`
	foreignPolicy = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s},
spec: {endpointSelector: {}, ingress: [{fromEndpoints: [{}], authentication: {mode: required}}]}}`
)

// chainedOperator applies the chart with further values, and runs its operator until the end of the step.
func (c cluster) chainedOperator(values string) (log string) {
	chart, err := c.tool(c.Context(), "helm", "template", "weir", chartDir, "--namespace=kube-system", "--kube-version=1.34.0",
		"--set=chained.enabled=true,chained.uninstallHook=always,"+values).Output()
	require.NoError(c, err)
	const service = "service: {name: weir-operator, namespace: kube-system, path: /validate}"
	c.Apply(strings.Replace(string(chart), service, "url: 'https://127.0.0.1:9443/validate'", 1))
	var d appsv1.Deployment
	require.NoError(c, json.Unmarshal([]byte(c.must("GET", "/apis/apps/v1/namespaces/kube-system/deployments/weir-operator", "")), &d))
	flags := append(d.Spec.Template.Spec.Containers[0].Command[1:], "--leader-elect=false")
	log = filepath.Join(c.TempDir(), "operator.log")
	apiserver.Run(c, c.command(context.Background(), c.Kubeconfig(account+"weir-operator"), flags...), log)
	return log
}

// awaitReview tries to create a policy that Weir does not support, until the answer has a text.
func (c cluster) awaitReview(text string) (refusal error) {
	c.retry("the webhook answers", func(context.Context) error {
		var out string
		if out, refusal = c.Kubectl(fmt.Sprintf(foreignPolicy, "new"), "create", "--dry-run=server", "--validate=false", "-f", "-"); !strings.Contains(out, text) {
			return fmt.Errorf("kubectl says: %s", out)
		}
		return nil
	})
	return refusal
}

func (c cluster) auditBesideCilium() {
	c.Apply(foreignCRD)
	c.await(policies, `"items":[`)
	c.must("POST", policies, foreignPolicy, "theirs")
	policy := c.must("PATCH", policies+"/theirs/status", `status: {conditions: [{type: Valid, status: "True", message: theirs}]}`)
	crd := c.must("GET", crds+"ciliumnetworkpolicies.cilium.io", "")
	log := c.chainedOperator("")
	c.await(webhooks, "caBundle")
	require.NoError(c, c.awaitReview("Warning: Weir only audits"))
	c.await(own+"weirpools", `"items":[`)
	text, err := os.ReadFile(log)
	require.NoError(c, err)
	require.Regexp(c, "left alone.*cilium.io", string(text))
	require.Equal(c, policy, c.must("GET", policies+"/theirs", ""))
	require.Equal(c, crd, c.must("GET", crds+"ciliumnetworkpolicies.cilium.io", ""))
	code, _ := c.Do("GET", crds+"ciliumcidrgroups.cilium.io", "")
	require.Equal(c, http.StatusNotFound, code)
}

// closedPolicy lets a policy outgrow the maps without a change of its own, and shrink again.
func (c cluster) closedPolicy() {
	const groups = "/apis/cilium.io/v2/ciliumcidrgroups"
	var blocks []string
	for i := range 2000 {
		blocks = append(blocks, fmt.Sprintf("20.0.%d.%d/32", i/100, i%100*2))
	}

	c.must("POST", groups, "{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: list}, spec: {externalCIDRs: [%s]}}", blocks[0])
	c.must("POST", policies, "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: large}, "+
		"spec: {endpointSelector: {}, egress: [{toCIDRSet: [{cidrGroupRef: list}]}]}}")
	c.await(policies+"/large", `"message":"1/1"`)

	c.must("PATCH", groups+"/list", "spec: {externalCIDRs: [%s]}", strings.Join(blocks, ", "))
	c.await(policies+"/large", `"reason":"TooLarge","status":"False"`)
	require.Contains(c, c.must("GET", policies+"/large", ""), "too large for box")
	require.Contains(c, c.must("GET", policies+"/p", ""), `"message":"1/1"`)

	c.must("PATCH", groups+"/list", "spec: {externalCIDRs: [%s]}", blocks[0])
	c.await(policies+"/large", `"message":"1/1"`)
	c.must("DELETE", policies+"/large", "")
}

func (c cluster) deletedNode() {
	c.must("POST", nodes, "metadata: {name: dead}")
	c.must("POST", own+"weirnodes", "{apiVersion: weir.net/v1alpha1, kind: WeirNode, metadata: {name: dead}, spec: {policies: {Audit: 'true'}}}")
	c.await(policies+"/p", "1/2, not on dead")

	c.must("DELETE", nodes+"/dead", "")
	c.await(policies+"/p", `"message":"1/1"`)
	c.must("DELETE", own+"weirnodes/dead", "")
}

// The steps share an API server and a real agent. Each builds on the last.
func TestAPolicyIsEnforcedOnlyOutsideAudit(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	c := cluster{Server: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), T: t, netns: env.Path()}
	c.step("an audit leaves another product's CRDs and policies alone", cluster.auditBesideCilium)

	paths := []string{policies, strings.Replace(policies, "default", "kube-system", 1), "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies"}
	awaitMessages := func(c cluster, messages ...string) {
		for i, path := range paths {
			c.await(path+"/p", fmt.Sprintf(`"message":%q`, messages[i]))
		}
	}
	c.must("POST", nodes, "metadata: {name: box}")
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, IPv4: "none", IPv6: "none", AgentFlags: []string{"--chained", "--ipcache-entries=1024", "--cni-conf-dir=", "--chained-netns-dirs=" + t.TempDir()}})
	kubeconfig := c.proxy(string(b.Node()), "weir", "box", nil)
	c.step("one namespace is enforced once the agent follows the setting", func(c cluster) {
		c.chainedOperator("chained.enforceNamespaces={default}")
		require.Error(c, c.awaitReview("denied the request"))
		c.must("DELETE", policies+"/theirs", "")
		for i, kind := range []string{"CiliumNetworkPolicy", "CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy"} {
			c.await(paths[i], `"items":[`)
			c.must("POST", paths[i], "{apiVersion: cilium.io/v2, kind: %s, metadata: {name: p}, spec: {endpointSelector: {}, ingress: [{}]}}", kind)
		}
		c.restart(b, "--source-dir=", "--identity-store=crd", "--kubeconfig="+kubeconfig)
		awaitMessages(c, "0/1, not on box", "audit", "audit outside default")
		c.restart(b, "--chained-enforce-namespaces=default")
		awaitMessages(c, "1/1", "audit", "audit outside default")
	})
	c.step("all are enforced until an agent returns to audit", func(c cluster) {
		c.chainedOperator("chained.mode=enforce")
		c.restart(b, "--chained-mode=enforce")
		awaitMessages(c, "1/1", "1/1", "1/1")
		c.restart(b, "--chained-mode=audit")
		awaitMessages(c, "1/1", "0/1, not on box", "0/1, not on box")
		c.restart(b, "--policy-enforcement=never")
		c.await(policies+"/p", "0/1, not on box")
		c.restart(b, "--policy-enforcement=default")
		c.await(policies+"/p", `"1/1"`)
	})
	c.step("a policy that does not fit the maps is not enforced", func(c cluster) {
		c.chainedOperator("chained.mode=enforce")
		c.restart(b, "--chained-mode=enforce")
		c.closedPolicy()
	})
	c.step("a deleted node does not count", func(c cluster) {
		c.chainedOperator("chained.mode=enforce")
		c.deletedNode()
	})
	c.step("the setting audit counts before the agent follows it", func(c cluster) {
		c.chainedOperator("")
		awaitMessages(c, "audit", "audit", "audit")
		c.await(policies+"/p", `"reason":"Audit","status":"False"`)
	})
	c.step("a label counts like the setting, without a restart", func(c cluster) {
		c.chainedOperator("")
		c.restart(b, "--chained-mode=audit")
		require.NoError(c, c.awaitReview("Warning: Weir only audits"))

		c.must("PATCH", "/api/v1/namespaces/kube-system", "metadata: {labels: {weir.dev/enforce: 'true'}}")
		awaitMessages(c, "audit", "1/1", "audit outside kube-system")
		require.Error(c, c.awaitReview("denied the request"))

		c.must("PATCH", "/api/v1/namespaces/kube-system", "metadata: {labels: {weir.dev/enforce: null}}")
		awaitMessages(c, "audit", "audit", "audit")
	})
	c.step("the hook of an uninstall clears the condition, even if a node is not clean", func(c cluster) {
		require.NoError(c, b.KillAgent())
		out, err := box.CommandIn(c.Context(), c.netns, box.Binary(c, "weir-operator"), "uninstall", "--timeout=0",
			"--kubeconfig="+c.Kubeconfig(account+"weir-uninstall")).CombinedOutput()
		require.Error(c, err)
		require.NotContains(c, string(out), "Enforced")
		for _, path := range paths {
			require.NotContains(c, c.must("GET", path+"/p", ""), "Enforced")
		}
	})
	c.step("so does an operator without WeirNodes", func(c cluster) {
		c.must("PATCH", policies+"/p/status", `status: {conditions: [{type: Enforced, status: "True", reason: AllNodes}]}`)
		c.chainedOperator("")
		c.await(policies+"/p", `"conditions":[]`)
	})
}
