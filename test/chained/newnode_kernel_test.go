package chained

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	nodesPath  = "/api/v1/nodes"
	agentPods  = "/api/v1/namespaces/kube-system/pods"
	linuxLabel = "kubernetes.io/os: linux"
)

// joining is a node beside an API server with the chart. The test plays kubelets and scheduler.
type joining struct {
	*node
	api      *apiserver.Server
	operator *apiserver.Process
}

// Each step builds on the last.
func TestPodsWaitForTheAgentOfANewNode(t *testing.T) {
	testutils.Needs(t, apiserver.Needs("helm")...)
	j := &joining{node: startNode(t, ptp, "--chained-enforce-namespaces=shop")}
	j.stop()
	j.api = apiserver.Start(t, apiserver.Options{Netns: string(j.Node())})
	j.register("old", linuxLabel, "")
	time.Sleep(time.Second) // the times of objects have whole seconds
	j.install("chained.enforceNamespaces={shop}")
	j.operate(t)

	j.step("only the nodes that get an agent are held", j.webhook)
	j.step("a pod is denied from its start", j.firstPod)
	j.step("a node joins without an operator, and is held later", func() { j.missedNode(t) })
	j.step("audit holds nothing back", func() { j.audit(t) })
	j.step("a label holds the nodes that join after it", j.labelled)
	j.step("an uninstall frees every node", j.uninstall)
}

func (j *joining) must(method, path, format string, args ...any) string {
	j.t.Helper()
	code, answer := j.api.Do(method, path, fmt.Sprintf(format, args...))
	require.Less(j.t, code, 300, answer)
	return answer
}

// install applies the chart, and leads its webhooks to the node, because no pod serves them.
func (j *joining) install(values string) {
	j.api.Apply(box.Must(j.t, box.CommandIn(j.t.Context(), string(j.Node()), apiserver.Program("helm"), "template", "weir", "../../install/chart",
		"--namespace=kube-system", "--kube-version=1.34.0", "--set=chained.enabled=true,"+values)))
	j.must(http.MethodPatch, "/api/v1/namespaces/kube-system/services/weir-operator",
		"spec: {type: ExternalName, externalName: 127.0.0.1, clusterIP: null, clusterIPs: null, ipFamilies: null, ipFamilyPolicy: null}")
}

// operate runs the chart's operator with its rights, in place of the former one, until the end of the whole test.
func (j *joining) operate(whole *testing.T) {
	if j.operator != nil {
		j.operator.Kill()
	}
	var deployment appsv1.Deployment
	require.NoError(j.t, json.Unmarshal([]byte(j.must(http.MethodGet, "/apis/apps/v1/namespaces/kube-system/deployments/weir-operator", "")), &deployment))

	args := slices.Concat(deployment.Spec.Template.Spec.Containers[0].Command[1:], []string{
		"--webhook-addr=:443", "--leader-elect=false", "--kubeconfig=" + j.api.Kubeconfig("system:serviceaccount:kube-system:weir-operator"),
	})
	cmd := box.CommandIn(whole.Context(), string(j.Node()), box.Binary(j.t, "weir-operator"), args...)
	j.operator = apiserver.Run(whole, cmd, filepath.Join(whole.TempDir(), "operator.log"))
}

func (j *joining) startupTaints(object string) (keys []string) {
	var n corev1.Node
	require.NoError(j.t, json.Unmarshal([]byte(object), &n))
	for _, taint := range n.Spec.Taints {
		if objects.IsStartupTaint(taint) {
			keys = append(keys, taint.Key)
		}
	}
	return keys
}

func (j *joining) taintsOf(name string) []string {
	return j.startupTaints(j.must(http.MethodGet, nodesPath+"/"+name, ""))
}

// register creates a Node, and returns the startup taints with which it was stored.
func (j *joining) register(name, labels, taint string) []string {
	if taint != "" {
		taint = "{effect: NoSchedule, key: " + taint + "}"
	}
	return j.startupTaints(j.must(http.MethodPost, nodesPath, "{metadata: {name: %s, labels: {%s}}, spec: {taints: [%s]}}", name, labels, taint))
}

