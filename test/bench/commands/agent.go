package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
)

const (
	restSocket  = "weir.sock"
	flowsSocket = "hubble.sock"
)

// agent stands in for one that has the history, the policies and the pods of a whole estate, and no recent flow.
type agent struct {
	observerpb.UnimplementedObserverHandler
	flowv1.UnimplementedFlowsHandler

	in       input
	policies []object
}

// serveAgent serves the two sockets of an agent in a directory, until ctx ends. It returns that of the REST API.
func serveAgent(ctx context.Context, dir string, in input) (socket string, err error) {
	a := &agent{in: in}
	files := in.objects()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		a.policies = append(a.policies, slices.DeleteFunc(files[name], func(o object) bool { return !o.isPolicy() })...)
	}

	var config net.ListenConfig
	socket = filepath.Join(dir, restSocket)
	rest, errREST := config.Listen(ctx, "unix", socket)
	flows, errFlows := config.Listen(ctx, "unix", filepath.Join(dir, flowsSocket))
	if err := errors.Join(errREST, errFlows); err != nil {
		return "", err
	}

	// The commands report a server that has failed.
	server := &http.Server{Handler: a, ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(rest) }()
	go func() { _ = transport.Serve(ctx, flows, "", transport.Handler(a), slog.New(slog.DiscardHandler)) }()
	return socket, nil
}

func (a *agent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer := "null" // the empty value of any type
	if path.Base(r.URL.Path) == "config" {
		answer = `{"clusterName": "default", "policyMode": "default"}`
	}
	w.Header().Set(v1.VersionHeader, v1.Version)
	_, _ = io.WriteString(w, answer) // the command may have been stopped
}

func (a *agent) GetStatus(context.Context, *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	return &flowv1.GetStatusResponse{Nodes: []*flowv1.NodeStatus{{Name: "n1", State: "ok"}}}, nil
}

func (a *agent) ServerStatus(context.Context, *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	return &observerpb.ServerStatusResponse{}, nil
}

func (a *agent) GetNamespaces(context.Context, *observerpb.GetNamespacesRequest) (*observerpb.GetNamespacesResponse, error) {
	return &observerpb.GetNamespacesResponse{}, nil
}

func (a *agent) GetMap(context.Context, *flowv1.GetMapRequest) (*flowv1.GetMapResponse, error) {
	return &flowv1.GetMapResponse{}, nil
}

func (a *agent) GetHistory(_ context.Context, r *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	return transport.ServeHistory(r, out, func(time.Time) (*history.Record, error) { return a.in.history(time.Now()), nil })
}

func (a *agent) ListPolicies(_ context.Context, r *flowv1.ListPoliciesRequest) (*flowv1.ListPoliciesResponse, error) {
	list := &flowv1.ListPoliciesResponse{}
	for _, o := range a.policies {
		p := &flowv1.Policy{Id: path.Join(o.kind, o.namespace, o.name), Kind: o.kind, Namespace: o.namespace, Name: o.name, Isolates: []string{"ingress"}}
		if r.Detail == p.Id || r.Detail == wire.AllPolicies {
			p.Yaml = o.text
		}
		list.Policies = append(list.Policies, p)
	}
	return list, nil
}

func (a *agent) ListEndpoints(context.Context, *flowv1.ListEndpointsRequest) (*flowv1.ListEndpointsResponse, error) {
	list := &flowv1.ListEndpointsResponse{}
	for _, w := range a.in.all {
		list.Endpoints = append(list.Endpoints, &flowv1.Endpoint{Name: w.pod(), Node: "n1", State: "ready", Addresses: []string{w.addr.String()}})
	}
	return list, nil
}
