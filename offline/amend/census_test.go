package amend

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestTheRecordKeepsAPolicyOnlyWhileItsNamespaceExists(t *testing.T) {
	cluster := simulate.Sketch{Cluster: "default", Namespaces: map[string]map[string]string{"shop": {}}}

	for namespace, isObsolete := range map[string]bool{"shop": false, "deleted": true} {
		objects, err := k8s.Decode([]byte(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: suggested-migrate, namespace: `+namespace+`}, spec: {podSelector: {matchLabels: {app: migrate}}}}`), "")
		require.NoError(t, err)
		policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
		require.NoError(t, err)

		recorded := labels.PodLabels(labels.Pod{Namespace: namespace, Labels: map[string]string{"app": "migrate"}})
		assert.Equal(t, isObsolete, NewCensus(cluster, nil, []labels.LabelArray{recorded}).IsObsolete(policies[0]), namespace)
	}
}
