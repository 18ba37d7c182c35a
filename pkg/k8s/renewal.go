package k8s

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// renewalMark is an empty file, whose time is that of the last renewal that an agent of this node has seen.
	renewalMark = "pods-renewed"

	// How long and how often a start looks for the next renewal.
	renewalPatience = RenewEvery + 2*time.Second
	renewalPoll     = 500 * time.Millisecond
)

// firstRenewal returns the time of a recent renewal by this node's clock, because the operator's may differ.
// A restart goes on from the former agent's mark. Any other start waits for the next renewal.
func (m *Mirror) firstRenewal(ctx context.Context) (at time.Time, found bool) {
	first := m.storedRenewal(ctx)
	if first == 0 {
		return at, false
	}

	// The next renewal must have the time to come before this one ends.
	if mark, err := os.Stat(filepath.Join(m.cfg.StateDir, renewalMark)); err == nil {
		if age := time.Since(mark.ModTime()); age >= 0 && age+renewalPatience < renewalLasts {
			return mark.ModTime(), true
		}
	}

	for end := time.Now().Add(renewalPatience); time.Now().Before(end) && wait.Sleep(ctx, renewalPoll); {
		if next := m.storedRenewal(ctx); next != 0 && next != first {
			m.markRenewal()
			return time.Now(), true
		}
	}
	return at, false
}

// storedRenewal returns 0 if there is none, or the server does not say.
func (m *Mirror) storedRenewal(ctx context.Context) int64 {
	head, _, _ := m.cfg.Client.Own().Slices.find(ctx, v1alpha1.PublisherSlice)
	return head.Renewal()
}

// markRenewal ignores errors, because a missing mark only delays the next start.
func (m *Mirror) markRenewal() {
	mark, now := filepath.Join(m.cfg.StateDir, renewalMark), time.Now()
	if os.WriteFile(mark, nil, 0o600) == nil {
		_ = os.Chtimes(mark, now, now) // the clock of a file system is coarser
	}
}
