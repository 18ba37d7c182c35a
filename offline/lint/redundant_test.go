package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestNoWiderPeerIsPassedOver(t *testing.T) {
	requirement := rapid.Custom(func(t *rapid.T) labels.Requirement {
		return labels.Requirement{
			Source:   labels.SourceK8s,
			Key:      rapid.SampledFrom([]string{"app", labels.KeyPodNamespace, labels.KeyNamespaceName}).Draw(t, "key"),
			Operator: rapid.SampledFrom([]labels.Operator{labels.In, labels.In, labels.NotIn, labels.Exists, labels.DoesNotExist}).Draw(t, "operator"),
			Values:   rapid.SliceOfN(rapid.SampledFrom([]string{"x", "y", "z"}), 0, 3).Draw(t, "values"),
		}
	})
	peer := rapid.Map(rapid.SliceOfN(requirement, 0, 3), func(rs []labels.Requirement) types.Peer {
		return types.Peer{Labels: new(labels.NewSelector(rs...))}
	})

	rapid.Check(t, func(t *rapid.T) {
		peers := rapid.SliceOfN(peer, 10, 30).Draw(t, "peers")
		index := newPeerIndex(peers)
		for _, inner := range peers {
			candidates := index.candidates(inner)
			for i, outer := range peers {
				if inPeer(inner, outer) && !slices.Contains(candidates, i) {
					t.Fatalf("%v covers %v, but is no candidate", outer.Labels, inner.Labels)
				}
			}
		}
	})
}

func TestTheWorkForARuleFollowsTheNumberOfItsPeers(t *testing.T) {
	allocations := func(peers int) float64 {
		var list []string
		for i := range peers {
			list = append(list, fmt.Sprintf("{podSelector: {matchLabels: {app: a%d}}}", i))
		}
		objects, err := k8s.Decode([]byte(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a, namespace: x},
  spec: {podSelector: {matchLabels: {app: scraper}}, egress: [{to: [`+strings.Join(list, ", ")+`], ports: [{port: 9090}]}]}}`), "a")
		require.NoError(t, err)

		return testing.AllocsPerRun(1, func() { Check(objects, World{}, k8s.Options{}) })
	}
	require.Less(t, allocations(1000), 12*allocations(100))
}
