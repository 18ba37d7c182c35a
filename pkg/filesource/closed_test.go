package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
)

func TestAClosedFormIsStoredButIsNoGoodVersion(t *testing.T) {
	rules := func(list string) map[string]string { return policyJSON(`{"podSelector":{},"ingress":[` + list + `]}`) }
	const wrong = `{"form":[]}`
	m, dir := &fakeMirror{}, t.TempDir()
	s, repo, _ := startMirrored(t, m, dir)
	for i, step := range []struct {
		policies      map[string]string
		rules         int
		says, refused string
	}{
		{rules(wrong + ",{}"), 1, "left out: spec.ingress[0]", ""},
		{map[string]string{"x/deny": source.Held}, 1, "left out: spec.ingress[0]", ""},
		{rules(wrong), 0, "enforced in part", ""},
		{policyJSON(`{"podSelector":1}`), 0, "new pods that it may select are refused", "x/a x/b"},
		{rules("{},{}"), 2, "", ""},
		{rules(wrong), 2, "the last good version", ""},
	} {
		m.policies = step.policies
		for range 2 {
			scan(t, s)
			require.Len(t, repo.policies["NetworkPolicy/x/deny"][0].Rules, step.rules, "step %d", i)
			require.Equal(t, step.refused, refusedPods(s), "step %d", i)
			if warnings := s.cfg.Warnings.List(); step.says == "" {
				require.Empty(t, warnings)
			} else {
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0].Text, step.says)
			}
			s, repo, _ = startMirrored(t, m, dir)
		}
	}
}
