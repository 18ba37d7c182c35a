package filesource

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPutRefusesOnlyNewRulesForNodesWhileHostPolicyIsOff(t *testing.T) {
	const forNodes, forPods = "{nodeSelector: {}, ingress: [{}]}", "{endpointSelector: {}, ingress: [{}]}"
	s, _, _, _ := newSource(t)
	scan(t, s)
	refusal := func(metadata, rules string) string {
		text := fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {%s}, %s}", metadata, rules)
		_, _, problems, err := s.Put([]byte(text), "stdin")
		require.NoError(t, err)
		if len(problems) == 0 {
			return ""
		}
		return problems[0].String()
	}
	require.Empty(t, refusal("name: stored", "spec: "+forNodes))

	s.cfg.HostPolicyRefusal = func() string { return "it is off" }
	assert.Contains(t, refusal("name: new", "spec: "+forNodes), "because it is off")
	assert.Contains(t, refusal("name: new", "specs: ["+forPods+", "+forNodes+"]"), "because it is off")
	assert.Contains(t, refusal("name: stored", "spec: {nodeSelector: {}, egress: [{}]}"), "because it is off")
	assert.Empty(t, refusal("name: stored, labels: {team: a}", "spec: "+forNodes))
	assert.Empty(t, refusal("name: stored", "spec: "+forPods))
}
