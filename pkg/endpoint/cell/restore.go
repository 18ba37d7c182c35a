package cell

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/metadata"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpoint/relabel"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/source/ingest"
)

const restoreWait = 30 * time.Second // longest wait for restored endpoints before the agent reports that it is ready

// newSurvey finds the endpoints that outlived the last agent.
func (c Config) newSurvey(maps *pinned.Maps, l *ipam.PodLeases, owner regenerator.Owner, log *slog.Logger) (*restorer.Survey, error) {
	leased := l.Leases()
	return restorer.TakeSurvey(restorer.SurveyConfig{
		Logger: log, StateDir: filepath.Join(c.StateDir, "endpoints"), BootID: c.Boot, Links: owner.List, Attached: attach.Query, Running: loader.Running,
		Endpoints: maps.LXC, Addresses: maps.IPCache, Words: maps.Config, Limits: maps.Bandwidth, Routes: route.Table(c.RouteTable),
		Owner: func(a netip.Addr) (string, string) {
			for _, x := range leased {
				if slices.Contains(x.Addrs(), a) {
					return x.Owner, x.Pod
				}
			}
			return "", ""
		},
	})
}

// newSettings opens the file of pod settings, which outlives reboots.
func (c Config) newSettings(log *slog.Logger) (*endpoint.SettingsBook, error) {
	book, damage, err := endpoint.OpenSettings(filepath.Join(c.DataDir, endpoint.SettingsDir))
	if damage != nil {
		log.Error("The stored settings of pods are lost, except those of the restored endpoints", "error", damage)
	}
	return book, err
}

// before holds the endpoints of the last agent that must be built again.
type before struct{ endpoints []*endpoint.Endpoint }

func newBefore() *before { return &before{} }

type restored struct {
	cell.In
	Log        *slog.Logger
	Warnings   *health.Registry
	Found      *restorer.Survey
	Metadata   *metadata.Resolver
	Identities *cache.Cache
	Endpoints  *endpointmanager.Manager
	Leases     *ipam.PodLeases
	Addresses  *ipcache.IPCache
	Maps       *pinned.Maps
	Before     *before
	Mover      *relabel.Mover
	Owner      regenerator.Owner
}

func (c Config) restore(ctx context.Context, m restored) error {
	r := restorer.Restorer{
		Log: m.Log, Warnings: m.Warnings, Found: m.Found, Labels: m.Metadata.Labels, Ports: m.Metadata.Ports, Identities: m.Identities, Endpoints: m.Endpoints,
		Leases: m.Leases, Addresses: m.Addresses, Maps: m.Maps, DataDir: c.DataDir, Owner: m.Owner,
	}
	m.Owner.NamePods(m.Found.Records)
	m.Mover.Restore(ctx, func() { m.Before.endpoints = r.Restore(ctx) })
	return nil
}

type waited struct {
	cell.In
	Log       *slog.Logger
	Policies  *repository.Repository
	Endpoints *endpointmanager.Manager
	Addresses *ipcache.IPCache
	Before    *before
	Source    *filesource.Source
	Pipeline  *ingest.Pipeline
}

// catchUp applies the changes that the first scan held back. They need the order of a running
// agent, so the restored endpoints are built first.
func catchUp(ctx context.Context, m waited) error {
	if m.Pipeline.HoldsBack() {
		limit, cancel := context.WithTimeout(ctx, restoreWait)
		defer cancel()
		_ = m.Endpoints.WaitRestored(limit, m.Before.endpoints) // wait reports it
		if ctx.Err() == nil {
			m.Source.CatchUp()
		}
	}
	return nil
}

// wait returns when all restored endpoints have the current policy.
func wait(ctx context.Context, m waited) error {
	limit, cancel := context.WithTimeout(ctx, restoreWait)
	defer cancel()
	err := errors.Join(m.Addresses.WaitSynced(limit), m.Endpoints.WaitRestored(limit, m.Before.endpoints), m.Endpoints.WaitForPolicyRevision(limit, m.Policies.Revision()))
	if err != nil && ctx.Err() == nil {
		m.Log.Warn("Some restored endpoints are not up to date yet; the start continues", "error", err)
	}
	m.Before.endpoints = nil
	return nil
}
