package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

func TestSummariesHaveAnswersAndLatency(t *testing.T) {
	http, found, missing := sampleFlows()[4], sampleFlows()[5], sampleFlows()[5]
	http.L7.HTTP.Path, http.L7.Latency = "/", 2500*time.Microsecond
	missing.L7.DNS.Addrs, missing.L7.DNS.RCode = nil, 3
	c, _ := start(t, http, found, missing)
	flows, err := getFlows(t, c, request(t, ""))
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1 GET http://api/ 403, 2.5 ms", flows[0].Summary)
	require.Equal(t, "DNS Query x.example. AAAA: 2001:db8::1, TTL 30, 1.0 ms", flows[1].Summary)
	require.Equal(t, "DNS Query x.example. AAAA: NXDOMAIN, 1.0 ms", flows[2].Summary)
}

func TestADropForAnUnknownPodIsOnTheMapAndHasWords(t *testing.T) {
	f := sampleFlows()[1]
	f.Reason, f.Destination.End = drop.IdentityUnknown, &flow.End{Identity: identity.ReservedUnknownPod}
	c, _ := start(t, f)
	m, err := c.GetMap(t.Context(), &flowv1.GetMapRequest{})
	require.NoError(t, err)
	require.Len(t, m.Edges, 1)
	require.Equal(t, []any{"unknown-pod", uint64(1)}, []any{m.Edges[0].Destination.Name, m.Edges[0].Denied})
	flows, err := getFlows(t, c, request(t, ""))
	require.NoError(t, err)
	require.Contains(t, flows[0].Summary, "identity-unknown: The other end is in the pod prefix of another node")
}

func TestWorldMatchesBothFamilies(t *testing.T) {
	all := sampleFlows()
	all[2].Destination.End = &flow.End{Identity: identity.ReservedWorldIPv4, Labels: labels.NewLabelArray(labels.Reserved(labels.NameWorldIPv4))}
	all[5].Destination.End = &flow.End{Identity: identity.ReservedWorldIPv6, Labels: labels.NewLabelArray(labels.Reserved(labels.NameWorldIPv6))}
	c, _ := start(t, all[0], all[2], all[5])
	for filter, want := range map[string]string{
		`destination_label: "reserved:world"`: "3 6", `destination_identity: 2`: "3 6",
		`destination_label: "reserved:world-ipv6"`: "6", `destination_label: "!reserved:world"`: "1",
	} {
		flows, err := getFlows(t, c, request(t, "whitelist {"+filter+"}"))
		require.NoError(t, err)
		require.Equal(t, want, numbers(flows...), filter)
	}
}
