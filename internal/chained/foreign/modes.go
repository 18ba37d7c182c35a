package foreign

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/internal/chained"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
)

// StepModes is the step of the agent's start that calls Modes.Start.
const StepModes = "choosing the enforced pods"

const (
	codeMode = "chained-mode"
	timeout  = 30 * time.Second // for one change of an endpoint
	parallel = 8                // endpoints that change their mode at the same time
)

// Modes moves endpoints between audit and enforcement. Its methods are safe for concurrent use.
type Modes struct {
	Settings  chained.Settings
	Endpoints *endpointmanager.Manager
	Warnings  *health.Registry

	// BeforeStart runs before the first Apply. It may be nil.
	BeforeStart func(context.Context) error
	// BeforeEnforce runs for an endpoint that leaves audit, which it does only if this succeeds. It
	// may be nil, and may run for several endpoints at once.
	BeforeEnforce func(context.Context, *endpoint.Row) error

	failed atomic.Bool // the last Apply
}

// Start brings the endpoints of the last agent to the present settings.
func (m *Modes) Start(ctx context.Context) error {
	if m.BeforeStart != nil {
		if err := m.BeforeStart(ctx); err != nil {
			return err
		}
	}
	_ = m.Apply(ctx) // it warns, and one endpoint must not stop the agent
	return nil
}

// Retry repeats Apply if it has failed.
func (m *Modes) Retry(ctx context.Context) error {
	if !m.failed.Load() {
		return nil
	}
	return m.Apply(ctx)
}

// Apply brings every endpoint to the mode of its namespace, and warns if it cannot.
func (m *Modes) Apply(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(parallel)
	for _, e := range m.Endpoints.List() {
		group.Go(func() error { return m.apply(ctx, e) })
	}
	err := group.Wait()
	m.failed.Store(err != nil)
	if err == nil {
		m.Warnings.Clear(codeMode, "")
		return nil
	}
	m.Warnings.Set(health.Warning{Code: codeMode, Breaks: health.BreaksEnforcement, Text: err.Error(),
		Next: "remove the cause or recreate the pod; the agent tries again by itself"})
	return err
}

func (m *Modes) apply(ctx context.Context, e *endpoint.Endpoint) (err error) {
	row := e.Row()
	audit := !m.Settings.Enforces(row.Pod.Namespace)
	if row.Pod.Namespace == "" { // its record was lost
		audit = !m.Settings.EnforcesAny() || audit && row.Audit
	}
	if row.Audit == audit && row.SettingsInForce().Audit == audit {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !audit && m.BeforeEnforce != nil {
		err = m.BeforeEnforce(ctx, row)
	}
	if err == nil {
		err = e.Change(ctx, func(s *endpoint.Settings) { s.Audit = audit })
	}
	if err != nil && !errors.Is(err, endpoint.ErrNotAlive) {
		return fmt.Errorf("%s is not in the mode of its namespace: %w", row.Who(), err)
	}
	return nil
}