func (j *joining) awaitTaints(name string, want ...string) {
	j.t.Helper()
	j.operator.Await(j.t, func() error {
		if have := j.taintsOf(name); !slices.Equal(have, want) {
			return fmt.Errorf("%s has the taints %v instead of %v", name, have, want)
		}
		return nil
	})
}

func (j *joining) reportAgentReady(name string) {
	j.must(http.MethodPost, agentPods, "{metadata: {name: %s, labels: {app.kubernetes.io/name: weir}}, spec: {nodeName: %[1]s, containers: [{name: c, image: i}]}}", name)
	j.must(http.MethodPatch, agentPods+"/"+name+"/status", `status: {conditions: [{type: Ready, status: "True"}]}`)
}

func (j *joining) webhook() {
	j.operator.Await(j.t, func() error {
		if len(j.startupTaints(j.must(http.MethodPost, nodesPath+"?dryRun=All", "metadata: {name: trial}"))) == 0 {
			return errors.New("the webhook adds no taint")
		}
		return nil
	})

	require.Equal(j.t, []string{objects.AutoscalerTaint}, j.register("box", linuxLabel, "dedicated"))
	require.Equal(j.t, []string{objects.KarpenterTaint}, j.register("karpenter", linuxLabel, "karpenter.sh/unregistered"))
	require.Equal(j.t, []string{objects.KubeletTaint}, j.register("registered", linuxLabel, objects.KubeletTaint))
	require.Empty(j.t, j.register("windows", "kubernetes.io/os: windows", ""))
	require.Empty(j.t, j.register("fargate", linuxLabel+", eks.amazonaws.com/compute-type: fargate", ""))
	require.Empty(j.t, j.register("virtual", linuxLabel+", type: virtual-kubelet", ""))

	j.reportAgentReady("registered")
	j.awaitTaints("registered")
	require.Empty(j.t, j.taintsOf("old"), "an agent that does not start must not close a node that was there before")
}

// isReady asks the agent as its kubelet does.
func (j *joining) isReady() bool {
	status, _, err := httpGet(&pod{Netns: j.Node()}, addrs("127.0.0.1")[0], 9880, "/readyz")
	return err == nil && status == http.StatusOK
}

