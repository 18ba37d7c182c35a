package cmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/util/spell"
)

// deniedFlags are the flags of weir policy suggest --denied and --configured.
type deniedFlags struct {
	chosen     bool
	configured bool
	to         []string
	workload   string
	callers    []string
	into       string
	files      []string
	dismiss    bool
}

func (f *deniedFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.BoolVar(&f.chosen, "denied", false, "suggest only the rules that allow the denied calls of one workload, by default those of the last hour")
	fl.BoolVar(&f.configured, "configured", false, "with --live: suggest only the rules for the Services of its own namespace that the configuration of one workload names")
	fl.StringSliceVar(&f.to, "to", nil, "with --denied: allow only its calls to this `DESTINATION`, or DESTINATION:PORT; with --configured: also allow those to this Service or host")
	fl.StringVar(&f.workload, "for", "", "with --denied or --configured: the `WORKLOAD` that makes the calls, as [NAMESPACE/][KIND/]NAME")
	fl.StringSliceVar(&f.callers, "from", nil, "with --denied: also allow the calls of this `CLIENT` to it: a workload, an address, world, remote-node or kube-apiserver")
	fl.StringVar(&f.into, "into", "", "with --denied or --configured: add the rules to the policies in this `DIR` or file, instead of printing new policies")
	fl.StringArrayVarP(&f.files, "filename", "f", nil, "with --configured: also read the objects of a release that is not applied yet from this `FILE` or directory")
	fl.BoolVar(&f.dismiss, "dismiss", false, "with --denied or --configured: write deny rules for the calls of --to or --from, so that no list and no check names them again")
}

// given reports whether the command has any of these flags.
func (f *deniedFlags) given() bool {
	return f.chosen || f.configured || f.to != nil || f.workload != "" || f.callers != nil || f.into != "" || f.files != nil || f.dismiss
}

// mode returns the flag that chooses the calls.
func (f *deniedFlags) mode() string {
	if f.configured {
		return "--configured"
	}
	return "--denied"
}

func (f *deniedFlags) check(c *cobra.Command, isLive bool) error {
	switch {
	case f.configured && (f.chosen || f.callers != nil):
		return usageError{"--configured takes its calls from the cluster's objects; leave out --denied and --from"}
	case f.configured && (!isLive || f.workload == ""):
		return usageError{"--configured needs a cluster and a workload, as in --live --for shop/deploy/reviews"}
	case !f.chosen && !f.configured:
		return usageError{"--for, --from, --to, --into, --dismiss and -f need --denied or --configured"}
	case f.files != nil && !f.configured:
		return usageError{"a release that is not applied has no denied calls; give --configured with -f"}
	case f.dismiss && f.to == nil && f.callers == nil:
		return usageError{"a deny rule wins over every allow, so --dismiss needs the calls that you do not want; give --to or --from"}
	case f.workload == "":
		return usageError{"a denial may be an attack, so --denied needs the workload whose calls you want, as in --for shop/deploy/reviews"}
	case f.into == "" && c.Flags().Changed("into"):
		return usageError{"--into is empty; give the directory that holds the policies"}
	}

	for _, name := range []string{"kind", "max-addresses", "dns", "output-dir", "per-namespace", "shared", "default-deny", "replace", "require-settled", "group-namespaces",
		"trust", "open-to-all", "revoke"} {
		if c.Flags().Changed(name) {
			return usageError{fmt.Sprintf("--%s is for whole policies, but %s only adds rules; leave it out", name, f.mode())}
		}
	}
	return nil
}

