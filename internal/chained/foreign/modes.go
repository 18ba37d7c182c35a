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
	"github.com/weirnet/weir/pkg/workload/tables"
)

// StepModes is the step of the agent's start that calls Modes.Start.
const StepModes = "choosing the enforced pods"

const (
	codeMode      = "chained-mode"
	codeNamespace = "chained-namespace"
	timeout       = 30 * time.Second // for one change of an endpoint
	parallel      = 8                // endpoints that change their mode at the same time
)

// Modes moves endpoints between audit and enforcement. Its methods are safe for concurrent use.
type Modes struct {
	Settings  chained.Settings
	Endpoints *endpointmanager.Manager
	Tables    *tables.Tables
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
	m.warnOfUnknownNamespaces()
	_ = m.Apply(ctx) // it warns, and one endpoint must not stop the agent
	return nil
}

// warnOfUnknownNamespaces points at misspelt names, which enforce nothing.
func (m *Modes) warnOfUnknownNamespaces() {
	var warnings []health.Warning
	txn := m.Tables.DB.ReadTxn()
	for _, name := range m.Settings.Namespaces {
		_, _, known := m.Tables.Namespace(txn, name)
		for range m.Tables.PodsOf(txn, name) { // a folder needs no Namespace objects
			known = true
			break
		}
		if !known {
			warnings = append(warnings, health.Warning{Code: codeNamespace, Subject: name,
				Text: fmt.Sprintf("the enforced namespace %s does not exist", name), Next: "correct chained-enforce-namespaces, or create it"})
		}
	}
	m.Warnings.Replace(codeNamespace, warnings...)
}

// Retry checks the namespaces again, and repeats Apply if it has failed.
func (m *Modes) Retry(ctx context.Context) error {
	m.warnOfUnknownNamespaces()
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
