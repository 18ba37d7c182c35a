//go:build soak

package formats

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// This scene has denied calls, the policies that are suggested for them, and policies that are too large.
func TestTheProgramsStoreAllThatTheLastReleaseStoredForPolicies(t *testing.T) {
	bin := programs(t)
	install := "../../install"
	if *release != "" {
		install = filepath.Join(box.FormerSource(t, *release), "install")
	}
	env := testutils.Kernel(t, apiserver.Needs("curl", "helm", "iptables-nft")...)
	weir := filepath.Join(bin, "weir")

	s := startScene(t, env, bin, "testdata/policies", "--nodes=2", "--store=kube",
		"--agent-flag=--share-prefixes-from=4", "--agent-flag=--ipcache-entries=1024")
	s.kubectl("", "create", "namespace", "shop")
	s.kubectl("", "create", "namespace", "data")

	s.denyCall(weir)
	s.suggestForNamespaces(weir)
	s.suggestTrust(weir)
	s.useEmergencySwitch(weir, install)
	s.suggestSupplement(weir)
	s.shareIdentity()
	s.outgrowMaps(bin)
	s.acceptForward()

	s.files["uninstall-hook.yaml"] = s.run("", apiserver.Program("helm"), "template", "weir", filepath.Join(install, "chart"),
		"--kubeconfig="+s.lab.Kubeconfig(), "--namespace=kube-system", "--dry-run=server", "--take-ownership",
		"--set=chained.enabled=true", "--show-only=templates/uninstall-hook.yaml")
	recordOrCompare(t, "policies", s.files)
}

// denyCall keeps the Events of both ends, and the history with the row to which their keys refer.
func (s *scene) denyCall(weir string) {
	s.call(weir, "shop/job", s.addressOf("shop/web"))
	s.call(weir, "shop/web", s.addressOf("data/db"))
	s.run("", "sh", "-c", `! "$0" lab --dir "$1" exec shop/job -- curl -s --noproxy '*' --max-time 3 "$2"`, weir, s.lab.Dir(), s.addressOf("data/db"))

	s.files["events.json"] = s.awaitObjects([]string{"events", "--all-namespaces", "--field-selector=involvedObject.kind=Pod"}, "--to call-", "--from call-")
	s.files["history/denied.jsonl"] = s.awaitHistory(weir, `"denied"`, `"hostNetwork"`)
}

// suggestForNamespaces isolates both namespaces, and tightens shop.
func (s *scene) suggestForNamespaces(weir string) {
	dir := s.t.TempDir()
	record := string(s.files["history/denied.jsonl"])
	s.run(record, weir, "policy", "suggest", "--output-dir", dir, "--per-namespace")
	s.run(record, weir, "policy", "suggest", "--output-dir", dir, "-n", "shop", "--replace", "--ignore-label=component")

	s.keepSuggested(dir, "suggested/")
	require.Contains(s.t, s.files, "suggested/data/namespace.yaml")
	require.Contains(s.t, s.files, "suggested/shop/zz-namespace.yaml")
	require.Contains(s.t, string(s.files["suggested/shop/job.yaml"]), "weir.dev/ignored-labels")
}

// suggestTrust lets shop/web call every port of both namespaces.
func (s *scene) suggestTrust(weir string) {
	dir := s.t.TempDir()
	s.run(string(s.files["history/denied.jsonl"]), weir, "policy", "suggest", "--output-dir", dir, "--per-namespace", "--trust", "shop/web")

	s.keepSuggested(dir, "trusted/")
	require.Contains(s.t, string(s.files["trusted/data/namespace.yaml"]), "weir.dev/trusted")
}

// keepSuggested keeps the policies of a directory under names with a prefix.
func (s *scene) keepSuggested(dir, prefix string) {
	names, err := fs.Glob(os.DirFS(dir), "*/*.yaml")
	require.NoError(s.t, err)
	for _, name := range names {
		s.files[prefix+name] = s.read(filepath.Join(dir, name))
	}
}