// runDenied reads the recording that args names, or else asks the agents if fromAgents is set.
func (a *app) runDenied(c *cobra.Command, args []string, fromAgents bool, q *historyQuery, f *deniedFlags, o suggest.Options) (err error) {
	if err := f.check(c, q.live.chosen()); err != nil {
		return err
	}
	if len(args) > 0 && (q.live.chosen() || c.Flags().Changed("history")) {
		return usageError{"--history and --live read from the agent; leave out FILE"}
	}

	var folder *amend.Folder
	files := policyFiles(c)
	if f.into != "" {
		if _, err := os.Stat(f.into); err != nil {
			return fmt.Errorf("--into: %w; give the directory or the file that holds the policies, or leave --into out to print new ones", err)
		}
		if folder, err = a.openFolder(c, f.into, q, fromAgents && len(args) == 0); err != nil {
			return fmt.Errorf("--into: %w", err)
		}
		if !folder.IsEmpty() {
			files.Paths = []string{f.into}
		}
	}
	files.Paths = append(files.Paths, f.files...)

	o.Namespace = q.Namespace
	request := denials.Request{Options: o, For: f.workload, From: f.callers, To: f.to, Since: q.Since, Dismiss: f.dismiss, ShortNames: a.format != "json"}
	if fromAgents && len(args) == 0 {
		err = a.askForDenials(c.Context(), q, f, &request, files)
	} else {
		err = a.recordedFile(append(args, "-")[0], c.InOrStdin()).FillRequest(&request, files)
	}
	if err != nil {
		return err
	}

	plan, err := f.plan(&request)
	if err != nil {
		return err
	}
	coverage := request.Record.Summary("")
	if err := q.checkCoverage(coverage); err != nil {
		return err
	}

	result := deniedResult{plan: plan, configured: f.configured, dismisses: f.dismiss, hasFiles: folder != nil}
	if folder == nil {
		result.policies, err = plan.Policies()
	} else if err = folder.Repair(plan, request.Policies); err == nil {
		result.changes, err = folder.Save(traffic.Pods(request.Record.Rows()))
		result.plan.Notes = append(result.plan.Notes, folder.Notes...)
	}
	if err != nil {
		return a.withRefusedChanges(err)
	}
	for _, p := range result.policies {
		result.plan.Notes = append(result.plan.Notes, p.Notes...)
	}

	if len(request.Record.Nodes) > 0 && !f.configured {
		result.coverage = coverage.Caveats()
	}
	return a.printDenied(result, folder != nil)
}

func (f *deniedFlags) plan(request *denials.Request) (denials.Plan, error) {
	// --denied also dismisses a call that fails the check, although nobody has made it yet.
	if f.configured || (f.dismiss && f.callers == nil && request.NamesConfiguredCalls()) {
		return request.PlanConfigured(f.to)
	}
	return recording.PlanDenied(request)
}

func (a *app) askForDenials(ctx context.Context, q *historyQuery, f *deniedFlags, request *denials.Request, files recording.PolicyFiles) error {
	agents, err := q.agents(a)
	if err != nil {
		return err
	}
	if agents.Cluster != nil && (f.configured || f.dismiss) {
		agents.Cluster = agents.Cluster.WithConfiguration()
	}
	return agents.FillRequest(ctx, request, files)
}

// deniedResult is a plan with either its new policies or the files that it has changed.
type deniedResult struct {
	plan       denials.Plan
	policies   []denials.Policy
	changes    []amend.Change
	coverage   []string
	configured bool // the calls were not denied yet
	dismisses  bool
	hasFiles   bool
}

func (a *app) printDenied(r deniedResult, intoFiles bool) error {
	if a.format == "json" {
		r.printCaveats(a.stderr())
		return a.printJSON(r.asJSON())
	}
	if intoFiles {
		return r.describe(a.stdout(), a.stderr())
	}

	var documents []string
	for _, p := range r.policies {
		documents = append(documents, p.Text)
	}
	_, err := io.WriteString(a.out, strings.Join(documents, "---\n"))
	return cmp.Or(err, r.describe(a.stderr(), a.stderr()))
}

func (r deniedResult) printCaveats(to stream) {
	to.printCauses("warning: ", r.plan.Causes(r.plan.Warnings))
	_ = to.print(r.coverage...)
}

func (r deniedResult) asJSON() map[string]any {
	policies := []any{}
	for _, p := range r.policies {
		policies = append(policies, p.Object.Value)
	}

	answer := map[string]any{
		"allowed":  append([]denials.Allowed{}, r.plan.Allowed...),
		"policies": policies,
		"files":    append([]amend.Change{}, r.changes...),
		"commands": append([]string{}, r.commands()...),
		"notes":    append([]string{}, r.plan.Notes...),
		"warnings": append([]string{}, r.plan.Warnings...),
	}
	if r.dismisses {
		answer["dismissed"] = append([]denials.Allowed{}, r.plan.Dismissed...)
	}
	return answer
}

