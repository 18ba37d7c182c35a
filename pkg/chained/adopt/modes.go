package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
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
	Flags     *lxcmap.Config

	// BeforeStart runs before the first Apply. It may be nil.
	BeforeStart func(context.Context) error
	// BeforeEnforce runs for the endpoints that leave audit, which they do only if it succeeds. It may be nil.
	BeforeEnforce func([]*endpoint.Row) error
	// PrepareNode runs when a label has changed the Settings. isFirst says that they enforced nothing before.
	PrepareNode func(ctx context.Context, isFirst bool)

	failed    atomic.Bool // the last Apply
	applying  sync.Mutex
	unwatched unwatchedLinks

	following sync.Mutex // guards prepared, and the changes of Settings.Labelled
	prepared  []string   // the enforced namespaces for which the node is prepared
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

// warnOfUnknownNamespaces points at misspelt names and labels, which enforce nothing.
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
			warnings = append(warnings, health.Warning{
				Code:    codeNamespace,
				Subject: name,
				Text:    fmt.Sprintf("the enforced namespace %s does not exist", name),
				Next:    "correct chained-enforce-namespaces, or create it",
			})
		}
	}

	for n := range m.Tables.Namespaces.All(txn) {
		if value, found := n.Labels[chained.EnforceLabel]; found && value != "true" && value != "false" {
			warnings = append(warnings, health.Warning{
				Code:    codeNamespace,
				Subject: n.Name,
				Breaks:  health.BreaksEnforcement,
				Text:    fmt.Sprintf("the label %s=%s of the namespace %s has no effect", chained.EnforceLabel, value, n.Name),
				Next:    "give it the value true or false",
			})
		}
	}
	m.Warnings.Replace(codeNamespace, warnings...)
}

// Retry checks namespaces and links again, and repeats Apply if it has failed.
func (m *Modes) Retry(ctx context.Context) error {
	m.warnOfUnknownNamespaces()
	if !m.failed.Load() {
		m.unwatched.warn(m.Endpoints.Rows(), m.Warnings)
		return nil
	}
	return m.Apply(ctx)
}

// Apply brings every endpoint to the mode of its namespace, and warns if it cannot.
func (m *Modes) Apply(ctx context.Context) error {
	err := m.applyToAll(ctx)
	m.failed.Store(err != nil)
	m.unwatched.warn(m.Endpoints.Rows(), m.Warnings)
	if err == nil {
		m.Warnings.Clear(codeMode, "")
		return nil
	}

	m.Warnings.Set(health.Warning{
		Code:   codeMode,
		Breaks: health.BreaksEnforcement,
		Text:   err.Error(),
		Next:   "remove the cause or recreate the pod; the agent tries again by itself",
	})
	return err
}

func (m *Modes) applyToAll(ctx context.Context) error {
	wanted, err := m.apply(ctx, m.Endpoints.List()...)
	return cmp.Or(err, m.dropUnlabelled(ctx, wanted))
}

// apply returns the settings that it has followed.
func (m *Modes) apply(ctx context.Context, endpoints ...*endpoint.Endpoint) (wanted chained.Settings, err error) {
	m.applying.Lock()
	defer m.applying.Unlock()

	if wanted, err = m.addLabelled(ctx); err != nil {
		return wanted, err
	}
	m.awaitPeers(ctx)
	return wanted, m.switchModes(ctx, wanted, endpoints)
}

func wantsAudit(s chained.Settings, row *endpoint.Row) bool {
	audit := !s.Enforces(row.Pod.Namespace)
	if row.Pod.Namespace == "" { // its record was lost
		return !s.EnforcesAny() || (audit && row.Audit)
	}
	return audit
}

func (m *Modes) switchModes(ctx context.Context, wanted chained.Settings, endpoints []*endpoint.Endpoint) (err error) {
	changes := map[*endpoint.Endpoint]bool{} // to audit
	var leavingAudit []*endpoint.Row
	for _, e := range endpoints {
		row := e.Row()
		audit := wantsAudit(wanted, row)
		if audit { // also after a switch that was interrupted and then called off
			err = cmp.Or(err, m.Flags.SetBalanced(row.ID, false))
		}
		if row.Audit == audit && row.SettingsInForce().Audit == audit {
			continue
		}

		if !audit {
			if refused := attach.CheckEnforceable(row.IfIndex); refused != nil {
				err = cmp.Or(err, fmt.Errorf("%s stays in audit: %w", row.Who(), refused))
				continue
			}
			leavingAudit = append(leavingAudit, row)
		}
		changes[e] = audit
	}

	if len(leavingAudit) > 0 && m.BeforeEnforce != nil {
		if failed := m.BeforeEnforce(leavingAudit); failed != nil {
			err = fmt.Errorf("pods stay in audit, such as %s: %w", leavingAudit[0].Who(), failed)
			maps.DeleteFunc(changes, func(_ *endpoint.Endpoint, audit bool) bool { return !audit })
		}
	}

	var group errgroup.Group
	group.SetLimit(parallel)
	for e, audit := range changes {
		group.Go(func() error { return setAudit(ctx, e, audit) })
	}
	return cmp.Or(err, group.Wait())
}

func setAudit(ctx context.Context, e *endpoint.Endpoint, audit bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	err := e.Change(ctx, func(s *endpoint.Settings) { s.Audit = audit })
	if err != nil && !errors.Is(err, endpoint.ErrNotAlive) {
		return fmt.Errorf("%s is not in the mode of its namespace: %w", e.Row().Who(), err)
	}
	return nil
}
