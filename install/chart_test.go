package install

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	agent "github.com/weirnet/weir/daemon/cmd"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var update = flag.Bool("update", false, "write weir.yaml, docs/helm-values.md and the names of settings in the schema")

// otherValues takes each branch of the templates that the defaults do not take.
const otherValues = `
image: {repository: example.com/weir, tag: "1", pullSecrets: [login]}
serviceCIDRs: ["fd00:96::/112", 10.96.0.0/16]
kubeProxy: false
apiServer: {host: "2001:db8::1"}
masquerade: false
ipam: cluster-pool
identityStore: crd
operator: {tolerations: [{key: dedicated, operator: Exists}]}
metrics: {enabled: true, flows: true}
relay: {enabled: true, serverSecret: clients, historyClaim: history}
ui: {enabled: true, allowFrom: [default/app=login], hosts: [ops.example.com], tlsSecret: ui}
proxy: {ownPod: false}
rbac: {editPolicies: true}
cni: {portmap: false}
agent: {maxUnavailable: 10%, nodeSelector: {cni: weir}, settings: {cni-exclusive: false, conntrack-entries: 2000000, announce-table: 179}}
`

const etcdValues = `{identityStore: etcd, agent: {settings: {etcd-endpoints: ["https://192.0.2.1:2379", "https://192.0.2.2:2379"]}}}`

