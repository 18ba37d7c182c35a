package apiserver_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestAServerChecksRightsAndComesBackFromASnapshot(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	s.Apply("apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: c, image: i}]}")
	const pod = "/api/v1/namespaces/default/pods/a"
	code, answer := s.Do(http.MethodPatch, pod, "metadata: {labels: {app: web}}")
	require.Equal(t, http.StatusOK, code, answer)
	_, err := s.Kubectl("", "--kubeconfig="+s.Kubeconfig("nobody"), "get", "--raw", pod)
	assert.ErrorContains(t, err, `User "nobody" cannot get`)

	s.Stop()
	_, err = s.Dial(t.Context(), "tcp", "127.0.0.1:6443")
	assert.ErrorContains(t, err, "refused")
	snapshot := s.Snapshot()
	s.Restore(t.TempDir())
	s.Restore(snapshot)
	s.Resume()
	_, answer = s.Do(http.MethodGet, pod, "")
	assert.Contains(t, answer, `"app":"web"`)
}
