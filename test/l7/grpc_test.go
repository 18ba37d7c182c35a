package l7

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirnet/weir/cli/lab"
)

// grpcOffset is added to an HTTP port to get the port of grpc-go's server, which has the same rules.
const grpcOffset = 100

type grpcCall func(ctx context.Context, client *grpc.ClientConn, method string, answer any) error

func grpcUnary(ctx context.Context, client *grpc.ClientConn, method string, answer any) error {
	return client.Invoke(ctx, method, wrapperspb.String("only"), answer)
}

// grpcStream sends each message only after the answer to the one before, so a proxy that buffers fails.
func grpcStream(ctx context.Context, client *grpc.ClientConn, method string, answer any) error {
	s, err := client.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	for i := 0; i < 3 && err == nil; i++ {
		s.SendMsg(wrapperspb.String("next")) // RecvMsg returns the status
		err = s.RecvMsg(answer)
	}
	if err != nil {
		return err
	}
	s.CloseSend()
	if err := s.RecvMsg(answer); err != io.EOF {
		return fmt.Errorf("the stream ends with %v", err)
	}
	return nil
}

func askGRPC(call grpcCall) func(net.Conn, string) (string, error) {
	return func(c net.Conn, word string) (string, error) {
		client, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: patience}),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return c, nil }))
		if err != nil {
			return "", err
		}
		var seen wrapperspb.StringValue
		if err = call(context.Background(), client, "/"+word+"/x", &seen); status.Code(err) == codes.PermissionDenied {
			err = errForbidden
		}
		go func() { // the caller closes c
			client.WaitForStateChange(context.Background(), connectivity.Ready)
			client.Close()
		}()
		return seen.Value, err
	}
}

// serveGRPC answers each message with the client's address, until the test ends.
func serveGRPC(t testing.TB, ns lab.Netns, ports ...uint16) *grpc.Server {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		client, _ := peer.FromContext(s.Context())
		if method, _ := grpc.MethodFromServerStream(s); strings.Contains(method, "secret") {
			t.Errorf("a forbidden call of %s reached the server", client.Addr)
		}
		for s.RecvMsg(new(wrapperspb.StringValue)) == nil {
			s.SendMsg(wrapperspb.String(client.Addr.String()))
		}
		return nil
	}))
	t.Cleanup(server.Stop)
	for _, port := range ports {
		require.NoError(t, ns.Do(func() error {
			l, err := net.Listen("tcp", fmt.Sprintf("[::]:%d", port+grpcOffset))
			if err == nil {
				go server.Serve(l)
			}
			return err
		}))
	}
	return server
}

// nextBackend replaces the backend of a Service under a client that keeps its connection.
func (w *world) nextBackend(t *testing.T) {
	const port = 8107
	frontends := addrs("10.96.0.3", "fd00:96::3")
	backend := func(pod string) {
		w.n1.Write("moving.yaml", strings.NewReplacer("name: "+pod, "name: moving", "8101", fmt.Sprint(port)).Replace(service(pod, frontends)))
	}
	backend("near")
	w.apply(t, strings.ReplaceAll(rules, "8101", fmt.Sprint(port)))
	first := serveGRPC(t, w.near.Netns, port-grpcOffset)
	serveGRPC(t, w.far.Netns, port-grpcOffset)
	client, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			return dial(w.client.Netns, "tcp", netip.AddrPortFrom(frontends[0], port))
		}))
	require.NoError(t, err)
	defer client.Close()
	call := func() error { return grpcUnary(t.Context(), client, "/ok/x", new(wrapperspb.StringValue)) }
	eventually(t, call)
	backend("far")
	first.GracefulStop()
	eventually(t, call)
	w.n1.Remove("moving.yaml")
	w.apply(t, rules)
}
