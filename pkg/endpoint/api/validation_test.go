package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/types"
)

// bad are requests that are refused, by the field that the answer names.
func bad() map[string][]func(*creator.Request) {
	type r = creator.Request
	out := map[string][]func(*r){
		"pod":        {func(r *r) { r.PodName = "a/b" }, func(r *r) { r.PodNamespace = "a/b" }},
		"addressing": {func(r *r) { r.IPv4, r.IPv6 = netip.Addr{}, netip.Addr{} }},
		"labels": {
			func(r *r) { r.Labels = map[string]string{"reserved:host": ""} }, func(r *r) { r.Labels = map[string]string{"": "x"} },
			func(r *r) { r.Labels = map[string]string{"io.kubernetes.pod.namespace": "a/b"} },
			func(r *r) { r.Labels = map[string]string{"io.kubernetes.pod.namespace": "A"} },
			func(r *r) { r.Labels = map[string]string{"io.kubernetes.pod.namespace": strings.Repeat("a", 64)} },
		},
		"interface.hostIndex":   {func(r *r) { r.HostIfIndex = 0 }, func(r *r) { r.HostIfIndex = -7 }},
		"bandwidth.ingressRate": {func(r *r) { r.Bandwidth.Ingress.Rate = 1 }, func(r *r) { r.Bandwidth.Ingress.Rate = 1 << 62 }},
		"bandwidth.egressRate":  {func(r *r) { r.Bandwidth.Egress.Rate = 999 }},
	}
	add := func(field string, f func(*r)) { out[field] = append(out[field], f) }
	for _, text := range []string{"", "../../etc", "a b", "a:b", "-a", ".a", "_a", "é", "a/b", "a\n"} {
		add("containerId", func(r *r) { r.ContainerID = text })
	}
	for _, text := range []string{"", ".", "..", "a/b", "a:b", "a b", "a\tb", "a\nb", "0123456789abcdef"} {
		add("interface.containerName", func(r *r) { r.ContainerInterface = text })
		add("interface.hostName", func(r *r) { r.HostInterface = text })
	}
	for _, mac := range []types.MAC{{}, {1}, {0xff, 0xff, 0xff, 0xff, 0xff, 0xff}} {
		add("interface.mac", func(r *r) { r.MAC = mac })
		add("interface.hostMac", func(r *r) { r.HostMAC = mac })
	}
	for _, text := range []string{"fd00::2", "127.0.0.1", "0.0.0.0", "224.0.0.1", "169.254.1.1", "::ffff:10.0.0.1"} {
		add("addressing.ipv4", func(r *r) { r.IPv4 = netip.MustParseAddr(text) })
	}
	for _, text := range []string{"10.0.0.2", "::1", "::", "ff02::1", "fe80::1", "::ffff:10.0.0.1", "fd00::1%eth0"} {
		add("addressing.ipv6", func(r *r) { r.IPv6 = netip.MustParseAddr(text) })
	}
	return out
}

// body is a request as the API has it.
func body(r creator.Request) gen.EndpointRequest {
	text := func(a netip.Addr) string {
		if !a.IsValid() {
			return ""
		}
		return a.String()
	}
	mac := func(m types.MAC) string {
		if m.IsZero() {
			return ""
		}
		return m.String()
	}
	return gen.EndpointRequest{
		ContainerID: r.ContainerID, Pod: gen.PodRef{Namespace: r.PodNamespace, Name: r.PodName, UID: r.PodUID}, Labels: r.Labels,
		Interface:  gen.Interface{HostName: r.HostInterface, HostIndex: r.HostIfIndex, ContainerName: r.ContainerInterface, Mac: mac(r.MAC), HostMac: mac(r.HostMAC)},
		Addressing: gen.Addressing{Ipv4: text(r.IPv4), Ipv6: text(r.IPv6)},
		Bandwidth: gen.Bandwidth{IngressRate: r.Bandwidth.Ingress.Rate, IngressBurst: r.Bandwidth.Ingress.Burst,
			EgressRate: r.Bandwidth.Egress.Rate, EgressBurst: r.Bandwidth.Egress.Burst},
	}
}

// Whoever asks for an endpoint gets the same answer to the same mistake.
func TestABadRequestIsAnsweredAlikeByTheAPIAndTheCreator(t *testing.T) {
	h := handlers(&fake{create: func(context.Context, Request) (gen.Endpoint, bool, error) {
		t.Error("a bad request came through")
		return gen.Endpoint{}, false, nil
	}})
	direct := creator.New(slog.New(slog.DiscardHandler), nil, nil)
	n := 0
	for field, spoilers := range bad() {
		for i, spoil := range spoilers {
			r := creator.Request{
				ContainerID: "abc123", ContainerInterface: "eth0", HostInterface: "lxc0123456789ab", HostIfIndex: 7, PodNamespace: "shop", PodName: "web", PodUID: "u",
				MAC: types.MAC{2, 0, 0, 0, 0, 1}, HostMAC: types.MAC{2, 0, 0, 0, 0, 2}, IPv4: netip.MustParseAddr("10.0.0.7"), IPv6: netip.MustParseAddr("fd00::7"),
			}
			require.NoError(t, r.Validate())
			spoil(&r)
			what := fmt.Sprintf("%s, case %d", field, i)
			_, _, want := direct.Create(t.Context(), r)
			require.ErrorContains(t, want, "field "+field+": ", what)
			b := body(r)
			_, err := h.PutEndpoint(t.Context(), gen.PutEndpointRequestObject{ID: goodID, Body: &b})
			var got, expected *v1.Error
			require.ErrorAs(t, err, &got, what)
			require.ErrorAs(t, want, &expected, what)
			require.Equal(t, []string{string(expected.Code), expected.Text, expected.Next}, []string{string(got.Code), got.Text, got.Next}, what)
			n++
		}
	}
	require.GreaterOrEqual(t, n, 60)
}
