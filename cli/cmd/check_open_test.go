package cmd

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/warnings"
)

// chartOfPG lets everybody call one port, as the policies of many charts do.
const chartOfPG = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: chart},
  spec: {podSelector: {matchLabels: {app: pg}}, ingress: [{ports: [{port: 5432}]}]}}`

// openLines returns the check's short lines about what is open or widened.
func (s *adviceScene) openLines() (lines []string) {
	kinds := []warnings.Kind{warnings.NotIsolated, warnings.LeftOpen, warnings.OpenToAll, warnings.WidenedByNamespace}
	request := s.request("")
	result := s.run(staged.Check{
		Record:    request.Record,
		Cluster:   request.Cluster,
		StartedAt: func(inventory.Pod) time.Time { return recordedAt },
		InForce:   request.Policies,
		Staged:    request.Policies,
	})

	list := slices.DeleteFunc(result.ByKind, func(w warnings.Warning) bool { return !slices.Contains(kinds, w.Kind) })
	for _, c := range list.Causes() {
		lines = append(lines, c.Brief(briefWarningWidth))
	}
	return lines
}

func TestTheCheckNamesANewNamespaceUnlessItIsOpenOnPurpose(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	require.Empty(t, s.openLines())

	s.objects = released("reports/web", "ClusterIP", "") + released("reports/worker", "ClusterIP", "") + released("kube-system/dns", "ClusterIP", "")
	require.True(t, s.allows(intruder, sceneApp("reports/web"), 8080))
	assert.Equal(t, []string{"open, because no policy isolates them: reports"}, s.openLines())

	write(t, "policies/reports.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: reports, labels: {weir.dev/open: 'true'}}}")
	assert.Empty(t, s.openLines())
}

func TestTheCheckBlamesTheChartThatOpensAPort(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	write(t, "policies/data/chart.yaml", chartOfPG)

	require.True(t, s.allows(intruder, advicePG, 5432))
	assert.Equal(t, []string{"open to all pods: data/pg (NetworkPolicy data/chart allows everybody on 5432/TCP at the ingress)"}, s.openLines())
}

func TestTheCheckNamesABlockThatCoversThePods(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	write(t, "policies/pod.yaml", `{apiVersion: v1, kind: Pod, metadata: {namespace: data, name: pg-0, labels: {app: pg}},
  spec: {containers: [{name: c, image: c}]}, status: {phase: Running, podIP: 10.244.1.7}}`)
	policyFor := func(block string) string {
		return strings.Replace(chartOfPG, "{ports:", "{from: [{ipBlock: {cidr: "+block+"}}], ports:", 1)
	}

	write(t, "policies/data/chart.yaml", policyFor("10.0.0.0/8"))
	assert.Contains(t, strings.Join(s.openLines(), "\n"), "open to all pods: data/pg")

	write(t, "policies/data/chart.yaml", policyFor("192.168.0.0/16"))
	assert.NotContains(t, strings.Join(s.openLines(), "\n"), "open to all pods")
}

func TestTheCheckNamesAPodThatWasLeftOutAndHasLostItsPolicy(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	write(t, "policies/data/own.yaml", closedPG)
	require.Contains(t, s.suggest("--live"), "now leaves out the pods of NetworkPolicy data/pg")
	require.Empty(t, s.openLines())

	require.NoError(t, os.Remove("policies/data/own.yaml"))
	require.True(t, s.allows(intruder, advicePG, 5432))
	assert.Equal(t, []string{"open, because the suggestion left them out: data/pg"}, s.openLines())
}
