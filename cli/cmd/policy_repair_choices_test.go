package cmd

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/denials"
)

func TestARepairRespectsAnIgnoredLabel(t *testing.T) {
	load := sceneTask("load", "bk5vpzgm")
	denied := func(s *adviceScene) { s.saw(tasksWithOtherCalls(), deniedAtFirstEnd(load, adviceDB, 8080)) }
	keep := func(s *adviceScene, find func() (denials.Plan, error)) {
		plan, err := find()
		require.NoError(s, err)
		s.keep(plan)
	}

	for name, repair := range map[string]func(*adviceScene){
		"--denied": func(s *adviceScene) {
			denied(s)
			assert.NotContains(s, s.weir("policy", "suggest", s.record, "--denied", "--for", load.Pod, "--into", "policies"), "--ignore-label")
		},
		"--denied, by the cluster's policies": func(s *adviceScene) {
			denied(s)
			s.apply()
			request := s.request(load.Pod)
			request.Options.Layout.Existing = nil
			keep(s, request.Plan)
		},
		"--configured": func(s *adviceScene) {
			s.objects = sceneDeployment("shop/db", "") + `---
{kind: Pod, spec: {containers: [{env: [{name: DB_URL, value: "http://db.shop.svc:8080"}]}]},
  metadata: {namespace: airflow, name: etl-load-bk5vpzgm, labels: {component: worker, release: airflow, dag_id: etl, task_id: load}}}`
			keep(s, func() (denials.Plan, error) { return s.request(load.Pod).PlanConfigured([]string{"shop/db"}) })
		},
		"learn": func(s *adviceScene) {
			s.saw(tasksWithOtherCalls(), verdictsOf(load, adviceDB, 8080))
			keep(s, s.request(load.Pod).Learn)
		},
	} {
		for _, kind := range []string{"CiliumNetworkPolicy", "NetworkPolicy"} {
			t.Run(name+" "+kind, func(t *testing.T) {
				s := sceneWithIgnoredLabel(t, "--kind", kind)
				require.False(t, s.allows(nextTask, adviceDB, 8080))
				repair(s)
				assert.True(t, s.allows(nextTask, adviceDB, 8080))
			})
		}
	}
}

func TestARepairTurnsASecondEphemeralPortIntoTheRange(t *testing.T) {
	head, worker := sceneApp("ml/head"), sceneApp("ml/worker")
	s := newAdviceScene(t)
	repair := func(port uint16) string {
		s.saw(verdictsOf(worker, head, 6379), deniedAtFirstEnd(head, worker, port))
		return s.weir("policy", "suggest", s.record, "--denied", "--for", "ml/head", "--into", "policies")
	}

	s.saw(verdictsOf(worker, head, 6379), verdictsOf(head, worker, 8080))
	s.suggest("--shared")
	assert.Contains(t, repair(44355), "warning: ml/head calls ml/worker on the ephemeral port 44355/TCP")
	require.False(t, s.allows(head, worker, 36827))

	assert.Regexp(t, "warning: ml/head calls ml/worker .* range 32768-60999/TCP is allowed", repair(44887))
	assert.True(t, s.allows(head, worker, 36827))
	assert.False(t, s.allows(head, worker, 22))
	assert.False(t, s.allows(adviceWeb, worker, 36827))

	assert.Contains(t, repair(38639), "nothing to add")
	text, err := os.ReadFile("policies/ml/worker.yaml")
	require.NoError(t, err)
	assert.NotContains(t, string(text), "44887")
}
