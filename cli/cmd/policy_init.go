package cmd

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/util/spell"
)

// initFlags are the flags of "weir policy init".
type initFlags struct {
	input
	failOnDiff string
	ignore     []string
	force      bool
}

func (a *app) policyInit() *cobra.Command {
	f := &initFlags{}
	c := f.flags(&cobra.Command{
		Use:   "init [DIR]",
		Short: "write " + gate.FileName + ", so that the other commands need no flags for a repository",
		Long: "The command chooses the roots and values of one cluster. It accepts remote charts, plugins and variables without a value, and " +
			"excludes what cannot be rendered and shows no sign of a policy. It turns on --new-only for weir policy ci.\n\n" +
			"Flags replace these choices, and are written into the file. Read the file before you commit it. " +
			"https://weirnet.github.io/weir/ci/#settings-in-the-repository explains the keys.",
		Example: "  weir policy init policies",
		Args:    atMostArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return a.runInit(f, folderArg(args)) },
	})

	c.Flags().StringVar(&f.failOnDiff, "fail-on-diff", "never", "when a difference fails weir policy ci: never, opens or any")
	c.Flags().BoolVar(&f.force, "force", false, "replace the file if it exists")
	ignoreFlag(c, &f.ignore)
	return c
}

func (a *app) runInit(f *initFlags, dir string) error {
	file := filepath.Join(dir, gate.FileName)
	if !workspace.IsFolder(dir) {
		return usageError{workspace.PrintableName(dir) + " is no directory; give the top of the repository, or the directory with its manifests"}
	}
	if workspace.Exists(file) && !f.force {
		return fmt.Errorf("%s exists; edit it, or give --force to replace it", file)
	}

	options := f.options()
	proposal, err := propose(dir, options)
	if err != nil {
		return err
	}
	settings := f.settings(proposal, options)
	if err := settings.Check(); err != nil {
		return usageError{"--" + err.Error()}
	}

	var linted ci.LintResult
	if settings.Render == "" { // the user must read a command before it runs
		if linted, err = ci.Lint(workspace.OpenWithSettings(options, dir, settings), nil); err != nil {
			return err
		}
	}
	runsCiliumGateway := slices.ContainsFunc(linted.Findings, func(f lint.Finding) bool { return f.Code == lint.EntityIngress })
	if runsCiliumGateway {
		settings.Ignore = append(settings.Ignore, lint.EntityIngress.ID)
	}

	text, err := settings.Save(dir)
	if err != nil {
		return err
	}

	if proposal.AppliedByFlux {
		printWarning(f.command, "warning: Flux takes every YAML file of this directory for a manifest; "+
			"add the line "+gate.FileName+" to .sourceignore at the top of the repository")
	}
	if 2*proposal.ReadPolicyFiles < proposal.PolicyFiles {
		printWarning(f.command, fewPoliciesWarning(dir, proposal))
	}
	return a.show(settings, func() error {
		summary := layout.Wrap(initSummary(file, linted, proposal), a.width)
		if a.width > 0 {
			_, err := fmt.Fprintf(a.out, "%s\n%s", summary, text)
			return err
		}
		_, err := fmt.Fprintf(a.out, "%s\n%s", text, summary)
		return err
	})
}

// fewPoliciesWarning is for settings that may leave the gate without most of the policies.
func fewPoliciesWarning(dir string, p repo.Proposal) string {
	check := "weir policy validate " + workspace.PrintableName(dir)
	if p.Command != "" {
		check += " --run-render"
	}

	const format = "warning: init has read %d of %s with policies; check that %s reads those of your cluster, " +
		"and otherwise repeat init with --force, and with --root for the directories that deploy them"
	return fmt.Sprintf(format, p.ReadPolicyFiles, spell.Count(p.PolicyFiles, "file"), check)
}

