package mesh

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/fakekubelet"
)

// serveExec gives each agent a pod, in which weir --live can reach it.
func (c *cluster) serveExec(t *testing.T) {
	for i, n := range c.nodes {
		name := "weir-" + c.specs[i].Name
		kubelet := &fakekubelet.Kubelet{Weir: box.Binary(t, "weir")}
		kubelet.Sockets.Store(name, n.Socket())
		kubelet.Serve(t, n.Node())

		path := c.apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: kube-system, labels: {app.kubernetes.io/name: weir}},
  spec: {nodeName: %s, hostNetwork: true, containers: [{name: agent, image: weir}]}}`, name, c.specs[i].Name))[0]
		c.do(http.MethodPatch, path+"/status", `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`)
	}
}

// says runs a line of weir in a context, checks its exit code and parts of its output, and returns that.
func (s *shop) says(t *testing.T, in *cluster, line string, code int, parts ...string) string {
	t.Helper()
	out, err := s.weir(append(strings.Fields(line), "--kube-context="+in.name)...)
	got := 0
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		got = exit.ExitCode()
	} else {
		require.NoError(t, err)
	}

	t.Logf("$ weir %s\n%s", line, out)
	assert.Equal(t, code, got, line)
	for _, part := range parts {
		assert.Contains(t, out, part, line)
	}
	return out
}

// explainAcrossClusters needs the connections of joinAdmitsTheNamed.
func (s *shop) explainAcrossClusters(t *testing.T) {
	s.east.serveExec(t)
	s.west.serveExec(t)
	awaitOpen(t, s.web, s.api)
	awaitOpen(t, s.namesake, s.db)
	awaitClosed(t, s.job, s.api)
	awaitClosed(t, s.web, s.db)

	s.whyAsksBothClusters(t)
	s.flowsKeepNamesakesApart(t)
	s.suggestNamesTheCluster(t)
}

func (s *shop) whyAsksBothClusters(t *testing.T) {
	page, err := os.ReadFile(policiesPage)
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```sh test=TestTwoClusters\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, block)
	for line := range strings.Lines(string(block[1])) {
		command, comment, _ := strings.Cut(strings.TrimPrefix(line, "weir "), "#")
		s.says(t, s.east, command, strings.Count(comment, "(exit 1)"), "ingress of shop/api@west: ", "judged by the cluster west")
	}

	s.says(t, s.west, "why shop/web@east shop/api:8080", 0, "egress of shop/web@east: allow", "where the connection is shop/web -> shop/api@west")
	s.says(t, s.west, "why shop/web shop/api:8080", 1)
	s.says(t, s.east, "why shop/web@east shop/db@west:8080", 1, "ingress of shop/db@west: deny")
	s.says(t, s.east, "why shop/web shop/api@west:8080 --peer-context west=none", 2, ": unknown", "--peer-context west=CONTEXT")
	s.says(t, s.east, "why shop/web shop/nobody@west:8080", 2, "shop/api@west")
	s.says(t, s.west, "why --last denied", 1, "judged by the cluster east")

	// One agent must not judge a peer's pod by its own cluster's policies.
	e, err := s.east.nodes[0].Agent.Why(t.Context(), "shop/web", "shop/api@west", "8080", "", rest.Request{})
	require.NoError(t, err)
	assert.EqualValues(t, "unknown", e.Verdict, e.Text)
}

func (s *shop) flowsKeepNamesakesApart(t *testing.T) {
	out := s.says(t, s.west, "observe --all --from shop/web@east --to shop/db", 0, "shop/web@east:", "denied")
	assert.NotContains(t, out, "allowed")
	s.says(t, s.west, "observe --all --to shop/db --verdict allow", 0, "shop/web:")
}

func (s *shop) suggestNamesTheCluster(t *testing.T) {
	out := s.says(t, s.west, "policy suggest -n shop", 0, "name: suggested-api")
	for policy := range strings.SplitSeq(out, "\n---\n") {
		switch {
		case strings.Contains(policy, "name: suggested-api\n"):
			assert.Contains(t, policy, "io.cilium.k8s.policy.cluster: east")
		case strings.Contains(policy, "name: suggested-db\n"):
			assert.NotContains(t, policy, "east")
		}
	}
	assert.NotContains(t, out, "suggested-job", "a peer's pod gets no policy here")

	s.says(t, s.west, "policy suggest --denied --for shop/api --from shop/job@east", 0, "app: job", "io.cilium.k8s.policy.cluster: east")
}
