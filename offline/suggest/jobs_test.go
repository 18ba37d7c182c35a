package suggest

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
)

func TestAJobThatEndsWithADateGetsItsRule(t *testing.T) {
	const namespace = "k8s:io.kubernetes.pod.namespace=shop"
	seen := time.Date(2026, 12, 30, 10, 0, 0, 0, time.UTC)

	for job, allowed := range map[string]bool{"migrate-20261230": true, fmt.Sprint("migrate-", seen.Unix()/60): false} {
		e := gen.Event{
			Time:        seen,
			Type:        gen.EventVerdict,
			Verdict:     gen.VerdictAllow,
			Direction:   gen.DirectionIngress,
			Proto:       "TCP",
			Source:      gen.EventPeer{IP: "10.0.0.2", Workload: "Job/" + job, Labels: []string{namespace, "k8s:job-name=" + job}},
			Destination: gen.EventPeer{IP: "10.0.0.3", Port: 5432, Labels: []string{namespace, "k8s:app=db"}},
		}
		ofEvent, err := From([]gen.Event{e}, nil, Options{})
		require.NoError(t, err)

		row, _ := history.RowOf(&e, func(string) bool { return false })
		ofRow, err := FromHistory(traffic.Join([]*history.Row{&row}), nil, Options{})
		require.NoError(t, err)

		for _, result := range []Result{ofEvent, ofRow} {
			require.Len(t, result.Objects, 1)
			text, err := json.Marshal(result.Objects[0].Value)
			require.NoError(t, err)
			if allowed {
				require.Contains(t, string(text), `job-name":"`+job)
			} else {
				require.NotContains(t, string(text), job)
			}
		}
	}
}
