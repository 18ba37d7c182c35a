package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// admitting returns a cluster whose pods of api admit some labels.
func admitting(t *testing.T, matchLabels string) simulate.Sketch {
	objects, err := k8s.Decode([]byte("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: api, namespace: shop}, "+
		"spec: {endpointSelector: {matchLabels: {app: api}}, ingress: [{fromEndpoints: [{matchLabels: {"+matchLabels+"}}]}]}}"), "api.yaml")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
	require.NoError(t, err)
	return simulate.Sketch{Cluster: "default", Policies: policies}
}

func TestAPeersPodKeepsItsClusterAndIsJudgedOnlyByItsOwnPolicies(t *testing.T) {
	pod := func(ip, name, app, cluster string) gen.EventPeer {
		return gen.EventPeer{IP: ip, Port: 80, Pod: name, Labels: labels.PodLabels(labels.Pod{Namespace: "shop", Cluster: cluster, Labels: map[string]string{"app": app}}).Strings()}
	}
	web, api := pod("10.1.0.1", "shop/web", "web", "prod"), pod("10.1.0.2", "shop/api", "api", "prod")
	r := NewRecording()
	for i, e := range []gen.Event{
		{Direction: gen.DirectionIngress, Source: web, Destination: api},
		{Direction: gen.DirectionIngress, Source: pod("10.2.0.1", "shop/web-1@west", "web", "west"), Destination: api},
		{Direction: gen.DirectionEgress, Source: web, Destination: pod("10.2.0.2", "shop/api-1@west", "api", "west")},
	} {
		e.Type, e.Proto = gen.EventVerdict, "TCP"
		r.Add(&e, i+1)
	}

	changes := func(old, now simulate.Sketch) (lines []string) {
		got, err := r.Diff(old, now)
		require.NoError(t, err)
		require.Empty(t, got.Unjudged)
		for _, c := range got.Changes {
			lines = append(lines, c.From+" -> "+c.To+": "+c.New.Verdict)
		}
		return lines
	}

	local, fromWest := admitting(t, "app: web"), admitting(t, "app: web, "+labels.KeyCluster+": west")
	require.Equal(t, []string{"shop/web -> shop/api: deny", "shop/web@west -> shop/api: allow"}, changes(local, fromWest))

	names := map[string]string{"east": "default"}
	open, closed := admitting(t, labels.KeyCluster+": east"), admitting(t, "app: web")
	require.Equal(t, []string{"shop/web -> shop/api@west: deny"}, changes(local.WithPeer("west", open, names), local.WithPeer("west", closed, names)))
}