// propose ignores the present settings. It gives the files of --values their paths from the folder, as the settings have them.
func propose(dir string, options workspace.Options) (repo.Proposal, error) {
	defer workspace.CollectLess()()

	o := workspace.OpenWithSettings(options, dir, gate.Settings{}).RepoOptions()
	for _, file := range o.ValueFiles {
		from, _ := filepath.Abs(dir) // without a current folder, Rel fails
		to, _ := filepath.Abs(file)
		name, err := filepath.Rel(from, to)
		if err != nil {
			return repo.Proposal{}, fmt.Errorf("--values: %w; copy the file into the repository", err)
		}
		o.OwnValues = append(o.OwnValues, filepath.ToSlash(name))
	}
	o.ValueFiles = nil

	return repo.Propose(dir, o)
}

// settings joins a proposal with the flags.
func (f *initFlags) settings(p repo.Proposal, options workspace.Options) gate.Settings {
	s := gate.Settings{
		NewOnly:       true,
		FailOnDiff:    f.failOnDiff,
		Ignore:        f.ignore,
		Roots:         p.Roots,
		Exclude:       p.Exclude,
		SkipKinds:     p.SkipKinds,
		SkipRemote:    options.SkipRemote.Or(p.Remote),
		PartialCharts: options.PartialCharts.Or(p.PartialCharts),
		Values:        p.OwnValues,
		Set:           p.Set,
		Vars:          p.Vars,
		UnknownVars:   p.UnknownVars,
		Destination:   p.Destination,
		ClusterLabels: p.ClusterLabels,
		KubeVersion:   gate.Version(p.KubeVersion),
		APIVersions:   p.APIVersions,
		IngressPods:   options.IngressPods,
		Render:        p.Command,
	}

	if p.Namespace != "default" {
		s.Namespace = p.Namespace
	}
	return s
}

// initSummary returns what init says beside the text of the file.
func initSummary(file string, linted ci.LintResult, p repo.Proposal) string {
	if p.Command != "" {
		return "wrote " + file + ": add your environment to the command of render, and give the other commands --run-render\n" +
			"see https://weirnet.github.io/weir/ci/#in-ci before you do that in CI\n"
	}

	problems := 0
	for _, f := range linted.Findings {
		if f.Severity() == lint.Error {
			problems++
		}
	}

	text := fmt.Sprintf("wrote %s: %s\n", file, counts(linted.Policies, linted.Pods, problems, "problem"))
	if problems > 0 {
		text += "weir policy validate lists the problems; ci stops only for a change of policies that they hide\n"
	}
	if len(p.OtherRoots) > 0 {
		text += fmt.Sprintf("not chosen: --root %s; ci compares them too\n", spell.Printable(spell.FirstFew(p.OtherRoots, 5)))
	}
	if len(p.OtherDestinations) > 0 {
		text += fmt.Sprintf("not chosen: --destination %s; ci compares them too\n", spell.Printable(spell.FirstFew(p.OtherDestinations, 5)))
	}
	if len(p.OtherValues) > 0 {
		text += fmt.Sprintf("not chosen: --values %s; ci takes each for another environment, so list those under values that you install together\n",
			spell.Printable(spell.FirstFew(p.OtherValues, 5)))
	}
	if len(p.Dispensable) > 0 {
		text += fmt.Sprintf("excluded: %s; rendering fails there, and nothing points to a policy\n", spell.Printable(spell.FirstFew(p.Dispensable, 5)))
	}
	return text + otherChartsText(p.OtherCharts)
}

// otherChartsText names every chart, however many there are. Those with policies get a line each.
func otherChartsText(charts []repo.OtherChart) string {
	if len(charts) == 0 {
		return ""
	}

	text := fmt.Sprintf("%s left out; ci judges a change to one of them alone:\n", spell.Count(len(charts), "chart"))
	var rest []string
	for _, chart := range charts {
		name := spell.Printable(chart.Dir)
		if chart.Fails {
			name += " (fails to render)"
		}
		if chart.HasPolicies {
			text += "  with policies: " + name + "\n"
		} else {
			rest = append(rest, name)
		}
	}
	if len(rest) > 0 {
		text += "  without a sign of a policy: " + strings.Join(rest, ", ") + "\n"
	}
	return text
}
