package staged

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
)

// callOfDatabase has one connection that has passed, to a pod with further labels.
func callOfDatabase(t *testing.T, pod string, more ...string) *history.Record {
	const inShop = "k8s:io.kubernetes.pod.namespace=shop"
	record := &history.Record{Until: time.Now()}
	row, ok := history.RowOf(&gen.Event{
		Time:        record.Until,
		Verdict:     gen.VerdictAllow,
		Direction:   gen.DirectionEgress,
		Proto:       "TCP",
		Source:      gen.EventPeer{IP: "10.0.0.1", Workload: "Deployment/web", Labels: []string{inShop}},
		Destination: gen.EventPeer{IP: "10.0.0.2", Port: 80, Pod: pod, Workload: "StatefulSet/db", Labels: append(more, inShop)},
	}, nil)
	require.True(t, ok)
	record.Add(row)
	return record
}

func isCutBy(t *testing.T, s simulate.Sketch, record *history.Record) bool {
	r, err := Check{Record: record, Staged: s}.Run()
	require.NoError(t, err)
	require.Equal(t, 1, r.Judged)
	return len(r.Disruptions) > 0
}

func TestThePresentLabelsOfANamespaceDecide(t *testing.T) {
	const team = "k8s:io.cilium.k8s.namespace.labels.team"
	s := policyOfWeb(t, `{toEndpoints: [{matchLabels: {"`+team+`": a}}, {matchLabels: {"`+team+`": a, io.cilium.k8s.policy.cluster: west}}]}`)
	require.False(t, isCutBy(t, s, callOfDatabase(t, "shop/db-0", team+"=a")), "an unknown namespace keeps its recorded labels")

	s.Namespaces = map[string]map[string]string{"shop": {"team": "a"}}
	require.False(t, isCutBy(t, s, callOfDatabase(t, "shop/db-0")), "the label is new")

	s.Namespaces["shop"] = nil
	require.True(t, isCutBy(t, s, callOfDatabase(t, "shop/db-0", team+"=a")), "the label is gone")

	inWest := callOfDatabase(t, "shop/db-0@west", team+"=a", "k8s:io.cilium.k8s.policy.cluster=west")
	require.False(t, isCutBy(t, s, inWest), "a peer has its own namespaces")
}

func TestThePresentLabelsOfAWorkloadDecide(t *testing.T) {
	primary, replica := map[string]string{"role": "primary"}, map[string]string{"role": "replica"}
	for name, c := range map[string]struct {
		recorded string
		present  []map[string]string
		cut      bool
	}{
		"all pods have got the label":  {"k8s:app=db", []map[string]string{primary, primary}, false},
		"one pod has got the label":    {"k8s:app=db", []map[string]string{primary, nil}, true},
		"all pods have lost the label": {"k8s:role=primary", []map[string]string{nil}, true},
		"all pods have another value":  {"k8s:role=primary", []map[string]string{replica}, true},
		"the pods differ":              {"k8s:role=primary", []map[string]string{replica, primary}, false},
		"no pod runs":                  {"k8s:role=primary", nil, false},
	} {
		s := policyOfWeb(t, `{toEndpoints: [{matchLabels: {role: primary}}]}`)
		db := simulate.Workload{Namespace: "shop", Kind: "StatefulSet", Name: "db"}
		for i, podLabels := range c.present {
			pod := simulate.SketchedPod{Namespace: "shop", Name: fmt.Sprint("db-", i), Labels: podLabels}
			pod.Addrs = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 1, byte(i)})}
			s.Pods = append(s.Pods, pod)
			db.Pods = append(db.Pods, pod.Key())
		}
		s.Workloads = []simulate.Workload{db}

		require.Equal(t, c.cut, isCutBy(t, s, callOfDatabase(t, "shop/db-0", c.recorded)), name)
	}
}
