package cmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
)

// clusterWithAgents returns the kubeconfig of a server whose agents never answer. Without nodes it forbids to list them.
func clusterWithAgents(t *testing.T, nodes string, readyByNode map[string]string) string {
	var pods []string
	for node, ready := range readyByNode {
		pods = append(pods, fmt.Sprintf(`{metadata: {name: weir-%s, namespace: kube-system}, spec: {nodeName: %[1]s, hostNetwork: true},
status: {conditions: [{type: Ready, status: %q}]}}`, node, ready))
	}

	return kubeconfigOf(t, func(w http.ResponseWriter, r *http.Request) {
		items := nodes
		switch {
		case strings.HasSuffix(r.URL.Path, "/exec"):
			<-t.Context().Done()
			return
		case strings.HasSuffix(r.URL.Path, "/pods"):
			items = strings.Join(pods, ", ")
		case nodes == "":
			w.WriteHeader(http.StatusForbidden)
			return
		}

		var list any
		assert.NoError(t, yaml.Unmarshal([]byte("{items: ["+items+"]}"), &list))
		assert.NoError(t, json.NewEncoder(w).Encode(list))
	})
}

func TestTheAgentOfANodeThatHasLeftIsNotAsked(t *testing.T) {
	const nodes = `{metadata: {name: well}}, {metadata: {name: failing}},
{metadata: {name: draining, deletionTimestamp: "2020-01-01T00:00:00Z"}},
{metadata: {name: stopped, deletionTimestamp: "2020-01-01T00:00:00Z"}}`
	agents := map[string]string{"well": "True", "failing": "False", "draining": "True", "stopped": "False", "deleted": "True"}

	for listed, want := range map[string][]string{
		nodes: {"well", "failing", "draining"},
		"":    {"well", "failing", "draining", "stopped", "deleted"},
	} {
		kube, err := kubeclient.New(kubeclient.Options{Kubeconfig: clusterWithAgents(t, listed, agents)})
		require.NoError(t, err)
		found, err := kube.Find(t.Context(), "")
		require.NoError(t, err)
		assert.ElementsMatch(t, want, slices.Collect(maps.Keys(found.Agents)))
	}
}

func TestAHeldNodeIsNotWellAlthoughItsAgentIs(t *testing.T) {
	n := kubeclient.NodeStatus{Node: "n1", Status: &gen.Status{Ready: true, Verdict: gen.StateOk}}
	noteStartupTaint(&n, "")
	require.NoError(t, exitOf(n.Status))
	require.False(t, isStarting(n))

	noteStartupTaint(&n, "readiness.k8s.io/weir")
	assert.ErrorIs(t, exitOf(n.Status), errNo)
	assert.Equal(t, gen.StateWarning, n.Status.Verdict)
	assert.True(t, isStarting(n), "--wait waits for the operator too")
}

func TestTheStatusTellsWhyANodeGivesNoAnswer(t *testing.T) {
	const nodes = `{metadata: {name: lacking}, spec: {taints: [{key: readiness.k8s.io/weir}]}}, {metadata: {name: slow}},
{metadata: {name: dead}, status: {conditions: [{type: Ready, status: Unknown}]}},
{metadata: {name: serverless, labels: {eks.amazonaws.com/compute-type: fargate}}}`
	config := clusterWithAgents(t, nodes, map[string]string{"dead": "False", "slow": "True"})

	var out bytes.Buffer
	root := (&app{out: &out, errOut: &out}).root()
	root.SetErr(&out)
	root.SetArgs([]string{"status", "--kubeconfig", config, "--request-timeout=1s"})
	require.ErrorIs(t, root.ExecuteContext(t.Context()), exitError(exitFailed))

	text := strings.Join(strings.Fields(out.String()), " ")
	assert.Contains(t, text, "== lacking: unknown: no agent runs on the node")
	assert.Contains(t, text, "kubectl taint node lacking readiness.k8s.io/weir-")
	assert.Contains(t, text, "weir-slow: no answer within 1s")
	assert.Contains(t, text, "weir-dead: no answer, and the node's kubelet has stopped reporting")
	assert.Contains(t, text, "nodes that cannot run an agent: serverless")
	assert.NotContains(t, text, "== serverless")
	assert.Contains(t, text, "no weir-operator is ready")
}
