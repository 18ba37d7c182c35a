package objects

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestN41AnnotationsOfBandwidthAreQuantities(t *testing.T) {
	for text, want := range map[string]uint64{"10M": 10e6, "1k": 1000, "1P": 1e15, "1Ki": 1024, "1.5M": 1_500_000, "1e6": 1e6, "10000": 10000} {
		require.Equal(t, workload.Bandwidth{Ingress: workload.Rate{Given: want}}, bandwidthOf(map[string]string{annotationIngress: text}), text)
	}
	for _, text := range []string{"", "10Mbit", "fast", "999", "0", "-1M", "2P", "1E", "1e400", "100m", strings.Repeat("9", 10_000)} {
		b := bandwidthOf(map[string]string{annotationEgress: text, annotationIngress: "10M"})
		require.Zero(t, b.Egress.Given, text)
		require.Contains(t, b.Egress.Problem, annotationEgress, text)
		require.Less(t, len(b.Egress.Problem), 300)
		require.Equal(t, workload.Rate{Given: 10e6}, b.Ingress, "the other one counts")
	}
	require.Contains(t, bandwidthOf(map[string]string{annotationEgress: "1e-4000000"}).Egress.Problem, "too many digits", "it is not worked out")
	require.Zero(t, bandwidthOf(map[string]string{"a": "b"}))
}
