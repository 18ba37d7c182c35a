package objects

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// The keys of the taints that keep pods off a node until its agent is ready. An autoscaler adds further nodes for the
// waiting pods unless it knows that a taint will go. Each knows that by a prefix of its own, so no single key fits both.
// The chart's weir.startupTolerations must have the same keys.
const (
	AutoscalerTaint = "startup-taint.cluster-autoscaler.kubernetes.io/weir"
	KarpenterTaint  = "readiness.k8s.io/weir"
	KubeletTaint    = "node.weir.net/agent-not-ready" // Weir never sets it, but kubelets may register with it
)

// IsStartupTaint reports whether a taint waits for Weir's agent.
func IsStartupTaint(t corev1.Taint) bool {
	return t.Key == AutoscalerTaint || t.Key == KarpenterTaint || t.Key == KubeletTaint
}

// StartupTaintAmong returns the key of the first taint that waits for Weir's agent, or "".
func StartupTaintAmong(taints []corev1.Taint) string {
	if i := slices.IndexFunc(taints, IsStartupTaint); i >= 0 {
		return taints[i].Key
	}
	return ""
}