// suggestSupplement repairs the denied call beside the NetworkPolicy that has denied it.
func (s *scene) suggestSupplement(weir string) {
	dir := s.t.TempDir()
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "team.yaml"), s.read("testdata/policies/team.yaml"), 0o600))
	s.run(string(s.files["history/denied.jsonl"]), weir, "policy", "suggest", "--denied", "--for", "data/db", "--from", "shop/job", "--into", dir)

	s.files["supplement.yaml"] = s.run("", "sh", "-c", `cat "$0"/*/*.yaml`, dir)
	require.Contains(s.t, string(s.files["supplement.yaml"]), "weir.dev/supplements")
}

func (s *scene) useEmergencySwitch(weir, install string) {
	file := filepath.Join(install, "allow-all.yaml")
	s.kubectl("", "create", "-f", file)
	s.call(weir, "shop/job", s.addressOf("data/db"))

	s.files["allow-all.yaml"] = s.read(file)
	s.files["history/switched.jsonl"] = s.awaitHistory(weir, "weir-allow-all")
	s.kubectl("", "delete", "-f", file)
}

// listPolicy allows the pods of a namespace to call some addresses of 20.0.0.0/8. Nothing is sent to them.
func listPolicy(namespace string, number, addresses int) string {
	network := map[string]int{"shop": 0, "data": 1}[namespace]
	var cidrs []string
	for i := range addresses {
		cidrs = append(cidrs, fmt.Sprintf("20.%d.%d.%d/32", network, i/100, i%100*2))
	}
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: list-%d, namespace: %s}, "+
		"spec: {endpointSelector: {}, egress: [{toCIDR: [%s]}]}}\n", number, namespace, strings.Join(cidrs, ", "))
}

func (s *scene) shareIdentity() {
	s.kubectl(listPolicy("shop", 0, 8), "create", "-f", "-")
	s.files["data/identities.json"] = s.awaitFile(filepath.Join(s.node.Dir(), "data/identities.json"), "cidr:shared")
}

// outgrowMaps has one policy that does not fit in shop, and more of them in data than a WeirNode names.
func (s *scene) outgrowMaps(bin string) {
	const tooMany, addresses = 33, 1500

	s.kubectl("---\n{apiVersion: v1, kind: Node, metadata: {name: n1}}\n---\n{apiVersion: v1, kind: Node, metadata: {name: n2}}", "create", "-f", "-")
	operator := s.start(filepath.Join(bin, "weir-operator"), "--kubeconfig="+s.lab.Kubeconfig(), "--own-kinds",
		"--leader-elect=false", "--webhook-addr=", "--health-addr=")
	defer operator.Kill()

	policies := listPolicy("shop", 1, addresses)
	for i := range tooMany {
		policies += listPolicy("data", i, addresses)
	}
	s.kubectl(policies, "create", "-f", "-")

	s.files["weirnode.json"] = s.awaitObjects([]string{"weirnode/n1"}, `/shop/list-1": "closed"`, `/data/": "closed"`)
	s.files["too-large.json"] = s.await("the condition Enforced", func() []byte {
		return s.kubectl("", "-n", "shop", "get", "ciliumnetworkpolicy/list-1", "-o", "jsonpath={.status}")
	}, "TooLarge")
	s.kubectl(policies, "delete", "--wait=false", "-f", "-")
}

// acceptForward keeps the agent's rules in a chain that drops by default, and that has a jump of kube-proxy.
func (s *scene) acceptForward() {
	for _, tool := range []string{"iptables-nft", "ip6tables-nft"} {
		s.run("*filter\n:FORWARD DROP\n-N KUBE-FORWARD\n-A FORWARD -j KUBE-FORWARD\nCOMMIT\n", tool+"-restore")
	}
	s.restart(s.node, "--accept-forward")

	for _, tool := range []string{"iptables-nft", "ip6tables-nft"} {
		s.files["forward/"+tool+".txt"] = s.await("the rules of "+tool, func() []byte { return s.run("", tool, "-S") }, "weir:accept-forward")
	}
}
