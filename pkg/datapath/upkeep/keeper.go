package upkeep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fsnotify/fsnotify"

	"github.com/weirnet/weir/pkg/health"
)

// Codes of the warnings that a Keeper sets itself.
const (
	codePutBack = "put-back"   // something was removed or changed, and was restored
	codeFailing = "node-setup" // a step failed
)

// Step is one setting on the node, with Ensure, or a part of the data plane, with Repair.
type Step struct {
	Name string
	// Ensure sets it if it is missing. It may be called at any time.
	Ensure func(context.Context) (Result, error)
	Undo   func(context.Context) error             // nil: nothing to undo
	List   func(context.Context) ([]string, error) // the changes that Undo would undo; nil if Undo is nil
	Codes  []string                                // of the warnings that Ensure returns
	Topic  Topic                                   // has all that Ensure reads; 0: every check does the step
	// Due reports whether the wanted state has changed, so that a check must do the step
	// although its Topic is unchanged. It may be nil.
	Due func() bool
	// Update may then run instead of Ensure. It can trust what Ensure has read. It may be nil.
	Update func(context.Context) (Result, error)
	// Dirs returns the directories in which a change is an alarm. It may be nil.
	Dirs func() []string

	// Repair reverts the changes of other programs to objects that a module has made. It adds to
	// the result, which counts also after an error.
	Repair func(context.Context, Scope, *Result) error
	On     Damage // the alarms that make Repair run at once

	skips int // number of checks that may still leave the step out
}

// Result of a step.
type Result struct {
	Changed  []Change
	Warnings []health.Warning
	Later    []int // links that were busy; the step runs again for them soon, as after an alarm
	Entries  int   // the number of map entries that the step reads
}

// Keeper maintains the settings that pods need on the node.
type Keeper struct {
	log      *slog.Logger
	warnings *health.Registry
	wake     chan struct{}
	alarmed  chan struct{}
	files    atomic.Pointer[fsnotify.Watcher]

	mu    sync.Mutex // one run at a time
	steps []Step
	setUp bool // SetUp has finished, so later differences come from other programs

	notes   sync.Mutex // taken after mu
	next    round
	repairs map[Object]uint64
}

// New makes a Keeper with steps in their order. Without a log and warnings it can only
// Undo and List.
func New(log *slog.Logger, warnings *health.Registry, steps ...Step) *Keeper {
	return &Keeper{log: log, warnings: warnings, wake: make(chan struct{}, 1), steps: slices.Clone(steps), alarmed: make(chan struct{}, 1), repairs: map[Object]uint64{}}
}

// SetUp does all steps with Ensure and stops at the first failure.
func (k *Keeper) SetUp(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.steps {
		if s.Ensure == nil {
			continue
		}
		r, err := s.Ensure(ctx)
		if err != nil {
			return err
		}
		k.warn(&s, r)
	}
	k.setUp = true
	return nil
}

// Add does a further step, and repeats it from then on.
func (k *Keeper) Add(ctx context.Context, s Step) error {
	if _, err := s.Ensure(ctx); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.steps = append(k.steps, s)
	k.watch(&s)
	return nil
}

// AddRepairs adds steps with Repair. They first run after one interval, or after an alarm.
func (k *Keeper) AddRepairs(steps ...Step) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.steps = append(k.steps, steps...)
}

// List returns the changes that Undo would undo. It changes nothing.
func (k *Keeper) List(ctx context.Context) ([]string, error) {
	var out []string
	var errs []error
	for _, s := range k.steps {
		if s.List == nil {
			continue
		}
		list, err := s.List(ctx)
		out, errs = append(out, list...), append(errs, err)
	}
	return out, errors.Join(errs...)
}

// Undo undoes all steps, the last one first. It continues after a failure.
func (k *Keeper) Undo(ctx context.Context) error {
	var errs []error
	for _, s := range slices.Backward(k.steps) {
		if s.Undo == nil {
			continue
		}
		if err := s.Undo(ctx); err != nil {
			errs = append(errs, fmt.Errorf("undo %s: %w", strings.ToLower(s.Name), err))
		}
	}
	return errors.Join(errs...)
}
