package cell

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/peers"
	"github.com/weirnet/weir/pkg/policy/budget"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the sources.
type Config struct {
	objects.Options
	Dirs              []string // of objects, to watch
	DataDir, StateDir string
	Boot              string         // of the node
	Kubernetes        *k8s.Client    // nil: no API server is read
	PodPrefixes       []netip.Prefix // the pools, if they were taken from the Node
	Leased            []netip.Prefix // the pools, wherever they came from
	Pool              string         // the WeirPool that they came from; empty: none
	Announce          bool           // keep a WeirNode
	PodsOf            string         // see k8s.Config
	Mesh              bool           // the cluster can have peers
	HostPolicy        bool           // the node has built-in rules, which must admit them

	HostPolicyRefusal func() string // see filesource.Config

	Limits      budget.Limits
	ClusterPods []netip.Prefix // the prefixes of all pods, beside those of the Nodes

	// These decide which policies the WeirNode reports as enforced.
	Chained chained.Settings
	Mode    policytypes.Mode
}

// Module reads policies and pods from folders and from Kubernetes, and stores the policies of the API.
func (c Config) Module() startup.Module {
	m := startup.Module{
		ID: "source", Does: "policies and pods from folders and from the API",
		Provide: []any{c.newTables, c.newMirror, c.newPipeline, c.newSource, c.newPeers},
		Steps: []startup.Step{
			startup.Await(stepMirror, awaitMirror, startup.API),
			startup.Await(stepPeers, awaitPeers, stepMirror),
			startup.Do(startup.Sources, c.scan, stepPeers),
			startup.Loop("checking the pod prefixes of the Node", c.guardPrefixes, startup.Sources),
			startup.Loop("watching the folders", func(ctx context.Context, s *filesource.Source) error { return s.Run(ctx) }, startup.Requests),
			startup.Loop("following the servers that drain", runDrains, startup.Sources),
		},
	}
	if c.Kubernetes != nil {
		m.Steps = append(m.Steps, startup.Repeat("preparing for a start without the API server", awayCheck, saveWhileAway, startup.Sources))
	}
	if c.Announce {
		m.Steps = append(m.Steps, startup.Loop("keeping the WeirNode", c.announce, startup.Requests))
	}
	return m
}

// newTables also runs the worker of the database, without which it keeps all deleted rows.
func (c Config) newTables(lc cell.Lifecycle) (*tables.Tables, error) {
	db := statedb.New()
	lc.Append(cell.Hook{OnStart: func(cell.HookContext) error { return db.Start() }, OnStop: func(cell.HookContext) error { return db.Stop() }})
	return tables.New(db, c.Leased)
}

func (c Config) newPipeline(rows *tables.Tables, repo *repository.Repository, mirror *k8s.Mirror, warnings *health.Registry, log *slog.Logger) *ingest.Pipeline {
	cfg := ingest.Config{
		Options: c.Options, StateDir: c.StateDir, Boot: c.Boot,
		Tables: rows, Repository: &repository.Expiring{Repository: repo, Warnings: warnings}, Logger: log, Trail: tellTrail(log),
		Drains: true, Limits: c.Limits, PodPrefixes: slices.Concat(c.Leased, c.ClusterPods),
	}
	if mirror != nil {
		cfg.Mirror = mirror
	}
	return ingest.New(cfg)
}

func (c Config) newSource(pipeline *ingest.Pipeline, warnings *health.Registry, log *slog.Logger) *filesource.Source {
	return filesource.New(filesource.Config{Dirs: c.Dirs, DataDir: c.DataDir, Warnings: warnings, Logger: log, HostPolicyRefusal: c.HostPolicyRefusal}, pipeline)
}

type read struct {
	cell.In
	Source    *filesource.Source
	Policies  *repository.Repository
	Addresses *ipcache.IPCache
	Peers     *peers.Watcher
}

// scan reads all sources. After it, the prefixes in policies are known.
func (c Config) scan(_ context.Context, m read) error {
	if err := m.Source.Scan(); err != nil {
		return err
	}
	if m.Peers != nil {
		m.Peers.Start()
	}
	m.Policies.ObserveSharing(c.Limits.ShareFrom, m.Addresses.ChangeSharedPrefixes)
	return nil
}

// tellTrail writes a line into the trail for every change that a file made.
func tellTrail(log *slog.Logger) func(ingest.Change) {
	trail := api.NewTrail(log)
	return func(c ingest.Change) {
		what := c.File
		if c.Start {
			what = "read at the start"
		}
		if len(c.Put) > 0 {
			what += ": put " + api.Names(c.Put)
		}
		if len(c.Gone) > 0 {
			what += ": removed " + api.Names(c.Gone)
		}
		trail.Tell(api.Change{Who: api.ByFile, Action: "source", What: what, Revision: c.Revision})
	}
}
