package filesource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Times of the watch.
const (
	settle  = 50 * time.Millisecond  // after a change: the writer has probably finished by then
	atMost  = 250 * time.Millisecond // longest wait after the first of many changes
	rescan  = 5 * time.Second        // without any event, because inotify may lose events
	whileIn = time.Second            // while a file or folder is held
)

// ask makes Run look at the folders soon. Accept and Put use it for changes that must
// wait.
func (s *Source) ask() {
	wait.Signal(s.kick)
}

// watch follows the folders of the sources and those below.
type watch struct {
	*fsnotify.Watcher
	dirs map[string]manifest.Identity
}

// follow watches all folders that exist now, and reports whether one of them is new.
func (w *watch) follow(sources []string) (fresh bool) {
	now := map[string]manifest.Identity{}
	for _, dir := range sources {
		if listing, err := manifest.Look(dir); err == nil {
			for d, id := range listing.Dirs {
				now[d] = id
			}
		}
	}
	for dir, id := range w.dirs {
		if now[dir] != id {
			_ = w.Remove(dir) // fails if the folder is already deleted
			delete(w.dirs, dir)
		}
	}
	for dir, id := range now {
		if _, watched := w.dirs[dir]; !watched && w.Add(dir) == nil {
			w.dirs[dir], fresh = id, true
		}
	}
	return fresh
}

// Run watches the folders and the mirror until ctx ends. It needs a first Scan.
func (s *Source) Run(ctx context.Context) error {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watching folders: %w; raise fs.inotify.max_user_instances", err)
	}
	defer watcher.Close()
	w := &watch{watcher, map[string]manifest.Identity{}}
	timer := time.NewTimer(settle)
	defer timer.Stop()
	w.follow(s.cfg.Dirs)
	var events <-chan struct{}
	if s.pipeline.HasMirror() {
		s.pipeline.GoLive()
		events = s.pipeline.Changed()
	}
	defer s.compact()
	var first time.Time // time of the oldest change that was not looked at yet
	var retrying bool   // the timer is set for changes of the API server that are held back
	soon := func() {
		if first.IsZero() {
			first = time.Now()
		}
		timer.Reset(min(settle, max(0, atMost-time.Since(first))))
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case _, ok := <-watcher.Events:
			if !ok {
				return errors.New("watching folders: the watcher ended")
			}
			soon()
		case <-events:
			if mustRetry := s.followEvents(); mustRetry && !retrying && first.IsZero() {
				timer.Reset(whileIn)
				retrying = true
			}
		case <-s.kick:
			soon()
		case err := <-watcher.Errors:
			s.cfg.Logger.Warn("watching folders", "error", err)
			soon()
		case <-timer.C:
			first, retrying = time.Time{}, false
			next, mustRetry := s.look()
			if w.follow(s.cfg.Dirs) {
				next = settle // files may have come before the watch
			}
			if mustRetry || !s.pipeline.HasMirror() || len(s.cfg.Dirs) > 0 {
				timer.Reset(next)
				retrying = mustRetry
			}
		}
	}
}

// look scans once and returns when to do it again, and whether changes are left.
func (s *Source) look() (next time.Duration, mustRetry bool) {
	err := s.Scan()
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if err != nil {
		s.cfg.Logger.Error("applying the folders; trying again", "error", err)
	}
	if mustRetry = err != nil || s.pipeline.NeedsRetry(); mustRetry || len(s.wrong()) > 0 {
		return min(s.wake, whileIn), mustRetry
	}
	return s.wake, false
}

// followEvents applies the changes of the API server at once, and reports whether some are left.
func (s *Source) followEvents() (mustRetry bool) {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	defer s.tell()
	return s.pipeline.Follow(s.request("", s.api)) != nil || s.pipeline.NeedsRetry()
}

// compact leaves a whole index for the next agent, which may be of a former release.
func (s *Source) compact() {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if s.store == nil {
		return
	}
	if err := s.store.Compact(); err != nil {
		s.cfg.Logger.Warn("The journal of the sources was not joined with their index", "error", err)
	}
}
