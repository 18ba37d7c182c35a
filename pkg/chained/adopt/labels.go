package adopt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/util/wait"
)

// StepLabels is the step of the agent's start that calls Modes.ReadLabels.
const StepLabels = "reading the enforced namespaces"

// peerLag is the time in which the other nodes are expected to follow a label. Each node marks outside clients for the
// pods of all others. So the first namespace leaves audit that much later, and the marks outlast the last one by as much.
const peerLag = time.Second

// ReadLabels must run after the sources are read, and before anything on the node changes.
// Until then, the node stays as the last agent left it.
func (m *Modes) ReadLabels() error {
	m.Settings.Labelled.Set(m.labelled(), time.Time{})
	m.prepared = m.Settings.Enforced()
	return m.setFlags()
}

func (m *Modes) setFlags() error {
	return m.Flags.SetChained(m.Settings.AuditProxy, m.Settings.EnforcesAny())
}

func (m *Modes) labelled() (names []string) {
	for n := range m.Tables.Namespaces.All(m.Tables.DB.ReadTxn()) {
		if n.Labels[chained.EnforceLabel] == "true" {
			names = append(names, n.Name)
		}
	}
	return names
}

// followLabels prepares the node for the labelled namespaces, and for those that have lost the label but must stay.
// It returns the settings that the pods should follow, which no later label changes.
func (m *Modes) followLabels(ctx context.Context, stays func(namespace string) bool) (wanted chained.Settings, err error) {
	m.following.Lock()
	defer m.following.Unlock()

	labelled := m.labelled()
	wanted = m.Settings
	wanted.Namespaces, wanted.Labelled = slices.Concat(wanted.Namespaces, labelled), nil

	staying := slices.DeleteFunc(m.Settings.Labelled.Names(), func(namespace string) bool { return !stays(namespace) })
	m.Settings.Labelled.Set(slices.Concat(labelled, staying), time.Now())

	enforced := m.Settings.Enforced()
	if slices.Equal(enforced, m.prepared) {
		return wanted, nil
	}
	if err := m.setFlags(); err != nil {
		return wanted, fmt.Errorf("follow the label %s: %w", chained.EnforceLabel, err)
	}

	// A caller that gives up must not leave the node half prepared.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	m.PrepareNode(ctx, len(m.prepared) == 0 && m.Settings.Mode == chained.Audit)
	m.prepared = enforced
	return wanted, nil
}

// addLabelled must come before a pod is enforced.
func (m *Modes) addLabelled(ctx context.Context) (wanted chained.Settings, err error) {
	return m.followLabels(ctx, func(string) bool { return true })
}

// awaitPeers returns once the other nodes have had the time to follow the first label.
func (m *Modes) awaitPeers(ctx context.Context) {
	if since, enforces := m.Settings.EnforcesAnySince(); enforces && !since.IsZero() {
		wait.Sleep(ctx, time.Until(since.Add(peerLag)))
	}
}

// dropUnlabelled forgets the namespaces that have lost the label, once their pods are back in audit.
func (m *Modes) dropUnlabelled(ctx context.Context, wanted chained.Settings) error {
	if m.Settings.EnforcesAny() && !wanted.EnforcesAny() && !wait.Sleep(ctx, peerLag) {
		return ctx.Err()
	}

	hasEnforcedPod := map[string]bool{}
	for _, row := range m.Endpoints.Rows() {
		if row.State.Alive() && !row.SettingsInForce().Audit {
			hasEnforcedPod[row.Pod.Namespace] = true
		}
	}

	_, err := m.followLabels(ctx, func(namespace string) bool { return hasEnforcedPod[namespace] })
	return err
}
