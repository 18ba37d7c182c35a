package endpointmanager

import (
	"context"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
)

// SweepInterval is the default time between two sweeps.
const SweepInterval = 5 * time.Minute

// deleteRetryInterval is short, because an endpoint keeps its addresses from new pods until it is deleted.
const deleteRetryInterval = 10 * time.Second

// RunSweeps sweeps until the context ends. interval 0 means SweepInterval.
func (m *Manager) RunSweeps(ctx context.Context, interval time.Duration) {
	if interval <= 0 {
		interval = SweepInterval
	}
	t := time.NewTicker(interval)
	defer t.Stop()
	retries := time.Tick(deleteRetryInterval)
	for {
		select {
		case <-t.C:
			m.Sweep(ctx)
		case <-retries:
			m.continueDeletions(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// continueDeletions returns how many endpoints it deleted.
func (m *Manager) continueDeletions(ctx context.Context) (deleted int) {
	for _, e := range m.List() {
		if e.Row().State.Alive() {
			continue
		}
		if m.Delete(ctx, e, "an earlier attempt to delete it failed") == nil { // it logs each failed attempt
			deleted++
		}
	}
	return deleted
}

// Sweep marks the endpoints whose link is gone, deletes those that the last sweep had
// already marked, and continues deletions that failed. It returns how many endpoints it
// deleted.
func (m *Manager) Sweep(ctx context.Context) (deleted int) {
	return m.continueDeletions(ctx) + len(m.sweep(ctx, m.mark))
}

// Reclaim is Sweep for a pool without a free address: it does not wait for a second look at a missing link.
// It returns the attachments of the deleted endpoints.
func (m *Manager) Reclaim(ctx context.Context) (attachments []string) {
	return m.sweep(ctx, func(uint16) bool { return true })
}

func (m *Manager) sweep(ctx context.Context, isDue func(id uint16) bool) (attachments []string) {
	const reason = "its interface is gone"
	for _, e := range m.List() {
		if !e.Row().State.Alive() || !m.missing(e) || !isDue(e.ID) {
			continue
		}
		m.log.Info("Sweeping an endpoint", endpoint.LogEndpointID, e.ID, "reason", reason)
		if err := m.Delete(ctx, e, reason); err != nil {
			m.log.Warn("Endpoint not deleted; the next sweep tries again", endpoint.LogEndpointID, e.ID, endpoint.LogError, err)
			continue
		}
		attachments = append(attachments, e.Row().Attachment())
	}
	return attachments
}

// missing reports whether the endpoint's link is certainly gone. If the link exists, it
// removes the mark.
func (m *Manager) missing(e *endpoint.Endpoint) bool {
	r := e.Row()
	there, err := m.cfg.Links.LinkExists(r.Link)
	if err != nil {
		m.log.Warn("Cannot find out whether an endpoint's interface exists", endpoint.LogEndpointID, e.ID, endpoint.LogError, err)
		return false
	}
	if there {
		m.mu.Lock()
		delete(m.gone, e.ID)
		m.mu.Unlock()
	}
	return !there
}

// mark marks an endpoint and reports whether it was marked before.
func (m *Manager) mark(n uint16) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.gone[n]
	m.gone[n] = true
	return before
}
