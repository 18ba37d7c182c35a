package cell

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	policyapi "github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const stepMirror = "waiting for the Kubernetes API server"

// awayCheck is the time between two looks whether the API server is away.
const awayCheck = 500 * time.Millisecond

// newMirror returns nil without an API server.
func (c Config) newMirror(warnings *health.Registry, log *slog.Logger) *k8s.Mirror {
	if c.Kubernetes == nil {
		return nil
	}
	return k8s.New(k8s.Config{Client: c.Kubernetes, DataDir: c.DataDir, StateDir: c.StateDir, Warnings: warnings, Logger: log, Pools: c.Pool != "", Versions: c.Announce,
		EgressGateway: c.EgressGateway, PodsOf: c.PodsOf})
}

type mirrored struct {
	cell.In
	Start    *startup.Start
	Mirror   *k8s.Mirror
	Source   *filesource.Source
	Pipeline *ingest.Pipeline
}

// awaitMirror ends the first half of the start. The kernel goes on with the state of the last
// agent until all objects are known, because a part of them would give wrong policies.
// If the server is away, those that the last agent has saved will do.
func awaitMirror(ctx context.Context, m mirrored) error {
	if m.Mirror == nil {
		return nil
	}
	if err := m.Source.Restore(); err != nil {
		return err
	}
	m.Start.Go("following the API server", func(ctx context.Context) error {
		m.Mirror.Run(ctx)
		m.Pipeline.SaveSnapshot(m.Mirror.StoredRecord())
		return nil
	})

	for check := time.Tick(awayCheck); ; {
		select {
		case <-m.Mirror.Synced():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-check:
		}

		if m.Mirror.IsAway() {
			if m.Pipeline.RestoreSnapshot(m.Mirror.StoredRecord()) {
				return nil
			}
			check = nil
		}
	}
}

// saveWhileAway saves the objects of an outage for an agent that follows a crash.
func saveWhileAway(ctx context.Context, m mirrored) error {
	if m.Mirror.IsAway() {
		began := time.Now()
		m.Pipeline.SaveSnapshot(m.Mirror.StoredRecord())
		wait.Sleep(ctx, 50*time.Since(began)) // changes wait for each save, and a server that comes and goes sends some
	}
	return nil
}

// guardPrefixes ends the agent when its Node gets other pod prefixes, because the former ones
// may now belong to another node.
func (c Config) guardPrefixes(ctx context.Context, rows *tables.Tables) error {
	field := "spec.podCIDRs of Node"
	if c.Pool != "" {
		field = "status.podCIDRs of WeirNode"
	}
	for len(c.PodPrefixes) > 0 && ctx.Err() == nil {
		n, _, changed, ok := rows.Nodes.GetWatch(rows.DB.ReadTxn(), tables.NodeByName.Query(c.NodeName))
		if ok && len(n.PodCIDRs) > 0 && !slices.Equal(n.PodCIDRs, c.PodPrefixes) {
			return fmt.Errorf("%s %s changed from %v to %v; start the agent again, and delete the pods that have former addresses", field, n.Name, c.PodPrefixes, n.PodCIDRs)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

type announced struct {
	cell.In
	Pipeline  *ingest.Pipeline
	Policies  *repository.Repository
	Addresses *ipcache.IPCache
	Endpoints *endpointmanager.Manager
	Host      *hostpolicy.Enforcer
	Warnings  *health.Registry
}

// announce keeps the WeirNode. It names a version of the policies once all endpoints enforce it.
func (c Config) announce(ctx context.Context, m announced) error {
	kernel := &api.Policies{Repository: m.Policies, Endpoints: m.Endpoints, IPCache: m.Addresses}
	var enforced, next map[string]string
	var revision uint64 // that contains next
	return c.Kubernetes.Announce(ctx, c.NodeName, c.Pool, c.PodPrefixes, func() map[string]string {
		for range 2 { // the second round spares a quick change one period
			if kernel.Realized() >= revision {
				enforced, next = next, m.Pipeline.Versions()
				revision = kernel.Revision()
			}
		}
		all := maps.Clone(enforced)
		if c.Mode == policytypes.ModeNever {
			all = map[string]string{chained.AuditKey: "true"}
		} else if c.Chained.On {
			all = withoutAudited(all, c.Chained, auditedNamespaces(m.Endpoints))
		}
		if version := enforced[policyapi.KindClusterwide]; version != "" && m.Host.Enforces() {
			all[v1alpha1.HostPolicies] = version
		}
		if len(all) > 0 { // a report without any version would withdraw all policies
			maps.Copy(all, m.Pipeline.ClosedPolicies())
		}
		return all
	}, m.Warnings)
}
