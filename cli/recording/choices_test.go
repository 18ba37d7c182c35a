package recording

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestLearningCountsTheEphemeralPortOfItsFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policies.yaml")
	text, err := suggestion(t, nil, after(suggest.Result{}), "ml/head ml/worker 44355").Proposal.YAML(nil, nil)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, text, 0o600))

	folder, err := amend.Open(path, func(path string) (amend.Deployment, error) {
		objects, err := k8s.Decode(text, path)
		return amend.Deployment{Policies: objects}, err
	})
	require.NoError(t, err)

	l := &Learning{
		files:   PolicyFiles{Paths: []string{path}},
		options: workspace.Options{Namespace: workspace.Flag[string]{Value: "default"}},
		request: denials.Request{For: "ml/head", Record: recordWith(t, "ml/head ml/worker 44887"), Complete: true},
	}
	request, err := l.requestWith(folder)
	require.NoError(t, err)
	plan, err := request.Learn()
	require.NoError(t, err)

	assert.Contains(t, fmt.Sprint(plan.Warnings), "32768-60999/TCP is allowed")
	policies, err := plan.Policies()
	require.NoError(t, err)
	require.Len(t, policies, 2)
	for _, p := range policies {
		assert.Contains(t, p.Text, "endPort: 60999")
	}
}
