package taints

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/source/objects"
)

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(text), &v))
	return v
}

func TestOnlyANodeThatTheDaemonSetWillUseGetsAnAgent(t *testing.T) {
	agent := parse[corev1.PodSpec](t, `
nodeSelector: {kubernetes.io/os: linux, pool: main}
tolerations: [{key: dedicated, value: db}]
affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [
  {matchExpressions: [{key: type, operator: NotIn, values: [virtual-kubelet]}], matchFields: [{key: metadata.name, operator: NotIn, values: [spare]}]}]}}}`)
	const selected = "metadata: {labels: {kubernetes.io/os: linux, pool: main}}\n"
	tainted := func(taint string) string { return selected + "spec: {taints: [{" + taint + "}]}" }

	for name, c := range map[string]struct {
		node string
		want bool
	}{
		"a selected node":                  {selected, true},
		"another pool":                     {"metadata: {labels: {kubernetes.io/os: linux, pool: other}}", false},
		"Windows":                          {"metadata: {labels: {kubernetes.io/os: windows, pool: main}}", false},
		"a label outside the affinity":     {"metadata: {labels: {kubernetes.io/os: linux, pool: main, type: virtual-kubelet}}", false},
		"a name outside the affinity":      {"metadata: {name: spare, labels: {kubernetes.io/os: linux, pool: main}}", false},
		"no kubelet has named the system":  {"metadata: {labels: {pool: main}}", true},
		"a kubelet that names no system":   {"{metadata: {labels: {pool: main}}, status: {nodeInfo: {kubeletVersion: v1}}}", false},
		"a tolerated taint":                {tainted("key: dedicated, value: db, effect: NoSchedule"), true},
		"another taint":                    {tainted("key: dedicated, value: gpu, effect: NoSchedule"), false},
		"a taint that only prefers":        {tainted("key: spot, effect: PreferNoSchedule"), true},
		"the taint of every starting node": {tainted("key: node.kubernetes.io/not-ready, effect: NoSchedule"), true},
		"Weir's own taint":                 {tainted("key: node.weir.net/agent-not-ready, effect: NoSchedule"), true},
	} {
		assert.Equal(t, c.want, getsAgent(parse[node](t, c.node), &agent), name)
	}
}

func TestWhichNodesWait(t *testing.T) {
	const (
		older      = "metadata: {creationTimestamp: '2020-01-01T00:00:00Z'}\n"
		newer      = "metadata: {creationTimestamp: '2022-01-01T00:00:00Z'}\n"
		audited    = "metadata: {creationTimestamp: '2022-01-01T00:00:00Z', uid: audited}\n"
		seen       = "metadata: {creationTimestamp: '2022-01-01T00:00:00Z', annotations: {" + seenAnnotation + ": 'true'}}\n"
		karpenters = "metadata: {creationTimestamp: '2022-01-01T00:00:00Z', labels: {karpenter.sh/nodepool: default}}\n"
		registered = "spec: {taints: [{key: " + objects.KubeletTaint + "}]}"
	)
	webhook := parse[metav1.ObjectMeta](t, "creationTimestamp: '2021-01-01T00:00:00Z'")
	enforce := rule{Enforce, &corev1.PodSpec{}, &webhook, map[types.UID]bool{"audited": true}}

	for name, c := range map[string]struct {
		rule     rule
		node     string
		isReady  bool
		want     string
		wantSeen bool
	}{
		"a new node is held":                        {rule: enforce, node: newer, want: objects.AutoscalerTaint, wantSeen: true},
		"Karpenter's gets the key that it knows":    {rule: enforce, node: karpenters, want: objects.KarpenterTaint, wantSeen: true},
		"a missed node with a ready agent is not":   {rule: enforce, node: newer, isReady: true, wantSeen: true},
		"nor is one from before the first label":    {rule: enforce, node: audited, wantSeen: true},
		"no node is held twice":                     {rule: enforce, node: seen, wantSeen: true},
		"an older node is not held":                 {rule: enforce, node: older},
		"but it keeps its kubelet's taint":          {rule: enforce, node: older + registered, want: objects.KubeletTaint},
		"no node is new without the webhook":        {rule: rule{mode: Enforce, agent: enforce.agent}, node: newer},
		"no node waits for deleted agents":          {rule: rule{mode: Enforce, webhook: &webhook}, node: seen + registered},
		"no node waits in audit":                    {rule: rule{mode: Audit}, node: seen + registered},
		"Weir's own network needs no taint":         {rule: rule{mode: OwnNetwork}, node: newer},
		"there the kubelet's taint waits":           {rule: rule{mode: OwnNetwork}, node: newer + registered, want: objects.KubeletTaint},
		"there it goes when the agent is ready too": {rule: rule{mode: OwnNetwork}, node: newer + registered, isReady: true},
	} {
		taints, isSeen := c.rule.decide(parse[node](t, c.node), c.isReady)
		assert.Equal(t, c.want, objects.StartupTaintAmong(taints), name)
		assert.Equal(t, c.wantSeen, isSeen, name)
	}
}

func TestThePodOfAFormerMachineDoesNotOpenItsNodeAtOnce(t *testing.T) {
	nodes := []node{parse[node](t, "metadata: {name: n1, uid: new, creationTimestamp: '2021-01-01T00:00:00Z'}")}
	pods := []agentPod{parse[agentPod](t, `{metadata: {creationTimestamp: '2020-01-01T00:00:00Z'}, spec: {nodeName: n1},
  status: {conditions: [{type: Ready, status: "True"}]}}`)}

	c, now := &Controller{}, time.Now()
	assert.False(t, c.readyNodes(nodes, pods, now)["n1"])
	assert.True(t, c.readyNodes(nodes, pods, now.Add(formerPodWait))["n1"], "the same machine has only registered again")
}
