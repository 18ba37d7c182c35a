package cell

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/conditions"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Waits between attempts to initialise the data plane.
const (
	initMin = time.Second
	initMax = time.Minute
)

type initialized struct {
	cell.In
	Start     *startup.Start
	Log       *slog.Logger
	Warnings  *health.Registry
	Maps      *pinned.Maps
	Datapath  *orchestrator.Orchestrator
	Endpoints *endpointmanager.Manager
}

// initialize makes the data plane ready to load programs. If this fails but programs of
// an earlier agent run, the agent continues, so that these programs get current policies
// if they know the maps of now, and tries again.
func initialize(ctx context.Context, m initialized) error {
	err := m.Datapath.Initialize(ctx)
	if err == nil {
		return nil
	}
	programs, listErr := programsRun()
	if listErr != nil {
		m.Log.Warn("Cannot find out for all links whether programs of an earlier agent run", "error", listErr)
	}
	if len(programs) == 0 {
		return err
	}
	m.tell(ctx, err)
	m.Start.Go("data plane", m.again)
	return nil
}

// again repeats the initialisation until it succeeds, and then has the endpoints built.
func (m initialized) again(ctx context.Context) error {
	pauses := wait.Backoff{First: initMin, Limit: initMax}
	for {
		if !pauses.Sleep(ctx) {
			return nil
		}
		err := m.Datapath.Initialize(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			break
		}
		m.tell(ctx, err)
	}
	m.Warnings.Clear(conditions.CodePrograms, "")
	m.Log.Info("The data plane is initialised")
	for _, e := range m.Endpoints.List() {
		e.Retry(regeneration.LevelLoad, "the data plane is initialised")
	}
	return nil
}

func (m initialized) tell(ctx context.Context, err error) {
	breaks, policies := health.BreaksPods, "with the current policies"
	// After a change of layout they go on with the former map of policies.
	if unused, failed := loader.Unused(ctx, m.Maps.Slots.Map()); failed == nil && unused {
		breaks, policies = health.BreaksEnforcement, "with the policies from before the upgrade, so changes of policy have no effect"
	}
	m.Log.Error("The data plane is not initialised; the programs of the last agent keep running, "+policies, "error", err)
	m.Warnings.Set(health.Warning{
		Code: conditions.CodePrograms, Breaks: breaks, Failing: true,
		Text: fmt.Sprintf("no program can be loaded; the programs of the last agent keep running, %s, and no pod can be added: %v", policies, err),
		Next: "remove the cause; the agent tries again by itself",
	})
}

// recoverPins restores missing pins of maps that running programs still use.
func recoverPins(root bpf.Root, log *slog.Logger) error {
	put, err := pinned.Recover(root, func() []ebpf.ProgramID {
		programs, err := programsRun()
		if err != nil {
			log.Warn("Cannot find the programs of all links", "error", err)
		}
		return programs
	})
	if len(put) > 0 {
		log.Warn("Pins of maps were missing; they were restored from the programs that use the maps", "maps", strings.Join(put, ", "))
	}
	return err
}

// programsRun lists Weir's programs that run on links of pods, and the one that checks the
// packets from the tunnel. With an error, the list is incomplete.
func programsRun() (programs []ebpf.ProgramID, err error) {
	links, err := link.List()
	chained, failed := adopt.ForeignLinks()
	err = errors.Join(err, failed)
	for _, h := range append(links, chained...) {
		a, failed := attach.Query(h.Index)
		if failed != nil {
			err = failed
		}
		for _, id := range []uint32{a.From, a.To} {
			if id != 0 {
				programs = append(programs, ebpf.ProgramID(id))
			}
		}
	}
	device, failed := tunnel.Find()
	if device == nil {
		return programs, errors.Join(err, failed)
	}
	overlay, failed := attach.FromOverlay(device.Index())
	return append(programs, overlay...), errors.Join(err, failed)
}
