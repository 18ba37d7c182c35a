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
	"time"

	"github.com/weirnet/weir/pkg/health"
)

// Codes of the warnings that a Keeper sets itself.
const (
	codePutBack = "put-back"   // something was removed or changed, and was restored
	codeFailing = "node-setup" // a step failed
)

// Step is one setting on the node.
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

	skips int // number of checks that may still leave the step out
}

// Result of a step.
type Result struct {
	Changed  []string // what was wrong and is now corrected: one sentence each, without a full stop
	Warnings []health.Warning
}

// Keeper maintains the settings that pods need on the node.
type Keeper struct {
	log      *slog.Logger
	warnings *health.Registry
	wake     chan struct{}
	repairs  atomic.Uint64

	mu      sync.Mutex // one run at a time
	steps   []Step
	setUp   bool           // SetUp has finished, so later differences come from other programs
	putBack map[string]int // how often each change was restored
}

// New makes a Keeper with steps in their order. Without a log and warnings it can only
// Undo and List.
func New(log *slog.Logger, warnings *health.Registry, steps ...Step) *Keeper {
	return &Keeper{log: log, warnings: warnings, wake: make(chan struct{}, 1), steps: slices.Clone(steps), putBack: map[string]int{}}
}

// SetUp does all steps and stops at the first failure.
func (k *Keeper) SetUp(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.steps {
		r, err := s.Ensure(ctx)
		if err != nil {
			return err
		}
		k.tell(s, r)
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
	return nil
}

// Run repeats the steps until ctx ends.
func (k *Keeper) Run(ctx context.Context, every time.Duration) error {
	t := time.NewTicker(every)
	defer t.Stop()
	news := k.subscribe()
	defer news.close()
	for {
		k.check(ctx, news.unchanged()...)
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-k.wake:
		}
	}
}

// Wake makes Run do its next check now. It does not wait.
func (k *Keeper) Wake() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// check does the steps once. It leaves out a step of an unchanged topic, if the last check
// found nothing wrong there.
func (k *Keeper) check(ctx context.Context, unchanged ...Topic) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var failing []health.Warning
	for i := range k.steps {
		s := &k.steps[i]
		if s.skips > 0 && slices.Contains(unchanged, s.Topic) && (s.Due == nil || !s.Due()) {
			s.skips--
			continue
		}
		s.skips = 0
		r, err := s.Ensure(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // keep its former warnings
			failing = append(failing, health.Warning{Subject: s.Name, Breaks: health.BreaksPods, Text: fmt.Sprintf("%s: %v", s.Name, err), Next: "see the agent's log; the agent tries again by itself"})
			k.log.Warn("Cannot maintain a setting that pods need on the node; trying again", "step", s.Name, "error", err)
			continue
		}
		if len(r.Changed)+len(r.Warnings) == 0 {
			s.skips = maxSkips
		}
		k.tell(*s, r)
	}
	k.warnings.Replace(codeFailing, failing...)
}

// tell sets the warnings of a step, and logs what was restored.
func (k *Keeper) tell(s Step, r Result) {
	for _, code := range s.Codes {
		k.warnings.Replace(code, slices.DeleteFunc(slices.Clone(r.Warnings), func(w health.Warning) bool { return w.Code != code })...)
	}
	if !k.setUp {
		return
	}
	for _, what := range r.Changed {
		k.putBack[what]++
		k.repairs.Add(1)
		k.log.Warn("Another program changed the node; the change was reverted", "step", s.Name, "what", what, "times", k.putBack[what])
		text := what + "; the agent has corrected this"
		if n := k.putBack[what]; n > 1 {
			text += fmt.Sprintf(" (%d times)", n)
		}
		k.warnings.Set(health.Warning{Code: codePutBack, Subject: what, Text: text, Next: "find the program that does this; the warning ends when the agent restarts"})
	}
}

// Repairs counts the changes of other programs that were reverted so far.
func (k *Keeper) Repairs() uint64 { return k.repairs.Load() }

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
