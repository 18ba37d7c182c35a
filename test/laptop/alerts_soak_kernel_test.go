//go:build soak

package laptop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	deniedAlert     = `ALERTS{alertstate="firing", alertname="WeirConnectionsDenied", namespace="tasks"}`
	moreDeniedAlert = `ALERTS{alertstate="firing", alertname="WeirMoreConnectionsDenied", namespace="tasks"}`

	taskInterval      = time.Minute
	failedTaskLingers = 25 * time.Second
)

const scraperPolicy = `---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: scraper, namespace: monitoring},
  spec: {endpointSelector: {matchLabels: {app: scraper}}, egress: [{toEntities: [host, remote-node]}]}}`

// admitToDB takes the name of a namespace.
const admitToDB = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: from-%[1]s, namespace: vault},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}}]}]}}`

// monitored is a scene that a Prometheus watches.
type monitored struct {
	*enforced
	prometheus prometheus
	rollouts   int
	tasks      int
}

// The rules count real minutes, so this takes about twenty. Its time limits are what the manual promises.
func TestPrometheusAlertsOnlyWhileCallsFail(t *testing.T) {
	s := &monitored{enforced: newEnforced(t, testutils.Kernel(t, apiserver.Needs("prometheus")...))}
	s.create(t, "namespaces", "{metadata: {name: tasks}}")
	s.create(t, "namespaces", "{metadata: {name: monitoring}}")
	s.prometheus = s.startPrometheus(t)
	s.prometheus.discover(t, s.nodes, "weir-0")

	// An alert for any of these would have the rest of the test to fire.
	s.scrapeRemovedNode(t)
	s.mendDenial(t)
	s.rollOutAgents(t)

	began := time.Now()
	s.failTasksUntil(t, deniedAlert, 8*time.Minute)

	s.rollOutAgents(t)
	report := s.deploy(t, 0, "tasks", "report")
	require.False(t, s.reaches(report, s.db.Addresses[0]))
	furtherBegan := time.Now()
	s.failTasksUntil(t, moreDeniedAlert, 10*time.Minute)

	s.server.Apply(fmt.Sprintf(admitToDB, "tasks"))
	repaired := time.Now()
	s.Boxes[0].Eventually("the calls pass", func() bool { return s.reaches(report, s.db.Addresses[0]) })
	for len(s.prometheus.query(t, `ALERTS{namespace="tasks"}`)) > 0 {
		require.Less(t, time.Since(repaired), 5*time.Minute, "the alerts outlast the repair")
		time.Sleep(time.Second)
	}
	ended := time.Now()

	denied := s.prometheus.query(t, deniedAlert+"[1h]")
	more := s.prometheus.query(t, moreDeniedAlert+"[1h]")
	t.Logf("the alert fired %s after the first task", denied[0].timeOf(0).Sub(began).Round(time.Second))
	t.Logf("the second alert fired %s after the further denial", more[0].timeOf(0).Sub(furtherBegan).Round(time.Second))
	t.Logf("both ended %s after the repair", ended.Sub(repaired).Round(time.Second))

	assert.Less(t, denied[0].longestGap(), 3*scrapeInterval, "the alert ended during the rollout")
	assert.Greater(t, more[0].timeOf(0).Sub(furtherBegan), 5*time.Minute, "the rollout or a task pod counted as a further denial")
	assert.Empty(t, s.prometheus.query(t, `count_over_time(ALERTS{alertstate="firing", namespace!="tasks"}[1h])`))
}

// rollOutAgents restarts the agents under new names of pods. They are away long enough to miss a scrape.
func (s *monitored) rollOutAgents(t *testing.T) {
	for _, b := range s.Boxes {
		require.NoError(t, b.StopAgent())
	}
	time.Sleep(scrapeInterval)

	for _, b := range s.Boxes {
		require.NoError(t, b.StartAgent())
		require.NoError(t, box.WaitReady(b.Socket()))
	}
	s.rollouts++
	s.prometheus.discover(t, s.nodes, fmt.Sprint("weir-", s.rollouts))
}

// scrapeRemovedNode lets a pod that may call all nodes call one that has just left.
func (s *monitored) scrapeRemovedNode(t *testing.T) {
	s.server.Apply(scraperPolicy)
	scraper := s.deploy(t, 0, "monitoring", "scraper")
	address := s.nodes[1].Uplink[0].Next()
	why := fmt.Sprintf("weir why --socket %s monitoring/scraper %s:80", s.Boxes[0].Socket(), address)

	s.addNode(t, "leaving", "10.98.0.0/24")
	s.await(t, why, "egress of monitoring/scraper: allow")
	s.run(t, 0, "kubectl delete node leaving")
	s.await(t, why, "egress of monitoring/scraper: deny")

	require.False(t, s.reaches(scraper, address))
	s.await(t, "weir flows history --live", "monitoring/scraper .* denied")
}

// mendDenial leaves a denial in the history that a rule has ended.
func (s *monitored) mendDenial(t *testing.T) {
	editor := s.deploy(t, 0, "blog", "editor")
	require.False(t, s.reaches(editor, s.db.Addresses[0]))

	s.server.Apply(fmt.Sprintf(admitToDB, "blog"))
	s.Boxes[0].Eventually("the call passes", func() bool { return s.reaches(editor, s.db.Addresses[0]) })
}

// failTasksUntil runs a task each minute until an alert fires.
func (s *monitored) failTasksUntil(t *testing.T, alert string, limit time.Duration) {
	deadline := time.Now().Add(limit)
	for {
		next := time.Now().Add(taskInterval)
		s.failTask(t)

		for time.Now().Before(next) {
			if len(s.prometheus.query(t, alert)) > 0 {
				return
			}
			time.Sleep(time.Second)
		}

		if time.Now().After(deadline) {
			t.Fatalf("no %s after %s; the gauge was %v", alert, limit, s.prometheus.query(t, "weir_open_denials[1h]"))
		}
	}
}

// failTask runs a pod without an owner, whose only call is denied, and deletes it a little later.
func (s *monitored) failTask(t *testing.T) {
	s.tasks++
	name := fmt.Sprint("export-", s.tasks)
	code, text := s.server.Do("POST", "/api/v1/namespaces/tasks/pods", fmt.Sprintf(`---
{metadata: {name: %s, labels: {role: task}}, spec: {nodeName: n1, restartPolicy: Never, containers: [{name: c, image: c}]}}`, name))
	require.Equal(t, http.StatusCreated, code, text)

	var object corev1.Pod
	require.NoError(t, json.Unmarshal([]byte(text), &object))

	b := s.Boxes[0]
	pod, err := b.PreparePod(lab.Pod{Namespace: "tasks", Name: name, UID: string(object.UID)})
	require.NoError(t, err)
	b.Eventually(name+" starts", func() bool { return b.Attach(t.Context(), pod) == nil })
	s.reportRunning(t, "tasks", name, pod.Addresses[0])
	s.awaitAddress(t, 1, pod.Addresses[0])

	require.False(t, s.reaches(pod, s.db.Addresses[0]))
	require.NoError(t, b.Detach(t.Context(), pod))
	code, text = s.server.Do("PATCH", "/api/v1/namespaces/tasks/pods/"+name+"/status", "status: {phase: Failed}")
	require.Equal(t, http.StatusOK, code, text)

	time.Sleep(failedTaskLingers)
	code, text = s.server.Do("DELETE", "/api/v1/namespaces/tasks/pods/"+name+"?gracePeriodSeconds=0", "")
	require.Equal(t, http.StatusOK, code, text)
}