func (j *joining) firstPod() {
	confDir, binDir := j.t.TempDir(), j.t.TempDir()
	db := j.newPod("shop", "db", "")
	j.Write("db.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {podSelector: {}, ingress: [{ports: [{port: 8080}]}]}}`)
	require.NoError(j.t, os.WriteFile(confDir+"/10-other.conflist", fmt.Appendf(nil, `{"name": "other", "cniVersion": "1.0.0", "plugins": [{"type": "ptp",
		"ipam": {"type": "static", "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}],
			"addresses": [{"address": "%s/24", "gateway": %q}, {"address": "%s/64", "gateway": %q}]}}]}`, db.Addrs[0], gateways[0], db.Addrs[1], gateways[1]), 0o600))

	// The agent stays out of a network whose plugins it does not find.
	j.start("--cni-conf-dir="+confDir, "--cni-bin-dir="+binDir, "--health-addr=127.0.0.1:9880")
	require.False(j.t, j.isReady(), "the runtime would not call Weir")
	require.NotEmpty(j.t, j.taintsOf("box"))

	j.sh("cp %s/ptp %[1]s/static %s", debianPlugins, binDir)
	j.Eventually("the agent is ready", j.isReady)
	j.reportAgentReady("box")
	j.awaitTaints("box")
	require.Contains(j.t, j.must(http.MethodGet, nodesPath+"/box", ""), `"key":"dedicated"`)

	j.serveHTTP(db, 8080, 8081)
	chain, err := libcni.NetworkConfFromFile(confDir + "/10-other.conflist")
	require.NoError(j.t, err)
	runtime := libcni.NewCNIConfigWithCacheDir([]string{binDir}, j.t.TempDir(), nil)
	conf := &libcni.RuntimeConf{ContainerID: db.UID, NetNS: string(db.Netns), IfName: "eth0",
		Args: [][2]string{{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", db.Namespace}, {"K8S_POD_NAME", db.Name}, {"K8S_POD_UID", db.UID}}}
	require.NoError(j.t, j.Node().Do(func() error { _, err := runtime.AddNetworkList(j.t.Context(), chain, conf); return err }))
	j.requireDropped("policy-default-deny", j.outside, db.Addrs, 8081)
	j.requireOpen(j.outside, db.Addrs, 8080)
}

func (j *joining) missedNode(whole *testing.T) {
	j.operator.Kill()
	require.Empty(j.t, j.register("missed", linuxLabel, ""))
	j.must(http.MethodDelete, agentPods+"/box?gracePeriodSeconds=0", "")
	j.must(http.MethodPatch, nodesPath+"/karpenter", "spec: {taints: []}")

	j.operate(whole)
	j.awaitTaints("missed", objects.AutoscalerTaint)
	j.reportAgentReady("missed")
	j.awaitTaints("missed")
	require.Empty(j.t, j.taintsOf("box"), "its agent has been ready before")
	require.Empty(j.t, j.taintsOf("karpenter"), "an administrator has removed the taint")
}

func (j *joining) audit(whole *testing.T) {
	j.register("held", linuxLabel, "")
	j.awaitTaints("held", objects.AutoscalerTaint)

	j.install("chained.mode=audit")
	j.operate(whole)
	j.awaitTaints("held")
	require.Empty(j.t, j.register("audited", linuxLabel, ""))
	j.register("audited-and-registered", linuxLabel, objects.KubeletTaint)
	j.awaitTaints("audited-and-registered")
}

func (j *joining) labelled() {
	j.must(http.MethodDelete, "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/weir", "") // as Helm would have
	j.must(http.MethodPatch, "/api/v1/namespaces/default", "metadata: {labels: {weir.dev/enforce: 'true'}}")
	j.operator.Await(j.t, func() error {
		if !strings.Contains(j.must(http.MethodGet, nodesPath+"/audited", ""), "startup-seen") {
			return errors.New("the operator has not followed the label")
		}
		return nil
	})
	require.Empty(j.t, j.taintsOf("audited"), "its agent is not ready, but it was there before")
	require.Equal(j.t, []string{objects.AutoscalerTaint}, j.register("labelled", linuxLabel, ""))

	j.must(http.MethodPatch, "/api/v1/namespaces/default", "metadata: {labels: {weir.dev/enforce: null}}")
	j.awaitTaints("labelled")
}

func (j *joining) uninstall() {
	j.operator.Kill()
	j.install("chained.mode=enforce,chained.uninstallHook=always")
	for i, key := range []string{objects.AutoscalerTaint, objects.KarpenterTaint, objects.KubeletTaint} {
		j.register(fmt.Sprint("last-", i), linuxLabel, key)
	}
	j.must(http.MethodPatch, nodesPath+"/box", "metadata: {annotations: {node.weir.net/startup-seen: 'true'}}")

	// No controller starts the cleanup, so the hook fails. The user may go on with --no-hooks.
	account := "--kubeconfig=" + j.api.Kubeconfig("system:serviceaccount:kube-system:weir-uninstall")
	out, err := box.CommandIn(j.t.Context(), string(j.Node()), box.Binary(j.t, "weir-operator"), "uninstall", "--timeout=1s", account).CombinedOutput()
	require.Error(j.t, err)
	require.Contains(j.t, string(out), "has not started the cleanup")

	left, err := j.api.Kubectl("", "get", "nodes", "-o=jsonpath={.items[*].metadata.annotations}{.items[*].spec}")
	require.NoError(j.t, err)
	require.True(j.t, strings.Contains(left, "dedicated") && !strings.Contains(left, "weir"), left)
}
