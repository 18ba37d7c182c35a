package server

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/weirnet/weir/api/hubble/observer"
)

// The stock client uses grpc-go, which shares no code with the server's library.
func TestStep4AGenericClientGetsHealthFlowsAndErrors(t *testing.T) {
	c, _ := start(t, sampleFlows()...)
	conn, err := grpc.NewClient(strings.Replace(c.Address, "unix://@", "unix-abstract:", 1), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	health, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{Service: "hubble.server.Observer"})
	require.NoError(t, err)
	require.Equal(t, healthpb.HealthCheckResponse_SERVING, health.Status)

	open := func(text string) grpc.ClientStream {
		s, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/observer.Observer/GetFlows")
		require.NoError(t, err)
		require.NoError(t, s.SendMsg(request(t, text)))
		require.NoError(t, s.CloseSend())
		return s
	}
	var answers []*observerpb.GetFlowsResponse
	for s := open("number:20 " + stockMask); err == nil; {
		m := &observerpb.GetFlowsResponse{}
		if err = s.RecvMsg(m); err == nil {
			answers = append(answers, m)
		}
	}
	require.Equal(t, io.EOF, err)
	golden(t, "observe", answers...)

	header, err := open("follow:true").Header()
	require.NoError(t, err)
	require.NotNil(t, header, "a followed stream has its header before any flow")
	require.Equal(t, codes.InvalidArgument, status.Code(open(`whitelist:{trace_id:"1"}`).RecvMsg(&observerpb.GetFlowsResponse{})))
}
