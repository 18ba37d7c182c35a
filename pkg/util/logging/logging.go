package logging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
)

const (
	rest     = "agent"   // the module of lines without one
	maxLine  = 8 << 10   // bytes of one line in memory
	maxLines = 256 << 10 // bytes of all lines in memory
)

// Log holds the levels and the newest lines. It is safe for concurrent use.
type Log struct {
	levels map[string]*slog.LevelVar // by module; the keys never change

	mu    sync.Mutex
	lines []string
	size  int // of lines, in bytes
}

// New returns a Log in which these modules and the module "agent" have the level info.
func New(modules ...string) *Log {
	l := &Log{levels: map[string]*slog.LevelVar{rest: {}}}
	for _, m := range modules {
		l.levels[m] = &slog.LevelVar{}
	}
	return l
}

// SetLevels applies a list such as "warn,policy=debug". A level without a module is for all
// modules that the list does not name. After an error nothing has changed.
func (l *Log) SetLevels(list string) error {
	known := map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}
	wanted := map[string]slog.Level{}
	for item := range strings.SplitSeq(list, ",") {
		module, name, named := strings.Cut(strings.TrimSpace(item), "=")
		if !named {
			module, name = "", module
		} else if l.levels[module] == nil {
			return fmt.Errorf("the module %q is not known; give one of %s", module, strings.Join(slices.Sorted(maps.Keys(l.levels)), ", "))
		}
		level, ok := known[name]
		if !ok {
			return fmt.Errorf("the level %q is not known; give debug, info, warn or error", name)
		}
		wanted[module] = level
	}
	for module, v := range l.levels {
		if level, ok := wanted[module]; ok {
			v.Set(level)
		} else if level, ok := wanted[""]; ok {
			v.Set(level)
		}
	}
	return nil
}

// Levels returns the level of each module.
func (l *Log) Levels() map[string]string {
	out := map[string]string{}
	for module, v := range l.levels {
		out[module] = strings.ToLower(v.Level().String())
	}
	return out
}

// Lines returns the newest 256 KiB of the log, the oldest line first, without line ends.
func (l *Log) Lines() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// Write keeps one line in memory.
func (l *Log) Write(p []byte) (int, error) {
	line := strings.TrimSuffix(string(p[:min(len(p), maxLine)]), "\n")
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line)
	for l.size += len(line); l.size > maxLines; l.lines = l.lines[1:] {
		l.size -= len(l.lines[0])
		l.lines[0] = ""
	}
	return len(p), nil
}

// Logger returns a logger that writes to the Log and to w, as JSON or as text.
func (l *Log) Logger(w io.Writer, json bool) *slog.Logger {
	w = io.MultiWriter(l, w)
	h := handler{slog.NewTextHandler(w, nil), l, l.levels[rest]}
	if json {
		h.Handler = slog.NewJSONHandler(w, nil)
	}
	return slog.New(h)
}

type handler struct {
	slog.Handler
	log   *Log
	level *slog.LevelVar
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level.Level() }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if a.Key == "module" && h.log.levels[a.Value.String()] != nil {
			h.level = h.log.levels[a.Value.String()]
		}
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h handler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
