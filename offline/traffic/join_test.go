package traffic

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

func TestAnUnknownPodCountsOnlyIfItsOwnNodeHasNoRow(t *testing.T) {
	pod := func(name string) *history.End {
		return &history.End{Labels: []string{"k8s:io.kubernetes.pod.namespace=t"}, Workload: "Job/" + name}
	}
	job, db, unknown := pod("job"), pod("db"), &history.End{}
	row := func(from, to *history.End, port uint16, ingress bool) *history.Row {
		return &history.Row{Key: history.Key{From: from, To: to, Protocol: types.ProtoTCP, Port: port, Ingress: ingress, Outcome: history.Allowed}}
	}
	for want, rows := range map[string][]*history.Row{
		"[t/job -> t/db 1/TCP]":                                  {row(job, db, 1, false), row(unknown, db, 1, true)},
		"[t/job -> t/db 2/TCP]":                                  {row(job, unknown, 2, false), row(job, db, 2, true)},
		"[t/job -> t/db 1/TCP unknown-pod -> t/db 2/TCP]":        {row(job, db, 1, false), row(unknown, db, 2, true)},
		"[t/job -> t/db 1/TCP unknown-pod -> t/db 1/TCP]":        {row(job, db, 1, true), row(unknown, db, 1, true)},
		"[t/job -> unknown-pod 1/TCP unknown-pod -> t/db 1/TCP]": {row(job, unknown, 1, false), row(unknown, db, 1, true)},
	} {
		require.Equal(t, want, fmt.Sprint(Join(rows)))
	}
}

func TestARequestHasNotPassedIfItsConnectionNeededTheSwitch(t *testing.T) {
	web := &history.End{Labels: []string{"k8s:io.kubernetes.pod.namespace=t"}, Workload: "Deployment/web"}
	api := &history.End{Labels: web.Labels, Workload: "Deployment/api"}
	request := &history.Row{Key: history.Key{From: web, To: api, Protocol: types.ProtoTCP, Port: 80, Ingress: true, Outcome: history.Allowed}}
	request.Request = history.Request{Protocol: "HTTP", Method: "GET"}

	connection := &history.Row{Key: history.Key{From: web, To: api, Protocol: types.ProtoTCP, Port: 80, Outcome: history.Denied}}
	connection.Example.Rule = "CiliumClusterwideNetworkPolicy weir-allow-all egress[0]"
	require.False(t, Join([]*history.Row{request, connection})[0].Passed())

	repaired := &history.Row{Key: connection.Key}
	repaired.Outcome = history.Allowed
	require.True(t, Join([]*history.Row{request, connection, repaired})[0].Passed())
}

func TestAPodWhoseNameOneNodeLackedIsOneWorkload(t *testing.T) {
	end := func(app, owner string) *history.End {
		return &history.End{Labels: []string{"k8s:app=" + app, "k8s:io.kubernetes.pod.namespace=t"}, Workload: owner}
	}
	web, db := end("web", "Deployment/web"), end("db", "StatefulSet/db")
	row := func(to *history.End, pod string) *history.Row {
		return &history.Row{
			Key:     history.Key{From: web, To: to, Protocol: types.ProtoTCP, Port: 1, Outcome: history.Allowed},
			Example: history.Example{FromPod: "t/web-1", ToPod: pod, ToAddr: netip.MustParseAddr("10.0.0.2")},
		}
	}

	require.Equal(t, "[t/web -> t/db 1/TCP]", fmt.Sprint(Join([]*history.Row{row(end("db", ""), ""), row(db, "t/db-0")})))
	require.Len(t, Join([]*history.Row{row(end("former", ""), ""), row(db, "t/db-0")}), 2, "another pod had the address")
}
