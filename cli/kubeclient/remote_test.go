package kubeclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// test/kube has the test with a real kubectl.
func TestEachNodeHasAStatusOrAProblem(t *testing.T) {
	var items []string
	for _, name := range []string{"well", "ill", "silent", "bare"} {
		items = append(items, fmt.Sprintf(`{"metadata": {"namespace": "system", "name": %q, "labels": {"app.kubernetes.io/name": "weir"}}, "spec": {"nodeName": %[1]q}}`, name))
	}
	c := Cluster{Namespace: "system", Kubectl: func(_ context.Context, _ string, args ...string) ([]byte, error) {
		switch {
		case args[1] == "nodes":
			return []byte(`{"items": [` + strings.Join(items, ",") + `]}`), nil
		case args[1] == "pods":
			return []byte(`{"items": [` + strings.Join(items[:3], ",") + `]}`), nil
		case args[2] == "well":
			return []byte(`{"verdict": "ok"}`), nil
		case args[2] == "ill":
			return []byte(`{"verdict": "warning"}`), errors.New("exit code 1")
		}
		return nil, errors.New("no socket")
	}}
	all, err := c.Statuses(t.Context())
	require.NoError(t, err)
	var got []string
	for _, s := range all {
		if s.Status != nil {
			s.Problem = string(s.Status.Verdict)
		}
		got = append(got, s.Problem)
	}
	require.Equal(t, []string{"ok", "warning", "the agent silent does not answer: no socket", c.NoAgent()}, got)
}