func render(t *testing.T, values string, flags ...string) (string, error) {
	helm := apiserver.Program("helm")
	testutils.Needs(t, testutils.Tool(helm))
	cmd := exec.CommandContext(t.Context(), helm, "template", "weir", "chart", "--namespace=kube-system", "--kube-version=1.34.0", "--values=-")
	cmd.Args, cmd.Stdin = append(cmd.Args, flags...), strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRender(t *testing.T, values string) string {
	out, err := render(t, values)
	require.NoError(t, err, out)
	return strings.ReplaceAll(out, "\n\n", "\n") // versions of Helm differ in empty lines
}

// The names come from the page of settings, which a test in daemon/cmd holds equal to the flags.
func TestTheListOfSettingsInTheSchemaIsCurrent(t *testing.T) {
	const path, start = "chart/values.schema.json", `  "definitions": `
	page, err := os.ReadFile("../docs/settings.md")
	require.NoError(t, err)
	var names []string
	fixedByChart := regexp.MustCompile(`-(dir|root|path)$|^health-addr$`)
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)`").FindAllStringSubmatch(string(page), -1) {
		if !fixedByChart.MatchString(row[1]) {
			names = append(names, row[1])
		}
	}
	definitions, err := json.MarshalIndent(map[string]any{"setting": map[string]any{"description": "Written by go generate ./install.", "enum": names}}, "  ", "  ")
	require.NoError(t, err)
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	head, _, _ := strings.Cut(string(have), start)
	want := head + start + string(definitions) + "\n}\n"
	if *update {
		require.NoError(t, atomicfile.Write(path, []byte(want), 0o644))
		return
	}
	assert.Equal(t, want, string(have), "run go generate ./install")
}

func TestTheManifestIsCurrent(t *testing.T) {
	want := "# Written by go generate ./install from the chart. See docs/kubernetes.md.\n" + mustRender(t, "")
	if *update {
		require.NoError(t, atomicfile.Write("weir.yaml", []byte(want), 0o644))
	}
	have, err := os.ReadFile("weir.yaml")
	require.NoError(t, err)
	assert.Equal(t, want, string(have), "run go generate ./install")
	assert.Contains(t, want, `"localhost/weir:`+version.Release+`"`, "set the version in Chart.yaml")
}

func TestWithoutKubeProxyWeirDoesItsWork(t *testing.T) {
	out := mustRender(t, "{kubeProxy: false, apiServer: {host: 192.0.2.1}, agent: {healthPort: 10256}}")
	assert.Contains(t, out, "kube-proxy-replacement: full")
	assert.NotContains(t, out, "10256", "the probes of the kubelet leave the port to load balancers")
	assert.Contains(t, out, "--health-checks=")
	assert.NotContains(t, strings.ReplaceAll(out, "cni-portmap: false", ""), "portmap")
}

func TestAllClientsGetEachAPIServer(t *testing.T) {
	out := mustRender(t, "{loadBalancer: {enabled: true}, apiServer: {host: 192.0.2.1, extraHosts: ['2001:db8::1', cp3.example]}}")
	const servers = `{name: WEIR_K8S_API_SERVER, value: "https://192.0.2.1:6443,https://[2001:db8::1]:6443,https://cp3.example:6443"}`
	assert.GreaterOrEqual(t, strings.Count(out, servers), 3, "agent, operator and speaker")
	assert.Equal(t, strings.Count(out, "KUBERNETES_SERVICE_HOST"), strings.Count(out, servers))
}

func TestTheWebhookFailsClosedOnlyOnRequest(t *testing.T) {
	const webhook = "admissionReviewVersions: [v1]\n  failurePolicy: "
	assert.Contains(t, mustRender(t, "operator: {webhookFailurePolicy: null}"), webhook+"Ignore")
	assert.Contains(t, mustRender(t, "operator: {webhookFailurePolicy: Fail}"), webhook+"Fail")
}

func TestWrongValuesAreRefusedByName(t *testing.T) {
	for values, want := range map[string]string{
		"cni: {exclusiv: false}":             "exclusiv",
		"serviceCIDRs: [10.96.0.1]":          "serviceCIDRs",
		"image: {repository: 'x/weir:v1'}":   "image.tag",
		"kubeProxy: false":                   "set apiServer.host",
		"apiServer: {extraHosts: [cp2]}":     "set that to the first API server",
		"identityStore: etcd":                "set agent.settings.etcd-endpoints",
		"apiServer: {host: 'master:6443'}":   "host",
		"agent: {settings: {run-dir: /tmp}}": "run-dir",
		"agent: {settings: {mut: 1400}}":     "mut",
	} {
		out, err := render(t, values)
		assert.Error(t, err, values)
		assert.Contains(t, out, want, values)
	}
}

// helm upgrade --reuse-values lacks the values that the former chart did not have. A null removes a value in the same way.
func TestTheValuesOfTheFormerChartAreEnough(t *testing.T) {
	const former = `{rbac: null, routing: null, hostPolicy: null, ipam: null, identityStore: null, agent: {healthPort: null}, metrics: {flowsPort: null, flows: `
	assert.Equal(t, mustRender(t, ""), mustRender(t, former+"null}}"))
	assert.Equal(t, mustRender(t, "metrics: {flows: true}"), mustRender(t, former+"true}}"))
}

func TestTheStoredValueOfTaintsIsAcceptedAndChangesNothing(t *testing.T) {
	assert.Equal(t, mustRender(t, ""), mustRender(t, "operator: {taints: false}"))
}

func TestThePodsThatOpenANodeTolerateItsStartupTaints(t *testing.T) {
	for _, template := range []string{"agent.yaml", "proxy.yaml", "operator.yaml", "uninstall-hook.yaml"} {
		out, err := render(t, "{chained: {enabled: true, uninstallHook: always}, agent: {tolerations: []}}", "--show-only=templates/"+template)
		require.NoError(t, err, out)
		for _, key := range []string{objects.AutoscalerTaint, objects.KarpenterTaint, objects.KubeletTaint} {
			assert.Contains(t, out, "{key: "+key+", operator: Exists}", template)
		}
	}
}

func TestOnlyOwnKindsNeedKubernetes131(t *testing.T) {
	out, err := render(t, "", "--kube-version=1.30.0")
	require.NoError(t, err, out)
	out, _ = render(t, "ipam: cluster-pool", "--kube-version=1.30.0")
	assert.Contains(t, out, "need Kubernetes 1.31")
}

func TestTheOperatorStartsOnANodeWithoutANetwork(t *testing.T) {
	out := mustRender(t, "operator: {tolerations: [{key: dedicated}]}")
	assert.Contains(t, out, "{key: node.kubernetes.io/network-unavailable, operator: Exists}")
	assert.Contains(t, out, "{key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}")
	assert.Contains(t, out, `- {"key":"dedicated"}`)
}

func TestANewInstallationGetsTheStoreCRDWhereItCanWork(t *testing.T) {
	for option, crd := range map[string]bool{
		"--set=operator.replicas=2":                 true,
		"--set=operator.replicas=0":                 false,
		"--set=identityStore=local":                 false,
		"--set=agent.settings.identity-store=local": false,
		"--kube-version=1.30.0":                     false,
		"--is-upgrade":                              false,
	} {
		out, err := render(t, "", option)
		require.NoError(t, err, out)
		for _, part := range []string{"identity-store: crd", "keep-local-store: true", "--own-kinds", "name: weir-own-node"} {
			assert.Equal(t, crd, strings.Contains(out, part), "%s: %s", option, part)
		}
	}
}

func TestTheAutoscalerLeavesAgentAndProxyUntilTheNodeIsGone(t *testing.T) {
	for _, template := range []string{"agent.yaml", "proxy.yaml"} {
		out, err := render(t, "", "--show-only=templates/"+template)
		require.NoError(t, err, out)
		assert.Contains(t, out, `cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"`, template)
	}
}

func agentConfig(t *testing.T, values string) *agent.Config {
	_, configMap, _ := strings.Cut(mustRender(t, values), "kind: ConfigMap\n")
	var object struct{ Data map[string]string }
	require.NoError(t, yaml.Unmarshal([]byte(configMap), &object))
	file := filepath.Join(t.TempDir(), "weir.yaml")
	require.NoError(t, os.WriteFile(file, []byte(object.Data["weir.yaml"]), 0o600))
	c, err := agent.Load(nil, []string{"WEIR_CONFIG=" + file, "WEIR_NODE_NAME=n1"})
	require.NoError(t, err)
	return c
}

func TestTheValuesOfEachDistributionRender(t *testing.T) {
	for name, want := range map[string]string{
		"k3s": "vxlan pods 10.43.0.0/16", "rke2": "vxlan pods 10.43.0.0/16", "kind": "native pods 10.96.0.0/12", "talos": "vxlan full 10.96.0.0/12",
	} {
		values, err := os.ReadFile("values/" + name + ".yaml")
		require.NoError(t, err)
		c := agentConfig(t, string(values))
		assert.Equal(t, strings.Fields(want), append([]string{c.Routing, c.Replacement}, c.ServiceCIDRs...), name)
	}
}

func TestTheAgentAcceptsTheSettingsOfTheChart(t *testing.T) {
	for values, defaults := range map[string]bool{"": true, otherValues: false, etcdValues: true} {
		c := agentConfig(t, values)
		assert.Equal(t, defaults, c.CNIExclusive)
		assert.Equal(t, defaults, c.CNIPortmap)
		assert.Equal(t, defaults, c.MetricsAddr == "")
		assert.Equal(t, defaults, c.FlowMetricsAddr == "")
	}
}

func TestAgentsThatLeaveEtcdKeepItsCertificates(t *testing.T) {
	text := mustRender(t, strings.Replace(etcdValues, "identityStore: etcd", "identityStore: crd", 1))
	for _, want := range []string{"etcd-certificates: /etc/weir-etcd", "mountPath: /etc/weir-etcd", "secretName: weir-etcd"} {
		assert.Contains(t, text, want)
	}
}

func TestTheProxyKnowsTheMemoryLimitOfItsPod(t *testing.T) {
	require.Contains(t, mustRender(t, "proxy: {ownPod: true, resources: {limits: {memory: 1Gi}}}"), "GOMEMLIMIT")
}
