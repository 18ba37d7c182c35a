package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

// flowServer is the agent or relay that a command asks by gRPC.
type flowServer struct{ transport.Target }

func (s *flowServer) addFlags(fl *pflag.FlagSet) {
	defer groupFlags(fl, "Relay flags")()
	fl.StringVar(&s.Address, "server", "", "ask the relay or agent at this `ADDRESS` by gRPC: HOST:PORT or unix://PATH")
	fl.StringVar((*string)(&s.Certificates), "tls-dir", "", "`DIR` with ca.crt, tls.crt and tls.key for mutual TLS with --server")
	fl.StringVar(&s.ServerName, "tls-server-name", "", "DNS `NAME` in the certificate of --server (default: its host)")
}

// target returns --server, or else the agent with this REST socket.
func (s flowServer) target(socket string) (transport.Target, error) {
	s.Address = cmp.Or(s.Address, "unix://"+flowsSocket(socket))
	if _, _, err := s.Split(); err != nil {
		return transport.Target{}, usageError{"--server: " + err.Error()}
	}
	return s.Target, nil
}

// client returns a client of the target.
func (s flowServer) client(socket string) (*transport.Client, error) {
	target, err := s.target(socket)
	if err != nil {
		return nil, err
	}
	return transport.NewClient(target), nil
}

// request returns the query for gRPC. With events, the flows come in Weir's JSON form.
func (q flowQuery) request(events bool) *observerpb.GetFlowsRequest {
	r := &observerpb.GetFlowsRequest{
		Number: uint64(q.last + q.first), First: q.first > 0, Follow: q.follow,
		Weir: &flowv1.StreamOptions{Filters: wire.Filters(q.allow, q.deny), Events: events},
	}
	if !q.since.IsZero() {
		r.Since = timestamppb.New(q.since)
	}
	if !q.until.IsZero() {
		r.Until = timestamppb.New(q.until)
	}
	return r
}

// observeServer prints the flows of a query by gRPC. Notices about nodes go to the standard
// error, except with -o jsonpb.
func (a *app) observeServer(ctx context.Context, c *transport.Client, q flowQuery) error {
	emit := a.flowPrinter()
	var unprinted error
	err := c.EachFlow(ctx, q.request(a.format != "jsonpb"), nil, func(m *observerpb.GetFlowsResponse) error {
		unprinted = a.printResponse(m, emit)
		return unprinted
	})
	if err == nil || unprinted != nil || q.follow && ctx.Err() != nil {
		return unprinted
	}
	return livecluster.WithFlowsAdvice(c, err)
}

func (a *app) printResponse(m *observerpb.GetFlowsResponse, emit func([]byte) error) error {
	if a.format == "jsonpb" {
		text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
		if err != nil {
			return err
		}
		return json.NewEncoder(a.out).Encode(json.RawMessage(text)) // protojson varies its spaces
	}
	if status := m.GetNodeStatus(); status != nil {
		fmt.Fprintln(a.errOut, "weir:", wire.NodeNotice(status))
		return nil
	}
	text := jsontext.Value(m.GetEvent())
	if !text.IsValid(jsontext.AllowDuplicateNames(true)) {
		return fmt.Errorf("reading a flow of the node %q: it is not JSON", m.NodeName)
	}
	return emit(text)
}
