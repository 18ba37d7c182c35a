package cell

import (
	"context"
	"errors"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/metrics"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/util/logging"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/version"
)

// Config of the API. Other modules use the Settings too.
type Config struct {
	api.Settings
	Root        bpf.Root
	SocketGroup string // group that may use the socket as well as root; empty: root only
	Parallel    int    // requests of one operation at a time
	DataDir     string
	Conflist    api.Conflist // without a Dir, no file is written
	Exclusive   bool         // disable the other CNI configurations
	Kubernetes  bool         // a kubelet starts the pods

	NodePorts bool // Weir serves them

	Log *logging.Log
}

// Module serves the API to people and to the CNI plugin.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "api", Does: "REST API and CNI configuration",
		Provide: []any{c.newConditions, c.newExplainer, c.newOpenPods, c.newHandlers, c.newServer},
		Steps: []startup.Step{
			startup.Do(startup.API, serve),
			startup.Do(startup.Requests, c.replay, startup.CaughtUp),
			startup.Do(startup.Runtime, c.letIn, startup.Pruned, startup.Services),
			startup.Loop("looking for problems", lookOut, startup.Requests),
		},
	}
}

func (c Config) newServer(h handlers, calls *metrics.Calls, log *slog.Logger) *api.Server {
	cfg := api.Config{Path: c.Socket, Group: c.SocketGroup, Logger: log, Software: version.String(), Handlers: h, Starting: true, Parallel: c.Parallel}
	if calls != nil {
		cfg.OnHandled, cfg.OnRefused = calls.Handled, calls.Refused
	}
	return api.NewServer(cfg)
}

type served struct {
	cell.In
	Start  *startup.Start
	Server *api.Server
}

// serve answers reads from now on, so that people can see how far the start of the agent
// is.
func serve(_ context.Context, m served) error {
	if err := m.Server.Listen(); err != nil {
		return err
	}
	m.Start.Go("API", m.Server.Serve)
	return nil
}

type replayed struct {
	cell.In
	Start       *startup.Start
	Log         *slog.Logger
	Server      *api.Server
	Attachments *creator.Attachments
}

// replay carries out the deletions that were queued while no agent ran. After that all
// requests are answered.
func (c Config) replay(ctx context.Context, m replayed) error {
	trail, queue := api.NewTrail(m.Log), api.NewDeleteQueue(c.RunDir, m.Log)
	del := func(ctx context.Context, d v1.QueuedDelete) error {
		_, problems := m.Attachments.DeleteContainer(ctx, d.ContainerID, d.Interface, creator.Only{Before: d.Queued})
		err := errors.Join(problems...)
		trail.Tell(api.Change{Who: api.ByDeleteQueue, Action: "endpoint delete", What: "container " + d.ContainerID + " " + d.Interface, Err: err})
		return err
	}
	result, err := queue.Drain(ctx, del, m.Server.Open)
	if err == nil && result.Failed > 0 {
		m.Start.Go("repeating queued deletions", func(ctx context.Context) error { queue.Retry(ctx, del); return nil })
	}
	return err
}

type kept struct {
	cell.In
	Keeper  *upkeep.Keeper
	Cluster *cluster.Cluster
}

// letIn writes the CNI configuration and keeps it in place. The container runtime starts
// pods once it finds this file.
func (c Config) letIn(ctx context.Context, m kept) error {
	if c.Conflist.Dir == "" || c.Chained.On {
		return nil
	}
	if c.Kubernetes {
		c.Conflist.ReadyBoot, _ = bpf.BootID() // the agent has logged a failure; STATUS then asks it
	}
	dirs := func() []string { return []string{c.Conflist.Dir} }
	return m.Keeper.Add(ctx, upkeep.Step{Name: "CNI configuration", Dirs: dirs, Codes: []string{codeShadowed}, Ensure: func(context.Context) (r upkeep.Result, err error) {
		former := c.Conflist
		c.Conflist.MTU, c.Conflist.RouteMTU = m.Cluster.MTU(), m.Cluster.RouteMTU()
		was, err := c.Conflist.Write()
		if was != "" && c.Conflist == former {
			r.Note(upkeep.CNIConfig, "the CNI configuration %s was %s", c.Conflist.Path(), was)
		}
		if err == nil {
			err = c.checkOthers(&r)
		}
		return r, err
	}})
}

const codeShadowed = "cni-shadowed"

// checkOthers disables the configurations of other plugins, or warns if one of them wins.
func (c Config) checkOthers(r *upkeep.Result) error {
	if c.Exclusive {
		paths, err := c.Conflist.DisableOthers()
		for _, path := range paths {
			r.Note(upkeep.CNIConfig, "the CNI configuration %s appeared in spite of cni-exclusive", path)
		}
		return err
	}
	if !c.Kubernetes { // podman and nerdctl choose a network by its name
		return nil
	}
	path, err := c.Conflist.ShadowedBy()
	if path != "" {
		r.Warnings = []health.Warning{{Code: codeShadowed,
			Text: "the runtime uses " + path + " for new pods, because it sorts before " + api.ConflistName,
			Next: "remove that file or set cni-exclusive; if it is that of Multus, give it " + api.ConflistName + " as its main network"}}
	}
	return err
}
