package startup

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// patience bounds one step.
const patience = 2 * time.Minute

// Step is a part of a start.
type Step struct {
	Name  string   // the activity, for people: "reading policies and pods"
	Needs []string // names of the steps that must finish before
	Run   func(ctx context.Context) error

	bind any // gives Run its values; see Do
}

// Start runs the steps of a start one after the other, and the loops that continue after
// them.
type Start struct {
	log    *slog.Logger
	begun  time.Time
	failed chan error
	steps  []Step

	ctx  context.Context // until the program stops
	stop context.CancelFunc
	runs sync.WaitGroup

	mu    sync.Mutex
	doing string
}

// New returns a Start that has begun now.
func New(log *slog.Logger) *Start {
	ctx, stop := context.WithCancel(context.Background())
	return &Start{log: log, begun: time.Now(), failed: make(chan error, 1), ctx: ctx, stop: stop, doing: "opening its state"}
}

// begin runs the steps in the background.
func (s *Start) begin() {
	s.Go("", func(context.Context) error { return s.run(s.steps) })
}

// run runs steps, each after those that it needs, otherwise in the given order. It ends
// at the first failure, whose error names the step.
func (s *Start) run(steps []Step) error {
	ordered, err := Order(steps)
	if err != nil {
		return err
	}
	for _, step := range ordered {
		s.at(step.Name)
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		err := step.Run(ctx)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.Name, err)
		}
		if s.ctx.Err() != nil {
			return nil
		}
	}
	s.at("")
	s.log.Info("Ready", "took", time.Since(s.begun).Round(time.Millisecond))
	return nil
}

// Go runs fn in the background until the program stops. If fn returns an error, the
// program ends.
func (s *Start) Go(name string, fn func(context.Context) error) {
	s.runs.Go(func() {
		err := fn(s.ctx)
		if err == nil || s.ctx.Err() != nil {
			return
		}
		if name != "" {
			err = fmt.Errorf("%s: %w", name, err)
		}
		select {
		case s.failed <- err:
		default:
		}
	})
}

// Every calls fn again and again until ctx ends; a failure is logged and tried again.
func (s *Start) Every(ctx context.Context, d time.Duration, fn func(context.Context) error) {
	t := time.NewTicker(d)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			if err := fn(ctx); err != nil && ctx.Err() == nil {
				s.log.Warn("A periodic task failed; it is tried again", "error", err)
			}
		}
	}
}

// end stops all running functions and waits for them.
func (s *Start) end() {
	s.stop()
	s.runs.Wait()
}

// Failed returns a channel with the first error of a step or a loop.
func (s *Start) Failed() <-chan error { return s.failed }

// Begun returns the time at which the start began.
func (s *Start) Begun() time.Time { return s.begun }

func (s *Start) at(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.doing = what
}

// Doing returns the name of the running step; empty: the start has finished.
func (s *Start) Doing() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.doing
}

// Order moves each step after the steps that it needs, and otherwise keeps the order. It
// fails if a needed step does not exist, if two steps have the same name, or if steps
// need each other.
func Order(steps []Step) ([]Step, error) {
	done, names := map[string]bool{}, map[string]bool{}
	for _, s := range steps {
		if names[s.Name] {
			return nil, fmt.Errorf("two steps of the start have the name %q", s.Name)
		}
		names[s.Name] = true
	}
	var out []Step
	for left := slices.Clone(steps); len(left) > 0; {
		next := slices.IndexFunc(left, func(s Step) bool {
			return !slices.ContainsFunc(s.Needs, func(n string) bool { return !done[n] })
		})
		if next < 0 {
			return nil, stuck(left, names)
		}
		out, done[left[next].Name] = append(out, left[next]), true
		left = slices.Delete(left, next, next+1)
	}
	return out, nil
}

func stuck(left []Step, names map[string]bool) error {
	var each []string
	for _, s := range left {
		for _, n := range s.Needs {
			if !names[n] {
				return fmt.Errorf("step %q of the start needs the step %q, which does not exist", s.Name, n)
			}
		}
		each = append(each, s.Name)
	}
	return fmt.Errorf("these steps of the start need each other: %s", strings.Join(each, ", "))
}
