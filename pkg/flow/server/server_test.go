package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/health"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestUnknownFilterFieldsAreRefused(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	cel := &flowpb.FlowFilter{}
	cel.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 999, protowire.BytesType), "\x0a\x04true"))
	_, err := getFlows(t, c, &observerpb.GetFlowsRequest{Whitelist: []*flowpb.FlowFilter{cel}})
	require.Equal(t, connect.CodeInvalidArgument, connect.CodeOf(err))
	for body, status := range map[string]int{`{"filters":{}}`: http.StatusOK, `{"filter":{}}`: http.StatusBadRequest} {
		r, err := c.HTTP.Post("http://weir"+flowv1.FlowsGetMapProcedure, "application/json", strings.NewReader(body))
		require.NoError(t, err)
		require.Equal(t, status, r.StatusCode, body)
	}
}

func TestAHugeMaskIsRefused(t *testing.T) {
	c, _ := start(t)
	_, err := getFlows(t, c, request(t, `field_mask:{paths:"`+strings.Repeat(".", 20_000)+`"}`))
	require.Equal(t, connect.CodeInvalidArgument, connect.CodeOf(err))
}

func TestFollowSendsItsHeaderAtOnceAndMissesNothing(t *testing.T) {
	for text, want := range map[string]string{"follow:true": "3", "follow:true number:1": "2d 3", "follow:true number:10000": "1 2 2d 3"} {
		c, flows := start(t, sampleFlows()[:2]...)
		var got []*flowpb.Flow
		err := c.EachFlow(t.Context(), request(t, text), func() { flows.Put(sampleFlows()[2]) }, func(m *observerpb.GetFlowsResponse) error {
			if got = append(got, m.GetFlow()); numbers(m.GetFlow()) == "3" {
				return io.EOF
			}
			return nil
		})
		require.Equal(t, io.EOF, err)
		require.Equal(t, want, numbers(got...), text)
	}
}

func TestASlowClientIsToldExactlyHowManyFlowsItLost(t *testing.T) {
	const sent = 50_000
	c, flows := start(t)
	var got, lost uint64
	flood := func() {
		f := sampleFlows()[0]
		for range sent {
			flows.Put(f)
		}
	}
	err := c.EachFlow(t.Context(), request(t, "follow:true"), flood, func(m *observerpb.GetFlowsResponse) error {
		if lost += m.GetLostEvents().GetNumEventsLost(); m.GetFlow() != nil {
			got++
		}
		if got+lost >= sent {
			return io.EOF
		}
		return nil
	})
	require.Equal(t, io.EOF, err)
	require.NotZero(t, lost)
	require.EqualValues(t, sent, got+lost)
}

func TestADroppedReplyHasItsSenderAsTheSource(t *testing.T) {
	dropped := sampleFlows()[1]
	dropped.Flags = flow.Reply
	c, _ := start(t, dropped)
	for reply, source := range map[bool]flow.Peer{false: dropped.Source, true: dropped.Destination} {
		flows, err := getFlows(t, c, &observerpb.GetFlowsRequest{Whitelist: []*flowpb.FlowFilter{{Reply: []bool{reply}}}})
		require.NoError(t, err)
		require.Len(t, flows, 1)
		f := flows[0]
		require.Equal(t, []any{reply, reply, source.Addr.String()}, []any{f.IsReply.Value, f.EventType.Type == int32(flow.Drop), f.IP.Source})
	}
}

// cilium/cilium#45373: default denies and audits named no policy, so that a UI showed a
// dropped flow as allowed.
func TestTrap8ADenialNamesItsPoliciesInOneList(t *testing.T) {
	for _, direction := range []policytypes.Direction{policytypes.Ingress, policytypes.Egress} {
		for _, ref := range []*policytypes.RuleRef{denyRule, defaultDeny} {
			dropped := sampleFlows()[1]
			dropped.Direction, dropped.Ref = direction, ref
			audited := dropped
			audited.Type = flow.Audit
			c, _ := start(t, dropped, audited)
			flows, err := getFlows(t, c, request(t, stockMask))
			require.NoError(t, err)
			require.Len(t, flows, 3)
			for _, f := range flows {
				named, other := f.IngressDeniedBy, f.EgressDeniedBy
				if direction == policytypes.Egress {
					named, other = other, named
				}
				require.Len(t, named, 1)
				require.Equal(t, "guard", named[0].Name)
				require.Empty(t, slices.Concat(other, f.IngressAllowedBy, f.EgressAllowedBy))
			}
		}
	}
}

func TestAPortScanDoesNotBlowUpTheMap(t *testing.T) {
	c, flows := start(t, sampleFlows()[1])
	for port := range uint16(600) {
		f := sampleFlows()[0]
		f.Destination.Port = port
		flows.Put(f)
	}
	m, err := c.GetMap(t.Context(), &flowv1.GetMapRequest{})
	require.NoError(t, err)
	require.Len(t, m.Edges, 500)
	require.EqualValues(t, 101, m.OmittedFlows)
	require.EqualValues(t, 1, m.Edges[0].Denied)
}

func TestAListenerWarnsOfItsAddressAndCertificate(t *testing.T) {
	dir := t.TempDir()
	l := Listener{Setting: "s", Certificates: transport.Certificates(dir), Warnings: health.New(), Listen: func() (net.Listener, error) { return nil, errors.New("in use") }}
	after := func(days int) string {
		l.CheckCertificate(time.Now().AddDate(0, 0, days))
		return fmt.Sprint(l.Warnings.List())
	}
	require.Contains(t, after(0), "reading tls.crt")
	testutils.Certificates(t, dir, "x")
	require.Contains(t, after(340), "valid only until")
	require.Equal(t, "[]", after(330))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, l.Open(nil)(ended))
	require.Contains(t, after(0), "in use")
}
