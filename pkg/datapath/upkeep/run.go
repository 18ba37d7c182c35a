package upkeep

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// A step that reads a large map waits one more interval for each entriesPerCheck entries.
	entriesPerCheck = 5000
	maxSizeSkips    = 5

	// The pause after a round of alarms bounds the cost of a fight with another program.
	minPause = 10 * time.Millisecond
	maxPause = 250 * time.Millisecond
)

// Run repeats the steps until ctx ends: those with Ensure at the interval node, those with
// Repair at the interval datapath, and both after an alarm.
func (k *Keeper) Run(ctx context.Context, node, datapath time.Duration) error {
	news := k.subscribe()
	defer news.close()
	defer k.listen()()
	k.pass(ctx, round{}, nil, func(s *Step) bool { k.watch(s); return nodeStepDue(s) })
	for nodeTick, datapathTick := wait.Beat(node), time.Tick(datapath); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
			k.check(ctx, news.unchanged()...)
		case <-nodeTick:
			nodeTick = wait.Beat(node)
			k.check(ctx, news.unchanged()...)
		case <-datapathTick:
			k.pass(ctx, round{scope: Scope{All: true}}, news.unchanged(), repairDue)
		case <-k.alarmed:
			began := time.Now()
			k.answer(ctx, k.takeRound(), news.unchanged())
			time.Sleep(min(max(4*time.Since(began), minPause), maxPause))
		}
	}
}

// Wake makes Run check the node now. It does not wait.
func (k *Keeper) Wake() { wait.Signal(k.wake) }

// Check is Wake for a caller that must wait for the result. A step that fails gets a warning.
func (k *Keeper) Check(ctx context.Context) { k.check(ctx) }

// check does the steps with Ensure.
func (k *Keeper) check(ctx context.Context, unchanged ...Topic) {
	k.pass(ctx, round{}, unchanged, nodeStepDue)
}

func repairDue(s *Step) bool   { return s.Repair != nil && !s.skip() }
func nodeStepDue(s *Step) bool { return s.Ensure != nil && !s.skip() }

// answer does the steps that a round of alarms concerns. The data plane comes first, because
// a link may be without its programs.
func (k *Keeper) answer(ctx context.Context, r round, unchanged []Topic) {
	unchanged = slices.DeleteFunc(unchanged, func(t Topic) bool { // an alarm can be faster than the news
		return t == TopicNetwork && r.damage&DamageNode != 0 || t == TopicFilter && r.damage&DamageRules != 0
	})
	k.pass(ctx, r, unchanged, func(s *Step) bool { return s.On&r.damage != 0 })
	if r.damage&(DamageNode|DamageRules|DamageFiles) != 0 {
		k.pass(ctx, r, unchanged, nodeStepDue)
	}
}

// skip reports whether a regular check may leave the step out, and counts that.
func (s *Step) skip() bool {
	if s.skips == 0 || s.Due != nil && s.Due() {
		return false
	}
	s.skips--
	return true
}

// pass does the chosen steps.
func (k *Keeper) pass(ctx context.Context, r round, unchanged []Topic, chosen func(*Step) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range k.steps {
		s := &k.steps[i]
		if s.Topic != 0 && !slices.Contains(unchanged, s.Topic) {
			s.skips = 0
		}
		if ctx.Err() == nil && chosen(s) {
			k.do(ctx, s, r)
		}
	}
}

func (k *Keeper) do(ctx context.Context, s *Step, in round) {
	var r Result
	var err error
	nextSkips := maxSkips
	switch {
	case s.Update != nil && s.skips > 0:
		nextSkips = s.skips - 1 // steady changes must not put Ensure off for ever
		r, err = s.Update(ctx)
	case s.Ensure != nil:
		r, err = s.Ensure(ctx)
	default:
		err = s.Repair(ctx, in.scope, &r)
	}
	if ctx.Err() != nil {
		return
	}
	k.watch(s) // before anybody hears of the repair
	if k.setUp || s.Repair != nil {
		for _, c := range r.Changed {
			k.Report(c, in.suspects...)
		}
	}
	for _, index := range r.Later {
		a := Alarm{Damage: s.On, Link: index}
		time.AfterFunc(settle, func() { k.alarm(a) })
	}
	s.skips = 0
	if err != nil { // keep its former warnings
		k.warnings.Set(health.Warning{Code: codeFailing, Subject: s.Name, Breaks: health.BreaksPods,
			Text: fmt.Sprintf("%s: %v", s.Name, err), Next: "see the agent's log; the agent tries again by itself"})
		k.log.Warn("Cannot maintain a setting that pods need on the node; trying again", "step", s.Name, "error", err)
		return
	}
	k.warnings.Clear(codeFailing, s.Name)
	k.warn(s, r)
	switch {
	case len(r.Changed)+len(r.Warnings) > 0, s.Repair != nil && !in.scope.All:
	case s.Topic != 0:
		s.skips = nextSkips
	default:
		s.skips = min(r.Entries/entriesPerCheck, maxSizeSkips)
	}
}

// warn sets the warnings of a step.
func (k *Keeper) warn(s *Step, r Result) {
	for _, code := range s.Codes {
		k.warnings.Replace(code, slices.DeleteFunc(slices.Clone(r.Warnings), func(w health.Warning) bool { return w.Code != code })...)
	}
}
