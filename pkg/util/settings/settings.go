package settings

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// FileName is the file of the changes, in the data directory.
const FileName = "changed-settings.json"

// ErrRefused marks a change with a wrong name or value.
var ErrRefused = errors.New("the change is refused")

// change is a value that was set at run time.
type change struct {
	Value      string `json:"value"`
	Configured string `json:"configured"` // at that time
}

type file struct {
	Version int               `json:"version"`
	Changes map[string]change `json:"changes"`
}

// follower checks a value, and returns the function that puts it in force.
type follower func(text string) (apply func() error, err error)

// Settings are the agent's settings, as text by name. They are safe for concurrent use.
type Settings struct {
	path       string
	configured map[string]string
	log        *slog.Logger

	mu        sync.Mutex
	changes   map[string]change
	followers map[string]follower
}

// Open reads the changes of earlier agents. configured has the values with which this agent
// was started.
func Open(dataDir string, configured map[string]string, log *slog.Logger) *Settings {
	s := &Settings{path: filepath.Join(dataDir, FileName), configured: configured, log: log, changes: map[string]change{}, followers: map[string]follower{}}
	damage := atomicfile.Load(s.path, func(text []byte) error {
		var f file
		if err := json.Unmarshal(text, &f); err != nil {
			return err
		}
		if f.Version < 1 && !atomicfile.Unversioned(text, "changes") {
			return errors.New("the file has no version")
		}
		maps.Copy(s.changes, f.Changes)
		return nil
	})
	if damage != nil {
		log.Warn("The settings that were changed at run time are lost, so the configured ones apply", "error", damage)
	}
	stored := len(s.changes)
	maps.DeleteFunc(s.changes, func(name string, c change) bool {
		now, known := configured[name] // a later version may know more settings
		return known && now != c.Configured
	})
	if len(s.changes) < stored { // or the former configuration would revive the change
		if err := s.store(s.changes); err != nil {
			log.Warn("Cannot forget the changes that the configuration has replaced", "error", err)
		}
	}
	return s
}

// Follow calls apply with the value of a setting: now, and after each change.
func Follow[T any](s *Settings, name string, parse func(string) (T, error), apply func(T) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.followers[name] = func(text string) (func() error, error) {
		value, err := parse(text)
		return func() error { return apply(value) }, err
	}
	if c, changed := s.changes[name]; changed {
		value, err := parse(c.Value)
		if err == nil {
			s.log.Info("A setting keeps the value that it got at run time", "setting", name, "value", c.Value, "configured", c.Configured)
			return apply(value)
		}
		s.log.Warn("The stored value of a setting is wrong, so the configured one applies", "setting", name, "error", err)
		delete(s.changes, name)
	}
	value, err := parse(s.configured[name])
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return apply(value)
}

// All returns the values in force.
func (s *Settings) All() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := maps.Clone(s.configured)
	for name := range s.followers {
		if c, changed := s.changes[name]; changed {
			all[name] = c.Value
		}
	}
	return all
}

// Change stores new values and puts them in force.
func (s *Settings) Change(values map[string]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := maps.Clone(s.changes)
	var steps []func() error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		follow := s.followers[name]
		if follow == nil {
			return fmt.Errorf("%w: %q is not one of the settings that can change while the agent runs (%s)", ErrRefused, name, strings.Join(slices.Sorted(maps.Keys(s.followers)), ", "))
		}
		apply, err := follow(values[name])
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrRefused, name, err)
		}
		steps = append(steps, apply)
		next[name] = change{values[name], s.configured[name]}
		if values[name] == s.configured[name] {
			delete(next, name)
		}
	}
	if err := s.store(next); err != nil {
		return fmt.Errorf("storing the settings: %w; check the data directory", err)
	}
	s.changes = next
	var err error
	for _, apply := range steps {
		err = errors.Join(err, apply())
	}
	return err
}

func (s *Settings) store(changes map[string]change) error {
	text, err := json.MarshalIndent(file{1, changes}, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(s.path, append(text, '\n'), 0o600)
}
