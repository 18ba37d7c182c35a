package filesource

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
)

// refusedPods returns those of three pods, as namespace/app, that may not start.
func refusedPods(s *Source) (out string) {
	for _, pod := range []string{"x/a", "x/b", "y/a"} {
		if s.pipeline.Blocker(labels.PodLabels(labels.Pod{Namespace: pod[:1], Cluster: "default", Labels: map[string]string{"app": pod[2:]}})) != nil {
			out += " " + pod
		}
	}
	return strings.TrimSpace(out)
}

func TestAPolicyWithoutAGoodVersionOrClosedFormKeepsItsSubjectsFromStarting(t *testing.T) {
	wrong := policyJSON(`{"podSelector":{"matchLabels":{"app":"a"}},"policyTypes":["Both"]}`)
	m := &fakeMirror{policies: wrong}
	s, _, _ := startMirrored(t, m, t.TempDir())
	require.Contains(t, s.cfg.Warnings.List()[0].Text, "new pods that it may select are refused")
	for i, step := range []struct {
		policies map[string]string
		want     string
	}{{wrong, "x/a"}, {nil, ""}, {wrong, "x/a"}, {policyJSON(`{"podSelector":{}}`), ""}, {wrong, ""}} {
		m.policies = step.policies
		scan(t, s)
		require.Equal(t, step.want, refusedPods(s), "step %d", i)
	}
}
