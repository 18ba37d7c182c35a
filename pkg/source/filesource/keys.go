package filesource

import (
	"slices"

	"github.com/weirnet/weir/pkg/source/manifest"
)

// holdsBack reports whether the change of one of these objects must wait; c may be nil.
func (l *look) holdsBack(c *manifest.Contents) bool {
	return l.mustWait != nil && c != nil && slices.ContainsFunc(c.List(), l.mustWait)
}

// CatchUp puts the changes in force that the first scan held back. Call it once the restored
// endpoints are built. If it fails, there is a warning, and Run tries again.
func (s *Source) CatchUp() {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if s.open() != nil {
		return
	}
	_ = s.pipeline.RetryWhileWaiting(func() error {
		if err := s.scan(""); s.pipeline.Waiting() == nil {
			return err
		}
		return s.pipeline.Waiting()
	})
}
