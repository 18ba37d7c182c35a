package k8s

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// renewalMark is a file with the number of the last renewal that an agent of this node has seen, and with the time of that.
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
	at = m.earliestTimeOf(first)
	if age := time.Since(at); age >= 0 && age+renewalPatience < renewalLasts {
		return at, true
	}

	for end := time.Now().Add(renewalPatience); time.Now().Before(end) && wait.Sleep(ctx, renewalPoll); {
		if next := m.storedRenewal(ctx); next != 0 && next != first {
			m.markRenewal(next)
			return time.Now(), true
		}
	}
	return at, false
}

// earliestTimeOf dates a renewal by the mark, because two are at least RenewEvery apart. It is zero without a mark.
func (m *Mirror) earliestTimeOf(renewal int64) time.Time {
	mark := filepath.Join(m.cfg.StateDir, renewalMark)
	file, errFile := os.Stat(mark)
	text, errText := os.ReadFile(mark)
	seen, errNumber := strconv.ParseInt(string(text), 10, 64)
	if errors.Join(errFile, errText, errNumber) != nil || seen > renewal {
		return time.Time{}
	}
	return file.ModTime().Add(time.Duration(renewal-seen) * RenewEvery)
}

// storedRenewal returns 0 if there is none, or the server does not say.
func (m *Mirror) storedRenewal(ctx context.Context) int64 {
	head, _, _ := m.cfg.Client.Own().Slices.find(ctx, v1alpha1.PublisherSlice)
	return head.Renewal()
}

// markRenewal ignores errors, because a missing mark only delays the next start.
func (m *Mirror) markRenewal(renewal int64) {
	mark, now := filepath.Join(m.cfg.StateDir, renewalMark), time.Now()
	if os.WriteFile(mark, strconv.AppendInt(nil, renewal, 10), 0o600) == nil {
		_ = os.Chtimes(mark, now, now) // the clock of a file system is coarser
	}
}
