package cluster

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// deadWebhook refuses all writes, because its Service does not exist.
const deadWebhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: engine},
  webhooks: [{name: all.engine.test, failurePolicy: Fail, sideEffects: None, admissionReviewVersions: [v1],
    clientConfig: {service: {namespace: default, name: engine}},
    rules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: [CREATE, UPDATE]}]}]}`

func TestAPodWithNewLabelsStartsWhileAWebhookRefusesAllWrites(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Kube: true, AgentFlags: []string{"--routing=vxlan"},
		Files: map[string]string{"pods.yaml": sharedPod("client", "client") + sharedPod("engine", "engine")}},
		lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "client"})
	n1, n2, client := c.Boxes[0], c.Boxes[1], c.Record.Pods[0]
	awaitNumbers(t, c, "client")
	kubectl := apiserver.Program("kubectl") + " --kubeconfig=" + c.Kubeconfig() + " --cache-dir=" + t.TempDir()
	box.Sh(t, c.Node(), "printf -- '---\\n%s' | %s create --validate=false -f -", deadWebhook, kubectl)
	n1.Eventually("the webhook is in force", func() bool {
		return strings.Contains(box.Sh(t, c.Node(), "%s create namespace probe --dry-run=server 2>&1 || true", kubectl), "all.engine.test")
	})

	engine := n2.Add(lab.Pod{Namespace: "t", Name: "engine"})
	n2.Serve(engine.Netns, tcp80)
	pair{n1: n1}.awaitTraffic(client, engine)
	require.Greater(t, slices.Max(slices.Collect(maps.Keys(numbersOf(t, n2)))), uint32(1<<16), "the number is provisional")
	require.Contains(t, weir(t, "--socket", n2.Socket(), "status"), "repair the admission webhook")

	box.Sh(t, c.Node(), "%s delete validatingwebhookconfiguration engine", kubectl)
	awaitNumbers(t, c, "client", "engine")
	pair{n1: n1}.awaitTraffic(client, engine)
}
