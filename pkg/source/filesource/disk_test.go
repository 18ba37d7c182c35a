package filesource

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// blockIndex makes each write of the index and of its journal fail, until free is called.
func blockIndex(t *testing.T, s *Source) (free func()) {
	var blocked []string
	for _, name := range []string{"index.json", "index.journal"} {
		dir := filepath.Join(s.cfg.DataDir, "sources", name+atomicfile.TempSuffix)
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "x"), 0o700))
		blocked = append(blocked, dir)
	}

	return func() {
		for _, dir := range blocked {
			require.NoError(t, os.RemoveAll(dir))
		}
	}
}

func selecting(app string) map[string]string {
	return policyJSON(fmt.Sprintf(`{"podSelector":{"matchLabels":{"app":%q}}}`, app))
}

func TestChangesOfTheAPIServerApplyOnAFullDiskButThoseOfFilesWait(t *testing.T) {
	s, repo, _, dir := newSource(t)
	m := &keyedMirror{texts: map[string]string{}}
	startKeyed(t, s, m)
	free := blockIndex(t, s)
	const policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: x, name: %s}, spec: {podSelector: {}}}"

	m.set(t, fmt.Sprintf(policy, "first"), true)
	require.True(t, s.followEvents(), "the agent must try the disk again")
	scan(t, s)
	have(t, "the disk is full", repo, "first")
	well(t, "the disk is full", s)
	require.Empty(t, refusedPods(s))
	text, _ := policyText(s, "NetworkPolicy/x/first")
	require.Contains(t, text, "name: first")

	put(t, dir, "file.yaml", policyOf("file"))
	require.Error(t, s.Scan())
	m.set(t, fmt.Sprintf(policy, "second"), true)
	m.set(t, fmt.Sprintf(policy, "first"), false)
	s.followEvents()
	have(t, "a file waits", repo, "second")
	told(t, "a file waits", s, codeUnkept, s.cfg.DataDir)

	free()
	scan(t, s)
	have(t, "there is room", repo, "file", "second")
	require.False(t, s.pipeline.NeedsRetry())
	require.Equal(t, []string{"kubernetes/NetworkPolicy/x/second"}, slices.Collect(maps.Keys(s.store.Index().Sources[source.Kubernetes].Files)))
}

func TestAStartDoesNotTrustAnOutdatedCache(t *testing.T) {
	m, dir := &fakeMirror{policies: selecting("stored")}, t.TempDir()
	s, _, _ := startMirrored(t, m, dir)
	free := blockIndex(t, s)
	m.policies = selecting("present")
	scan(t, s)
	pod := labels.PodLabels(labels.Pod{Namespace: "x", Cluster: "default", Labels: map[string]string{"app": "present"}})

	for what, text := range map[string]map[string]string{
		"the server does not send the policy": {"x/deny": source.Held},
		"its subjects cannot be read":         policyJSON(`{"podSelector":1}`),
	} {
		m.policies = text
		s, _, _ = startMirrored(t, m, dir)
		_, isLost := s.pipeline.Lost(pod)
		require.True(t, isLost, "the pod must keep its policy, although %s", what)
	}

	m.policies = policyJSON(`{"podSelector":{"matchLabels":{"app":"present"}},"ingress":[{"form":[]}]}`)
	s, repo, _ := startMirrored(t, m, dir)
	require.True(t, s.pipeline.Complete(), "a closed form needs no stored version")
	require.True(t, repo.policies["NetworkPolicy/x/deny"][0].Subject.Matches(pod))

	free()
	scan(t, s)
	m.policies = map[string]string{"x/deny": source.Held}
	s, repo, _ = startMirrored(t, m, dir)
	require.True(t, s.pipeline.Complete(), "the cache is current again")
	require.True(t, repo.policies["NetworkPolicy/x/deny"][0].Subject.Matches(pod))
}
