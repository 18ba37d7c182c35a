package staged

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const (
	onlyAPI = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]}}
---
`
	everybody = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEndpoints: [{}]}]}}
---
`
)

var nodeOf = map[string]string{"db": "n1", "near": "n1", "far": "n2", "api": "n2"}

func clusterWith(t *testing.T, policies string) simulate.Sketch {
	objects, err := k8s.Decode([]byte(policies), "")
	require.NoError(t, err)

	s := simulate.Sketch{Cluster: "default", Engine: otherengine.Engine{Name: "kube-router"}}
	s.Policies, err = k8s.TranslateAll(objects, k8s.Options{ClusterName: s.Cluster})
	require.NoError(t, err)
	for name, node := range nodeOf {
		s.Pods = append(s.Pods, simulate.SketchedPod{Namespace: "shop", Name: name, Node: node, Labels: map[string]string{"app": name}})
	}
	return s
}

// passed returns the row of one end that has let a client's call of the database pass.
func passed(client string, direction gen.Direction, age time.Duration) history.Row {
	pod := func(name string) gen.EventPeer {
		return gen.EventPeer{
			IP:     fmt.Sprint("10.1.0.", name[0]),
			Port:   5432,
			Pod:    "shop/" + name,
			Labels: []string{"k8s:app=" + name, "k8s:io.kubernetes.pod.namespace=shop", "k8s:io.cilium.k8s.policy.cluster=default"},
		}
	}

	event := gen.Event{Time: now.Add(-age), Verdict: gen.VerdictAllow, Direction: direction, Proto: "TCP", Source: pod(client), Destination: pod("db")}
	row, _ := history.RowOf(&event, nil)
	return row
}

func sent(client string) history.Row    { return passed(client, gen.DirectionEgress, 0) }
func arrived(client string) history.Row { return passed(client, gen.DirectionIngress, 0) }

func open(r history.Row) history.Row {
	r.Open = true
	return r
}

func recordOf(rows ...history.Row) *history.Record {
	record := &history.Record{Until: now}
	for _, r := range rows {
		record.Add(r)
	}
	return record
}

func TestACallIsBlockedIfTheNetworkPoliciesDenyItAndItWasNotSeenToPass(t *testing.T) {
	for _, c := range []struct {
		name      string
		rows      []history.Row
		isBlocked bool
	}{
		{"a rule admits it", []history.Row{sent("api")}, false},
		{"it never arrived", []history.Row{sent("far")}, true},
		{"it arrived from another node, so the engine does not work", []history.Row{sent("far"), arrived("far")}, false},
		{"only earlier attempts arrived", []history.Row{sent("far"), passed("far", gen.DirectionIngress, time.Hour)}, true},
		{"Weir judged both ends before the engine got it", []history.Row{sent("near"), arrived("near")}, true},
		{"it is open", []history.Row{open(sent("near")), open(arrived("near"))}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			record, calls, err := CorrectBlocked(recordOf(c.rows...), clusterWith(t, onlyAPI+everybody))
			require.NoError(t, err)

			connections := traffic.Join(record.Rows())
			require.Len(t, connections, 1)
			require.Equal(t, c.isBlocked, !connections[0].Passed())
			require.Equal(t, c.isBlocked, calls.Has(&c.rows[0]))
		})
	}
}

func TestABlockedCallLosesTheReviewOfAnAgentThatKnowsOnlyWeir(t *testing.T) {
	mended := arrived("near")
	mended.Outcome, mended.Review = history.Denied, history.ReviewAllowed

	record, calls, err := CorrectBlocked(recordOf(mended, sent("near")), clusterWith(t, onlyAPI+everybody))
	require.NoError(t, err)

	open := record.Where((*history.Row).StillDenied)
	require.Len(t, open.Rows(), 1)
	require.Equal(t,
		[]string{"kube-router blocks these calls, so they count as denied: shop/near -> shop/db 5432/TCP (NetworkPolicy shop/db)"},
		calls.Warnings("kube-router", traffic.Join(record.Rows())))
}

func TestTheCheckCutsWhatFilesTakeFromTheEngineButNotWhatPassesInSpiteOfIt(t *testing.T) {
	withoutRule := strings.Replace(onlyAPI, "app: api", "app: nobody", 1)
	check := Check{
		Record:  recordOf(sent("api"), arrived("api"), sent("far"), arrived("far")),
		InForce: clusterWith(t, onlyAPI+everybody),
		Staged:  clusterWith(t, withoutRule+everybody),
		Engine:  otherengine.Engine{Name: "kube-router"},
	}
	check.InForce.Engine, check.Staged.Engine = otherengine.Engine{}, otherengine.Engine{}

	result, err := check.Run()
	require.NoError(t, err)
	require.Len(t, result.Disruptions, 1)
	require.Equal(t, "shop/api", result.Disruptions[0].From)
	require.Contains(t, result.Disruptions[0].Rule, "which kube-router enforces")
	require.Len(t, result.Withdrawn, 1)
}
