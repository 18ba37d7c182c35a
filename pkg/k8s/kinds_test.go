package k8s

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	dialects "github.com/weirnet/weir/pkg/policy/k8s"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
)

func trimmed(t *testing.T, name, object string) string {
	kinds := append(slices.Clone(kinds), kindOf(table.EgressGateway))
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
	require.NotEqual(t, -1, i, "the kind %s is not watched", name)
	if typed := objects.NewTyped(name); typed != nil {
		require.NoError(t, json.Unmarshal([]byte(object), typed))
		trim(typed)
		return kinds[i].encode(typed)
	}
	_, text, err := kinds[i].read(kinds[i].versions[0], []byte(object))
	require.NoError(t, err)
	return text
}

func TestEveryKindOfPolicyIsReadWithItsUnknownFields(t *testing.T) {
	for _, name := range dialects.Kinds() {
		text := trimmed(t, name, `{"Metadata":{"namespace":"other"},"metadata":{"name":"a","managedFields":[{}]},"spec":{"novel":1},"status":{}}`)
		require.NotRegexp(t, "status|managedFields", text)
		d, err := dialects.FromJSON([]byte(text), "f")
		require.NoError(t, err)
		_, err = d.Policy()
		require.ErrorContains(t, err, "f: "+name+" a: spec.novel: is an unknown field")
	}
}

func TestAnEgressPolicyKeepsItsFailover(t *testing.T) {
	text := trimmed(t, table.EgressGateway.Name, `{"metadata":{"name":"a","annotations":{"weir.net/failover":"node"}}}`)
	require.Contains(t, text, `"weir.net/failover":"node"`)
}

func TestAPodKeepsOnlyTheFieldsThatWeirReads(t *testing.T) {
	text := trimmed(t, "Pod", `{"metadata":{"name":"a","uid":"of-mirror","annotations":{"kubernetes.io/config.mirror":"of-kubelet","secret":"","weir.dev/ips":"10.0.0.9"}},
		"spec":{"novel":1,"containers":[{"env":[{"name":"secret"}],"ports":[{"name":"http","containerPort":80}]}]}}`)
	require.NotRegexp(t, "secret|novel|of-mirror", text)
	for _, part := range []string{`"uid":"of-kubelet"`, "10.0.0.9", `"containerPort":80`, `"status":"False"`} {
		require.Contains(t, text, part)
	}
}

func TestUnreadFieldsCannotMakeAnObjectUnreadable(t *testing.T) {
	const late = `"10000-01-01T22:59:59Z"` // the server prints 9999-12-31T23:59:59-23:00 in this way
	for _, k := range kinds {
		late := late
		if k.isWorkload() { // protobuf has no such limit; test/apisource sends these times
			late = `"9999-01-01T22:59:59Z"`
		}
		text := trimmed(t, k.name, `{"metadata":{"name":"a","managedFields":[{"time":`+late+`}],"ownerReferences":[{"name":"other"},{"name":"boss","controller":true}]},
			"spec":{"taints":[{"timeAdded":`+late+`}]},"status":{"conditions":[{"lastTransitionTime":`+late+`}]}}`)
		require.Contains(t, text, "boss")
		require.NotContains(t, text, "other")
	}
}

func TestAHugeUnknownFieldIsRefusedBeforeItBecomesATree(t *testing.T) {
	text := trimmed(t, "CiliumNetworkPolicy", `{"metadata":{"name":"a"},"novel":[`+strings.Repeat("0,", 200_000)+`0]}`)
	_, err := dialects.FromJSON([]byte(text), "f")
	require.ErrorContains(t, err, "has more than 200000 values")
}

func TestANodeKeepsItsConditionOnlyWhileItIsSilent(t *testing.T) {
	node := func(status string) string {
		return trimmed(t, "Node", `{"metadata":{"name":"a"},"status":{"conditions":[{"type":"Ready","status":"`+status+
			`","lastHeartbeatTime":"2020-01-01T00:00:00Z","lastTransitionTime":"2021-01-01T00:00:00Z"}]}}`)
	}
	require.NotContains(t, node("True")+node("False"), "conditions")
	require.Contains(t, node("Unknown"), `"status":"Unknown","lastHeartbeatTime":null,"lastTransitionTime":null`)
}
