package cell

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	endpointapi "github.com/weirnet/weir/pkg/endpoint/api"
	endpointid "github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// ObserverConfig of the Observer API.
type ObserverConfig struct {
	Socket, SocketGroup string
	Addr                netip.AddrPort // invalid: no TCP
	Certificates        string         // folder; required with Addr
}

// Module serves flows by gRPC.
func (c ObserverConfig) Module() startup.Module {
	return startup.Module{
		ID: "observer", Does: "flows by gRPC",
		Steps: []startup.Step{startup.Do("serving flows", c.serve, startup.API, startup.Sources)}, // a relay takes a missing node for a deleted one
	}
}

type modules struct {
	cell.In
	Start     *startup.Start
	Log       *slog.Logger
	Warnings  *health.Registry
	Flows     *ring.Ring
	Recorder  *recorder.Recorder
	Denials   *opendenials.Tracker
	Tables    *tables.Tables
	Policies  *repository.Repository
	Explainer why.Explainer
	Open      why.OpenPods
	Source    *filesource.Source
	Endpoints *endpointmanager.Manager
	Maps      *pinned.Maps
}

func (c ObserverConfig) serve(_ context.Context, m modules) error {
	m.Explainer.SourceStates = m.Source.Sources
	h := transport.Handler(&server.Server{Flows: m.Flows, Agent: agent{m.Explainer, m}, Socket: c.Socket, Addr: c.Addr, Recorder: m.Recorder, Denials: m.Denials, IsOpen: m.Open.Has})
	local := server.Listener{Setting: "hubble-socket-path", Warnings: m.Warnings, Log: m.Log,
		Listen: func() (net.Listener, error) { return api.Listen(c.Socket, c.SocketGroup) }}
	m.Start.Go("flows on the socket", local.Open(h))
	if !c.Addr.IsValid() {
		return nil
	}
	remote := server.Listener{Setting: "hubble-listen-address", Warnings: m.Warnings, Log: m.Log, Certificates: transport.Certificates(c.Certificates),
		Listen: func() (net.Listener, error) { return net.Listen("tcp", c.Addr.String()) }}
	m.Start.Go("flows on TCP", remote.Open(h))
	remote.CheckCertificate(time.Now())
	m.Start.Go("checking the certificate", func(ctx context.Context) error {
		m.Start.Every(ctx, time.Minute, func(context.Context) error { remote.CheckCertificate(time.Now()); return nil })
		return nil
	})
	return nil
}

// agent implements server.Agent.
type agent struct {
	why.Explainer
	m modules
}

func (a agent) Endpoints() []*endpoint.Row { return a.m.Endpoints.Rows() }

func (a agent) EachPolicyText(ids []string, take func(id, text string, line int)) {
	a.m.Source.EachPolicyText(ids, take)
}

func (a agent) Status(ctx context.Context) gen.Status {
	state := func() api.State {
		return api.State{Doing: a.m.Start.Doing(), Warnings: a.m.Warnings.List(), OpenDenials: a.m.Denials.Count()}
	}
	return api.Agent{State: state}.Status(ctx)
}

func (a agent) Nodes() (nodes []*workload.Node, changed <-chan struct{}) {
	all, changed := a.m.Tables.Nodes.AllWatch(a.m.Tables.DB.ReadTxn())
	for n := range all {
		nodes = append(nodes, n)
	}
	return nodes, changed
}

func (a agent) Policies() []*policytypes.Policy {
	_, policies := a.m.Policies.Policies()
	return policies
}

func (a agent) Stations(id uint16) []gen.Station {
	ref, err := endpointid.Parse(fmt.Sprint(id))
	if err != nil {
		return nil
	}
	stations, _ := (&endpointapi.Endpoints{Manager: a.m.Endpoints, Words: a.m.Maps.Config}).StartTimeline(ref)
	return stations
}