// commands returns those that delete the leftovers.
func (r deniedResult) commands() (all []string) {
	for _, leftover := range r.plan.Leftovers {
		all = append(all, leftover.Command())
	}
	return all
}

// describe prints the result, the caveats and the next step.
func (r deniedResult) describe(out, errOut stream) error {
	err := r.printResult(out)
	r.printCaveats(errOut)
	out.printCauses("note: ", r.plan.Causes(r.plan.Notes))

	switch {
	case err != nil:
		return err
	case len(r.plan.Leftovers) > 0 && len(r.plan.Allowed) > 0:
		return out.printCommands("review and apply the rules, see that no file has the leftover, and then run:", r.commands()...)
	case len(r.plan.Leftovers) > 0:
		return out.printCommands("no rule is needed; see that no file has the leftover, and open its pods again with:", r.commands()...)
	case len(r.plan.Allowed)+len(r.plan.Dismissed) == 0:
		return nil
	case r.configured || r.dismisses:
		return out.answer("", nil, "review and apply the rules")
	}
	return out.answer("", nil, "review and apply the rules; a denied call may hide further ones")
}

// printResult lists the connections that the rules allow, the leftovers, and the changed files.
func (r deniedResult) printResult(out stream) error {
	var lines []string
	for _, leftover := range r.plan.Leftovers {
		lines = append(lines, leftover.Problem())
	}
	for _, c := range r.changes {
		lines = append(lines, describeChange(c))
	}

	calls, verb := r.plan.Allowed, "allow"
	if r.dismisses {
		calls, verb = r.plan.Dismissed, "dismiss"
	}
	switch {
	case len(calls)+len(lines) == 0:
		return out.print(r.whyNothing())
	case len(calls) == 0:
		return out.print(lines...)
	}

	evidence := "denied"
	if calls[0].Place != "" {
		evidence = "configured"
	}
	if r.dismisses || (out.isTerminal() && len(r.plan.Leftovers) == 0) {
		_ = out.print("the rules " + verb + " " + spell.Count(len(calls), evidence+" call")) // the table reports a failed write
	}

	var rows [][]string
	for _, c := range calls {
		origin := cmp.Or(printable(c.Place), c.Last.Local().Format(time.DateTime))
		if c.IsMoved {
			origin = "no; its rule moves"
		}
		rows = append(rows, []string{printable(c.From), printable(c.To), c.Port, or(printable(c.Request)), strings.Join(c.At, ","), origin})
	}
	if err := out.rows("FROM TO PORT REQUEST RULES "+strings.ToUpper(evidence), rows); err != nil {
		return err
	}

	if len(r.changes)+len(r.policies) == 0 {
		lines = append(lines, "the files have these rules already, so nothing was added; check that no patch replaces them")
	}
	return out.print(lines...)
}

func (r deniedResult) whyNothing() string {
	since := r.plan.Since.Local().Format("2006-01-02 15:04")
	switch {
	case r.dismisses:
		return fmt.Sprintf("nothing was dismissed for %s; that takes a call which neither an allow nor a deny rule matches", r.plan.Workload)
	case r.configured && !r.hasFiles:
		return fmt.Sprintf("nothing to add for %s under the applied policies; for those that are not applied yet, give --into", r.plan.Workload)
	case r.configured:
		return fmt.Sprintf("nothing to add for %s; addresses in code and in Secrets are not seen", r.plan.Workload)
	case r.plan.AlreadyAllowed > 0 && r.plan.StillDenied == 0:
		return fmt.Sprintf("nothing to add for %s: the policies allow its %s since %s; apply them, if you have not",
			r.plan.Workload, spell.Count(r.plan.AlreadyAllowed, "denied connection"), since)
	case len(r.plan.Warnings) > 0:
		return fmt.Sprintf("nothing to add for %s since %s; the warnings say what stays denied", r.plan.Workload, since)
	}
	return fmt.Sprintf("nothing to add: the record has no denied call of %s since %s; --since looks further back", r.plan.Workload, since)
}
