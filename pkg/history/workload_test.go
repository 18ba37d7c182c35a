package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPodThatIsKnownOnlyByItsLabelsHasNoName(t *testing.T) {
	end := &End{Labels: []string{"k8s:app=web", "k8s:io.kubernetes.pod.namespace=shop"}}

	require.Equal(t, Workload{"shop", "Pod", "web"}, WorkloadOf(end, "shop/web"))
	require.Equal(t, Workload{"shop", "Pod", ""}, WorkloadOf(end, ""))
}
