package cmd

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

const minLearning = 10 * time.Second

// learnFlags are those of weir policy learn.
type learnFlags struct {
	historyQuery
	callers    []string
	into       string
	duration   time.Duration
	cutCallers bool
	dryRun     bool
}

func (a *app) policyLearn() *cobra.Command {
	var f learnFlags
	c := &cobra.Command{
		Use:   "learn WORKLOAD",
		Short: "open one workload for some minutes, and turn its calls into rules",
		Args:  exactArgs(1),
		Long: "WORKLOAD is [NAMESPACE/][KIND/]NAME. It may call every pod, node and outside address, except link-local ones other\n" +
			"than its name server. Deny rules and the Admin tier still apply. New callers get in only if --from names them.\n" +
			"The command writes the rules for both ends of each call into --into while it runs. Learning ends when you have applied\n" +
			"them, at Ctrl-C, or after --duration. The agents keep that deadline even if the command is killed.\n" +
			"Exit codes: 0 the cluster allows all wanted calls that were seen; 1 it denies one, or no call was seen; 2 an error.\n" +
			"See https://weirnet.github.io/weir/enforcement/#let-a-workload-learn",
		Example: "  weir policy learn --live shop/deploy/wishlist --from shop/deploy/web --into policies   # (needs a cluster)",
		RunE:    func(c *cobra.Command, args []string) error { return a.runLearn(c, args[0], &f) },
	}

	flags := c.Flags()
	flags.StringSliceVar(&f.callers, "from", nil, "let this `CLIENT` call it: a workload, an address, world, remote-node or kube-apiserver")
	flags.StringVar(&f.into, "into", "", "add the rules to the policies in this `DIR` or file")
	flags.DurationVar(&f.duration, "duration", 10*time.Minute, "end after this time at the latest; at most 1h")
	flags.BoolVar(&f.cutCallers, "cut-callers", false, "go on although callers that --from does not name lose their access")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only say what would be opened")
	flags.StringVarP(&f.Namespace, "namespace", "n", "", "the `NAMESPACE` of the workloads that name none")
	f.live.agentFlags(c)
	return c
}

func (f *learnFlags) check(format string) error {
	switch {
	case format == "json":
		return usageError{"this command reports while it runs, and has no JSON; leave out --output"}
	case f.into == "":
		return usageError{"give the directory or the file that holds the policies, as in --into policies"}
	case f.duration < minLearning || f.duration > learning.MaxDuration:
		return usageError{fmt.Sprintf("--duration %s is out of range; give %s to 1h", f.duration, minLearning)}
	}

	if _, err := os.Stat(f.into); err != nil {
		return fmt.Errorf("--into: %w; give the directory or the file that holds the policies", err)
	}
	return nil
}

func (a *app) runLearn(c *cobra.Command, workload string, f *learnFlags) error {
	if err := f.check(a.format); err != nil {
		return err
	}
	s, err := a.prepareLearning(c, workload, f)
	if err != nil {
		return err
	}

	deadline := time.Now().Add(f.duration).Truncate(time.Second)
	s.warn(s.Warnings...)
	if len(s.Cut) > 0 && !f.cutCallers && !f.dryRun {
		return fmt.Errorf("no policy isolates %s yet, and learning would cut its callers %s; name those that you want in --from, or give --cut-callers",
			s.Workload, printable(spell.FirstFew(s.Cut, 20)))
	}
	if err := a.stdout().print(describeOpening(s.Opening, deadline)...); err != nil {
		return err
	}

	if f.dryRun {
		s.say("this is a dry run, so nothing was opened")
		return nil
	}

	ctx, stop := endAtHangup(c.Context())
	defer stop()
	return s.run(ctx, deadline)
}

// endAtHangup returns a context that ends when the terminal closes, unless the command runs under nohup.
func endAtHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

func (a *app) prepareLearning(c *cobra.Command, workload string, f *learnFlags) (*learnSession, error) {
	agents, err := f.agents(a)
	if err != nil {
		return nil, err
	}
	if agents.Cluster == nil {
		return nil, usageError{"learning needs a cluster; give --live"}
	}

	s := &learnSession{app: a, said: map[string]bool{}}
	s.openFolder = func() (*amend.Folder, error) { return a.openFolder(c, f.into, &f.historyQuery, true) }

	files := recording.PolicyFiles{Paths: []string{f.into}}
	files.Warn = func(problems ...source.Problem) {
		for _, p := range problems {
			s.warn(p.String())
		}
	}
	request := denials.Request{Options: suggest.Options{Namespace: f.Namespace}, For: workload, From: f.callers}
	if s.Learning, err = agents.PrepareLearning(c.Context(), request, files); err != nil {
		return nil, err
	}

	// Files that cannot be read must show before anything is open.
	folder, err := s.openFolder()
	if err == nil {
		_, err = s.PoliciesWith(folder)
	}
	if err != nil {
		return nil, fmt.Errorf("--into: %w", err)
	}
	return s, nil
}

func describeOpening(o denials.Opening, deadline time.Time) []string {
	callers := "no new caller gets in; --from names some"
	if len(o.Callers) > 0 {
		callers = "these may call it: " + strings.Join(o.Callers, ", ")
	}

	lines := []string{
		fmt.Sprintf("until %s, %s (%s) may call every pod, node and outside address, except link-local ones",
			deadline.Format(time.TimeOnly), o.Workload, o.Selector),
		"deny rules and the Admin tier still apply; Baseline, HTTP, DNS and TLS rules give way",
		callers,
	}
	if len(o.DNS) > 0 {
		lines = append(lines, "it may ask the name servers of the record, on port 53: "+strings.Join(o.DNS, ", "))
	}
	if o.Engine != "" {
		lines = append(lines, o.Engine+" still blocks what the NetworkPolicies deny; such a call gets its rule, but passes only once you apply that")
	}
	if len(o.Cut) > 0 {
		lines = append(lines, "these lose their access to it: "+strings.Join(o.Cut, ", "))
	}
	return lines
}
