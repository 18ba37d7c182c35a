package filesource

import (
	"context"
	"slices"

	"github.com/weirnet/weir/pkg/source/manifest"
)

// Identities makes filtered label keys count for the identities of pods; see
// pkg/endpoint/relabel. Lists of keys are sorted.
type Identities interface {
	// Restored reports whether pods of the last agent are running.
	Restored() bool
	// Assume makes the keys count for pods that come or change; the others keep their
	// identities. It is never called after Want.
	Assume(keys []string)
	// Want gives all pods exactly these keys, once the kernel has the present policies.
	Want(keys []string) (wait func(context.Context) error)
}

// SetIdentities sets the receiver of the keys that policies name. Call it before the first
// scan.
func (s *Source) SetIdentities(ids Identities) { s.ids = ids }

// holdsBack reports whether the change of one of these objects must wait; c may be nil.
func (l *look) holdsBack(c *manifest.Contents) bool {
	return l.mustWait != nil && c != nil && slices.ContainsFunc(c.List(), l.mustWait)
}

// HoldsBack reports whether changes wait for CatchUp.
func (s *Source) HoldsBack() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store != nil && s.pipeline.Load().Waiting() != nil
}

// CatchUp puts the changes in force that the first scan held back. Call it once the restored
// endpoints are built. If it fails, there is a warning, and Run tries again.
func (s *Source) CatchUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open() != nil {
		return
	}
	p := s.pipeline.Load()
	_ = p.RetryWhileWaiting(&s.mu, func() error {
		if err := s.scan(""); p.Waiting() == nil {
			return err
		}
		return p.Waiting()
	})
}
