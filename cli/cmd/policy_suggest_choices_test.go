package cmd

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var ignoreTaskID = []string{"--ignore-label", "task_id"}

func TestIgnoringALabelWidensBothEndsAlsoBesideAGrouping(t *testing.T) {
	for name, flags := range map[string]struct{ first, second []string }{
		"alone":           {},
		"NetworkPolicies": {[]string{"--kind", "NetworkPolicy"}, nil},
		"shared rules":    {[]string{"--shared"}, nil},
		"with a group":    {nil, []string{"--group-namespaces", "purpose=preview"}},
		"with --replace":  {nil, []string{"--replace"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAdviceScene(t)
			s.saw(tasksWithOtherCalls(), callsOfPreviews("pr-1", "pr-2"))
			s.suggest(flags.first...)
			s.suggest(append(flags.second, ignoreTaskID...)...)

			assert.True(t, s.allows(nextTask, advicePG, 5432))
			assert.True(t, s.allows(nextTask, adviceWeb, 443))
			assert.False(t, s.allows(nextTask, adviceDB, 22))

			again := s.suggest()
			assert.Contains(t, again, "0 files changed")
			assert.NotContains(t, again, "task_id")
		})
	}
}

// sceneWithIgnoredLabel returns a directory that was widened by the flag.
func sceneWithIgnoredLabel(t *testing.T, flags ...string) *adviceScene {
	s := newAdviceScene(t)
	s.saw(tasksWithOtherCalls(), verdictsOf(adviceWeb, adviceDB, 8080))
	s.suggest(flags...)
	s.suggest(append(flags, ignoreTaskID...)...)
	return s
}

func TestALaterSuggestionRemembersAnIgnoredLabel(t *testing.T) {
	calls := append(tasksWithOtherCalls(), verdictsOf(sceneTask("load", "bk5vpzgm"), adviceDB, 8080)...)

	t.Run("from the directory", func(t *testing.T) {
		s := sceneWithIgnoredLabel(t)
		s.saw(calls)
		s.suggest()
		assert.True(t, s.allows(nextTask, adviceDB, 8080))
	})

	t.Run("from the cluster", func(t *testing.T) {
		s := sceneWithIgnoredLabel(t)
		s.apply()
		s.discard()
		s.saw(calls)
		s.suggest("--live")
		assert.True(t, s.allows(nextTask, adviceDB, 8080))
	})
}

// apply gives the cluster the policies of the directory.
func (s *adviceScene) apply() {
	for _, policy := range s.policies() {
		text, err := os.ReadFile(policy.File)
		require.NoError(s, err)
		s.objects += "---\n" + string(text)
	}
}

func TestAnIgnoredLabelOfOneNamespaceWidensNoOther(t *testing.T) {
	s := newAdviceScene(t)
	write(t, "policies/guest/app.yaml", `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {namespace: guest, name: suggested-app, annotations: {weir.dev/ignored-labels: task_id}}
spec: {endpointSelector: {matchLabels: {app: app}}, ingress: [{}]}
`)
	s.saw(tasksWithOtherCalls())
	assert.Contains(t, s.suggest(), "--ignore-label task_id")
	assert.False(t, s.allows(nextTask, advicePG, 5432))
}

func TestASuggestionSaysIfItCannotRememberAnIgnoredLabel(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(tasksWithOtherCalls())
	assert.Contains(t, s.suggest(append(ignoreTaskID, "-n", "data")...), "no policy of airflow records that the label task_id is ignored")
	assert.NotContains(t, s.suggest(ignoreTaskID...), "records that")
}
