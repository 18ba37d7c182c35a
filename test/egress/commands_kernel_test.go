package egress

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// awaitOutput runs weir on a node until its output matches.
func awaitOutput(t *testing.T, n *box.Box, pattern string, args ...string) {
	t.Helper()
	box.Await(t, func() error {
		out, _ := n.Weir(t, args...) // the text tells
		if !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("weir %v on %s does not print %q:\n%s", args, n.Record.NodeName, pattern, out)
		}
		return nil
	})
}

// checkCommands tests what weir says about the policy bank, and about a policy without a gateway.
func (s *site) checkCommands(t *testing.T, pod *lab.AttachedPod) {
	address := s.run(s.n3, "elsewhere", "billing").Addresses[0]
	code, text := s.api.Do(http.MethodPatch, "/api/v1/namespaces/t/pods/elsewhere/status", fmt.Sprintf("status: {podIP: %q, podIPs: [{ip: %[1]q}]}", address))
	require.Equal(t, http.StatusOK, code, text)

	const leaves = `it leaves by n2 as 198.19.0.21 \(CiliumEgressGatewayPolicy bank-4\)`
	bank, other := s.bank.addrs[0].String(), s.other.addrs[0].String()

	awaitOutput(t, s.n1, `bank-4 +203.0.113.0/24 +n2 +198.19.0.21 +- +[1-9]\d* +-\n`, "egress", "list")
	awaitOutput(t, s.n1, "(?s): allow\n.*"+leaves, "why", "t/a", bank+":443")
	awaitOutput(t, s.n1, `(?s)-> 203.0.113.0/24 443.*`+leaves, "why", "t/a", "world:443")
	awaitOutput(t, s.n1, leaves, "why", "t/elsewhere", bank+":443")
	awaitOutput(t, s.n1, `t/a.* -> 203.0.113.10.* \(by n2 as 198.19.0.21\) egress allowed`, "observe", "--last", "1000")

	answer, err := s.n1.Agent.Why(t.Context(), "t/a", other, "443", "TCP", client.Request{})
	require.NoError(t, err)
	assert.Zero(t, answer.Gateway)

	s.apply("nowhere", policy{name: "nowhere", app: "billing", destinations: otherCIDRs, node: "n9"}.String())
	awaitDropped(t, pod, s.other)
	awaitOutput(t, s.n1, "(?s): unknown\n.*it is dropped, because no node matches", "why", "t/a", other+":443")
	awaitOutput(t, s.n1, `(?s)nowhere .* no node matches.*\ndropped \d+ packets?: no-gateway`, "egress", "list")

	s.remove("nowhere")
	awaitSource(t, pod, s.other, own(1)...)
}

// installed is what the CLI reads of the chart's objects.
const installed = `
{apiVersion: v1, kind: Pod, metadata: {name: weir, namespace: kube-system, labels: {app.kubernetes.io/name: weir}},
 spec: {hostNetwork: true, nodeName: n1, containers: [{name: agent, image: weir}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "enable-egress-gateway: %t"}}`

func (s *site) checkLiveExplanation(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		s.api.Apply(fmt.Sprintf(installed, enabled))
		out := box.Sh(t, s.Node(), "KUBECONFIG=%s %s policy explain --live t/a %s 443", s.api.Admin, box.Binary(t, "weir"), s.bank.addrs[0])
		assert.Equal(t, enabled, strings.Contains(out, "it leaves by n2"), out)
	}
}

// ciliumsCRD is like the CRD that Cilium installs: it demands egressGateway, and adds a default.
const ciliumsCRD = `
metadata: {name: ciliumegressgatewaypolicies.cilium.io}
spec:
  group: cilium.io
  scope: Cluster
  names: {kind: CiliumEgressGatewayPolicy, plural: ciliumegressgatewaypolicies}
  versions:
  - name: v2
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [selectors, destinationCIDRs, egressGateway]
            x-kubernetes-preserve-unknown-fields: true
            properties: {egressGateways: {type: array, default: [], items: {type: object, x-kubernetes-preserve-unknown-fields: true}}}`

func TestEgressPoliciesOfAnAPIServer(t *testing.T) {
	env := testutils.Kernel(t, append(needs(), apiserver.Needs()...)...)
	s := startSite(t, env, options{mode: native, kube: true})
	pod := s.run(s.n1, "a", "billing")
	bank := policy{name: "bank", app: "billing", destinations: bankCIDRs, egressIP: "wrong"}

	t.Log("a mistake closes the destinations, and gets an Event")
	s.apply("bank", bank.String())
	awaitDropped(t, pod, s.bank)
	s.n1.AwaitWarning(t, "spec.egressGateway.egressIP")
	box.Await(t, func() error {
		_, events := s.api.Do(http.MethodGet, "/api/v1/namespaces/default/events?fieldSelector=reason=Refused", "")
		if !regexp.MustCompile(`egressIP.*cannot reach its destinations`).MatchString(events) {
			return fmt.Errorf("no Event names the field: %s", events)
		}
		return nil
	})

	t.Log("a CRD of another project serves too")
	const crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/ciliumegressgatewaypolicies.cilium.io"
	code, answer := s.api.Do(http.MethodPatch, crd, ciliumsCRD)
	require.Equal(t, http.StatusOK, code, answer)
	s.remove("bank")
	s.apply("bank", bank.as(fixed(2, 0)))
	awaitSource(t, pod, s.bank, fixed(2, 0)...)

	t.Log("the commands name the gateway")
	s.checkCommands(t, pod)

	t.Log("--live follows the setting of the installed agents")
	s.checkLiveExplanation(t)

	t.Log("an agent with the feature off names the stored policies")
	s.n3.Restart(t, "--enable-egress-gateway=false")
	s.n3.AwaitWarning(t, "the egress gateway is off, so the pods of these policies leave with their usual address: bank-4")

	if !testmode.Long() { // the short forms build only the first and the last release
		return
	}
	t.Log("release 0.4.0 starts on the stored policies")
	former := box.FormerBinaries(t, "56abf84f")
	require.NoError(t, s.n1.StopAgent())
	record := &s.n1.Record
	record.Agent = filepath.Join(former, "real", "weir-agent")
	record.AgentArgs = slices.DeleteFunc(record.AgentArgs, func(flag string) bool { return flag == "--enable-egress-gateway" })
	require.NoError(t, s.n1.StartReady(box.WaitReady))
	awaitSource(t, s.run(s.n1, "b", "billing"), s.bank, own(1)...)
	assert.NotRegexp(t, "lost|EgressGateway", s.n1.Warnings(t))
}
