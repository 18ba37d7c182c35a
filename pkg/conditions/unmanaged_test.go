package conditions

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
)

func TestARunningPodWithoutAnEndpointIsNamedAfterAWhile(t *testing.T) {
	ips := []netip.Addr{netip.MustParseAddr("10.0.0.1")}
	pods := []*workload.Pod{
		{Namespace: "x", Name: "foreign", Phase: "Running", IPs: ips},
		{Namespace: "x", Name: "ours", Phase: "Running", IPs: ips},
		{Namespace: "x", Name: "host", Phase: "Running", IPs: ips, HostNetwork: true},
		{Namespace: "x", Name: "done", Phase: "Succeeded", IPs: ips},
		{Namespace: "x", Name: "rebooted", Phase: "Running"},
	}
	rows := []*endpoint.Row{{Spec: endpoint.Spec{Pod: endpoint.Pod{Namespace: "x", Name: "ours", UID: "1"}}}}
	begin := time.Unix(1, 0)
	warnings, since := unmanaged(slices.Values(pods), rows, nil, begin)
	require.Empty(t, warnings)
	warnings, since = unmanaged(slices.Values(pods), rows, since, begin.Add(kubeletPatience))
	require.Len(t, warnings, 1)
	require.Equal(t, "x/foreign", warnings[0].Subject)
	warnings, since = unmanaged(slices.Values(pods[1:]), rows, since, begin.Add(time.Hour))
	require.Empty(t, warnings)
	require.Empty(t, since)
}

func TestAPodThatEndsWhileTheAPIServerIsAwayIsNotUnmanaged(t *testing.T) {
	pods := []*workload.Pod{{Namespace: "x", Name: "ended", Phase: "Running", IPs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}}
	isAway := false
	c := Conditions{Warnings: health.New(), KubeletPods: slices.Values(pods), HasOldPods: func() bool { return isAway }}
	begin := time.Unix(1, 0)
	c.warnOfUnmanaged(nil, begin)

	isAway = true
	c.warnOfUnmanaged(nil, begin.Add(kubeletPatience))
	isAway = false
	c.warnOfUnmanaged(nil, begin.Add(2*kubeletPatience))
	require.Empty(t, c.Warnings.List())

	c.warnOfUnmanaged(nil, begin.Add(3*kubeletPatience))
	require.Len(t, c.Warnings.List(), 1)
}
