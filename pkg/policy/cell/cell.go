package cell

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/util/startup"
)

// Config of the policy.
type Config struct {
	StateDir    string
	DataDir     string // of identity numbers
	Mode        policytypes.Mode
	Pools       []netip.Prefix // of this node's pods
	UnknownPods bool           // see repository.Config
	Cluster     string         // likewise
	Forwarded   bool           // likewise

	UnknownPeerPods bool // likewise
}

// Module holds the identities, the addresses of each, and the policies.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "policy", Does: "policies and the identities of addresses",
		Provide: []any{c.newIdentities, c.newRepository, c.newIPCache, fqdn.New},
		Steps: []startup.Step{
			startup.Do(startup.Addresses, startAddresses, startup.Node, startup.Store),
			startup.Do(startup.Names, func(ctx context.Context, m *fqdn.Manager) error { m.Start(ctx); return nil }, startup.Sources),
			startup.Loop("refreshing DNS names", func(ctx context.Context, m *fqdn.Manager) error { m.Run(ctx); return nil }, startup.Builds),
			startup.Do(startup.Pruned, prune, startup.Waited),
		},
	}
}

// newIdentities reads the checkpoint, and reserves every number that the kernel uses.
func (c Config) newIdentities(lc cell.Lifecycle, maps *pinned.Maps, found *restorer.Survey, repo *repository.Repository, log *slog.Logger) (*cache.Cache, error) {
	ids, err := cache.New(cache.Config{
		Logger: log, Policy: repo, Dir: c.DataDir, Former: filepath.Join(c.StateDir, "local_allocator_state.json"),
		Spare: filepath.Join(c.StateDir, cache.FileName),
		Busy:  slices.Concat(maps.Identities(log), found.Busy), Known: found.Identities(),
	})
	if err == nil {
		lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { ids.Close(); return nil }})
	}
	return ids, err
}

func (c Config) newRepository(maps *pinned.Maps, log *slog.Logger) (*repository.Repository, error) {
	return repository.New(repository.Config{
		Logger: log, StateDir: c.StateDir, Mode: c.Mode, UnknownPods: c.UnknownPods, Cluster: c.Cluster, Forwarded: c.Forwarded, UnknownPeerPods: c.UnknownPeerPods,
		Greatest: func() policytypes.RuleID { return maps.GreatestRule(log) },
		BusySets: func() map[policytypes.L7SetID]bool { return maps.L7Sets(log) },
	})
}

func (c Config) newIPCache(lc cell.Lifecycle, maps *pinned.Maps, ids *cache.Cache, log *slog.Logger) *ipcache.IPCache {
	ips := ipcache.New(ipcache.Config{Logger: log, Identities: ids, Kernel: maps.IPCache, PodPrefixes: c.Pools})
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { ips.Stop(); return nil }})
	return ips
}

type kept struct {
	cell.In
	Addresses  *ipcache.IPCache
	Identities *cache.Cache
	Policies   *repository.Repository
	Maps       *pinned.Maps
}

// startAddresses starts the ipcache. Pods keep the prefix identities of their own addresses,
// which the restored policy maps may need for named ports.
func startAddresses(ctx context.Context, m kept) error {
	var apart []netip.Prefix
	err := m.Maps.IPCache.Each(func(p netip.Prefix, e ipcachemap.Entry) {
		if !p.IsSingleIP() || e.PrefixIdentity == e.Identity {
			return
		}
		if where, _ := m.Identities.Held(identity.NumericIdentity(e.PrefixIdentity)).Prefix(); where == p {
			apart = append(apart, p)
		}
	})
	if err != nil {
		return fmt.Errorf("read the ipcache map: %w", err)
	}

	m.Policies.RestoreApart(apart)
	return m.Addresses.Start(ctx)
}

// prune releases the identities and prefixes that only former endpoints used.
func prune(_ context.Context, m kept) error {
	m.Policies.ReleaseRestored()
	m.Addresses.Prune()
	m.Identities.ReleaseRestored()
	return nil
}
