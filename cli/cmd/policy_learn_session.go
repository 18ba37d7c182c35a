package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// learnPause is the least time between two rounds. In a large cluster, it is twice the time of a round.
	learnPause = 3 * time.Second
	// lastRoundTimeout bounds the work after Ctrl-C.
	lastRoundTimeout = time.Minute
)

// learnSession watches a learner in rounds. It acts only if two rounds in a row agree. So the calls of one start are
// written together, and applied rules have reached the agents before the opening goes.
type learnSession struct {
	*recording.Learning
	app        *app
	openFolder func() (*amend.Folder, error) // anew for each write, because the user may edit the files meanwhile

	said    map[string]bool
	lacking denials.Plan // of the last round
	written []string     // the calls whose rules the user has got
}

func (s *learnSession) say(lines ...string) { _ = s.app.stdout().print(lines...) }

func (s *learnSession) once(to stream, prefix string, lines []string) {
	for _, line := range lines {
		if !s.said[line] {
			s.said[line] = true
			_ = to.print(prefix + line)
		}
	}
}

func (s *learnSession) warn(lines ...string) { s.once(s.app.stderr(), "warning: ", lines) }

func (s *learnSession) run(ctx context.Context, deadline time.Time) error {
	// A context with a deadline would give the agents less and less time to answer.
	watching, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer time.AfterFunc(time.Until(deadline), func() { stop(context.DeadlineExceeded) }).Stop()

	if err := s.Open(watching, deadline); err != nil {
		return errors.Join(err, s.Close(ctx))
	}
	s.say("learning has begun; restart the workload so that its first calls are seen too, and use it")

	reason := s.watch(watching)
	unclosed := s.Close(ctx)
	if unclosed == nil {
		s.say("learning has ended, because " + reason)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRoundTimeout)
	defer cancel()
	return cmp.Or(unclosed, s.finish(ctx))
}

// watch returns why learning ends. A round that fails is repeated, since an agent may just be restarting.
func (s *learnSession) watch(ctx context.Context) (reason string) {
	for pause := learnPause; wait.Sleep(ctx, pause); {
		begin := time.Now()
		if isOpen, err := s.IsOpen(ctx); err == nil && !isOpen {
			return "the policy " + learning.Name + " was deleted"
		}

		isDone, err := s.round(ctx)
		if isDone {
			return "the rules are in force"
		}
		if err != nil && ctx.Err() == nil {
			s.warn(err.Error())
		}
		pause = max(learnPause, 2*time.Since(begin))
	}

	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return "its time is over"
	}
	return "you have stopped it"
}

func (s *learnSession) round(ctx context.Context) (isDone bool, err error) {
	before := callsOf(s.lacking)
	if err := s.read(ctx); err != nil || !slices.Equal(before, callsOf(s.lacking)) {
		return false, err
	}

	if len(s.lacking.Additions) == 0 {
		return s.written != nil, nil
	}
	if !s.hasNews() {
		return false, nil
	}

	if err := s.write(); err != nil {
		return false, err
	}
	s.reportSilentCallers()
	s.say("once the workload has done all that it should, review and apply the files; that ends the learning")
	return false, nil
}

func (s *learnSession) read(ctx context.Context) error {
	plan, err := s.Lacking(ctx)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return err
	}

	s.lacking = plan
	s.once(s.app.stdout(), "", callsOf(plan))
	s.once(s.app.stdout(), "note: ", plan.Notes)
	s.warn(plan.Warnings...)
	return nil
}

func (s *learnSession) hasNews() bool {
	return slices.ContainsFunc(callsOf(s.lacking), func(call string) bool { return !slices.Contains(s.written, call) })
}

func (s *learnSession) write() error {
	folder, err := s.openFolder()
	if err != nil {
		return err
	}

	changes, err := s.Write(folder, s.written)
	if _, isRefusal := errors.AsType[*amend.Refusal](err); err == nil || isRefusal { // the user has the rules in both cases
		s.written = append(s.written, callsOf(s.lacking)...)
	}
	for _, c := range changes {
		s.say(describeChange(c))
	}
	s.once(s.app.stdout(), "note: ", folder.Notes)
	return s.app.withRefusedChanges(err)
}

// finish writes the calls of the last seconds, and returns errNo unless the cluster allows all.
func (s *learnSession) finish(ctx context.Context) error {
	if err := s.read(ctx); err != nil {
		return err
	}
	if s.hasNews() {
		if err := s.write(); err != nil {
			return err
		}
	}
	s.reportSilentCallers()

	switch {
	case len(s.lacking.Additions) > 0:
		s.say("the cluster still lacks some of the rules; review and apply the files")
	case s.lacking.StillDenied > 0:
		s.say("no rule was written for " + spell.Count(s.lacking.StillDenied, "call") + " that the cluster denies; the warnings say why")
	case s.lacking.AlreadyAllowed == 0:
		s.say("no call was learned; let the workload run while it learns")
	default:
		s.say("the cluster allows the calls that were learned; weir flows denied --live lists those that come later")
		return nil
	}
	return errNo
}

func (s *learnSession) reportSilentCallers() {
	if len(s.lacking.Silent) > 0 {
		s.say("no call, and so no rule, for " + strings.Join(s.lacking.Silent, ", "))
	}
}

// callsOf returns a sorted line for each call that a plan allows, and for each direction that it isolates.
func callsOf(plan denials.Plan) (lines []string) {
	for _, c := range plan.Allowed {
		lines = append(lines, c.String())
	}
	for _, a := range plan.Additions {
		if a.Isolates {
			lines = append(lines, fmt.Sprintf("%s gets a policy that isolates its %s", plan.Workload, a.Direction))
		}
	}

	slices.Sort(lines)
	return slices.Compact(lines)
}
