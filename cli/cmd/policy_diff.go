package cmd

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) policyDiff() *cobra.Command {
	o, s := &offline{}, &scope{}
	var recorded replayFlags
	c := s.flags(o.flags(&cobra.Command{Use: "diff OLD NEW", Short: "compare the verdicts of two directories of policies, without an agent",
		Args: func(c *cobra.Command, args []string) error {
			if !o.usesLive(len(args) == 1) {
				return exactArgs(2)(c, args)
			}
			if len(args) != 1 {
				return usageError{"the cluster is OLD, so give only NEW: weir policy diff --live DIR"}
			}
			return nil
		},
		Long: "The command compares all ports between the pods and hosts of both sides, new pods and outside addresses. It also lists " +
			"changes of isolation, and of the backends of Services and Ingresses. The exit code is 1 if there is a difference.\n\n" +
			"The most dangerous changes come first. In a pipe, a summary in Markdown comes last. -o markdown prints a comment for a pull " +
			"request, and -o json has the lists of pods in full." + "\n\n" +
			replayHelp + "\n\n" + revisionHelp + "\n\n" + offlineHelp,
		Example:     "  weir policy diff examples/shop examples/shop\n  weir policy diff examples/shop examples/shop --to world -o markdown",
		Annotations: map[string]string{moreFormats: "markdown"},
		RunE: func(c *cobra.Command, args []string) error {
			if recorded.file != "" && a.format == "markdown" {
				return usageError{"--replay has no Markdown; give -o table or -o json"}
			}
			if recorded.file == "" { // a recording stays in memory, so its garbage would be several times its size
				defer workspace.CollectLess()()
			}
			old, now, rest, err := o.readSides(args, recorded.file != "", a.progress.step)
			if err != nil {
				return err
			}
			if recorded.file != "" {
				rest.DropRepetitions(simulate.Difference{})
				c.PrintErr(layout.Wrap(a.listing().step(newDiffAnswer(simulate.Difference{}, rest).beyondVerdicts()), a.errWidth))
				return a.replay(recorded, c.InOrStdin(), old, now)
			}
			a.progress.step("comparing")
			o.warn(workspace.InferPods(old, now)...)
			o.warn(workspace.AddressWarning(now, "", "")...)
			defer o.warn(workspace.AmbientWarning(now.Path, now.Sketch)...)
			d, err := ci.Compare(old, now, s.query)
			if err != nil {
				return err
			}
			rest.DropRepetitions(d)
			answer := newDiffAnswer(d, rest)
			write := func() error { return a.printDiff(answer) }
			if a.format == "markdown" {
				write = func() error { return answer.markdown(a.out) }
			}
			if err := a.show(answer, write); err != nil || (d.Empty() && !rest.Differs()) {
				return err
			}
			return errNo
		}}))
	recorded.addCoverageFlag(c)
	c.Flags().StringVar(&recorded.file, "replay", "", "compare only the flows in this `FILE` of JSON lines, which may end in .gz; - is the standard input")
	for _, narrowing := range []string{"pod", "to", "port"} {
		c.MarkFlagsMutuallyExclusive("replay", narrowing)
	}
	o.revisionFlags(c)
	return o.peerFlags(o.liveFlags(c))
}

// diffAnswer is the answer of "weir policy diff".
type diffAnswer struct {
	simulate.Difference
	NotJudged []ci.Remark       `json:"notJudged,omitempty"`
	Alone     []ci.AloneDiff    `json:"judgedAlone,omitempty"`
	Variants  []ci.VariantDiff  `json:"withOtherValues,omitempty"`
	Rules     []rulediff.Change `json:"changedRules,omitempty"`
	Unread    []string          `json:"unreadFiles,omitempty"`

	headline string
}

func newDiffAnswer(d simulate.Difference, rest ci.Rest) diffAnswer {
	return diffAnswer{
		Difference: d,
		NotJudged:  rest.Remarks(lint.Warning),
		Alone:      rest.Alone,
		Variants:   rest.Variants,
		Rules:      rest.ChangedRules(d, nil),
		Unread:     rest.Unread,
		headline:   rest.Headline(d),
	}
}

// beyondVerdicts returns what the verdicts cannot show.
func (d diffAnswer) beyondVerdicts() ci.Step {
	return ci.Step{Remarks: d.NotJudged, Alone: d.Alone, Variants: d.Variants}
}

// printDiff prints the result, the changed rules, and then the changes that they cause.
func (a *app) printDiff(d diffAnswer) error {
	rules := ""
	if len(d.Rules) > 0 {
		rules = "  changed rules:\n" + rulesText(d.Rules)
	}
	for _, policy := range d.Rewritten {
		rules += "  rewritten: " + spell.Printable(policy) + "\n"
	}

	changes := a.listing().step(d.beyondVerdicts())
	if !d.Empty() {
		changes += a.changesText(d.Difference)
	}

	result := d.headline + "\n"
	if a.width > 0 {
		return a.print(paragraphs(result+rules, changes))
	}

	// Scripts take each line that is not indented for a change, and read the end: the summary in Markdown, or else the result.
	switch {
	case !d.Empty():
		return a.print(indented(result) + rules + changes + markdownSummary(d.Difference))
	case rules+changes != "":
		return a.print(indented(result) + rules + changes + result)
	}
	return a.print(result)
}

// markdownSummary returns what render.DiffText writes after the changes.
func markdownSummary(d simulate.Difference) string {
	var b strings.Builder
	_ = render.DiffFooter(&b, d) // a Builder does not fail
	return b.String()
}

func (d diffAnswer) markdown(w io.Writer) error {
	step := ci.Step{Name: "Beyond these verdicts", Diff: &d.Difference, Remarks: d.NotJudged, Alone: d.Alone, Variants: d.Variants, Unread: d.Unread}

	text := rulesMarkdown(d.Rules)
	if d.Empty() {
		text += "\n### Network policy: " + d.headline + "\n"
	}
	_, err := io.WriteString(w, strings.TrimLeft(text+evidenceMarkdown(d.Rules, step), "\n"))
	return err
}

// readSides reads OLD and NEW. With one argument, these are the cluster without and with it.
func (o *offline) readSides(args []string, forReplay bool, begin func(step string)) (old, now *folder.Folder, rest ci.Rest, err error) {
	begin("reading OLD")
	sides, err := o.openSides(args)
	if err != nil {
		return nil, nil, rest, err
	}
	defer closePair(o.command, sides)
	defer func() {
		if err != nil && len(args) == 2 {
			if rules := sides.WrittenRules(o.command.Context()); len(rules) > 0 {
				printWarning(o.command, "changed rules:\n"+strings.TrimRight(rulesText(rules), "\n"))
			}
		}
	}()

	if !forReplay {
		sides.AcceptFailingCharts()
	}
	if old, err = sides.Base.ReadComplete(); err != nil {
		return nil, nil, rest, err
	}

	begin("reading NEW")
	if err := sides.Head.RefuseBlank(); err != nil {
		return nil, nil, rest, err
	}
	if now, err = sides.Head.ReadComplete(); err != nil {
		return nil, nil, rest, err
	}

	if len(args) == 1 {
		return old, now, rest, nil
	}
	rest, err = o.checkComparable(sides, old, now)
	return old, now, rest, err
}

func (o *offline) openSides(args []string) (*workspace.Pair, error) {
	ctx := o.command.Context()
	options, err := o.worldOptions()
	if err != nil {
		return nil, err
	}
	if len(args) == 2 {
		return workspace.OpenPair(ctx, args[0], args[1], options)
	}

	if options, err = o.withCluster(options); err != nil {
		return nil, err
	}
	return workspace.OpenApplied(ctx, args[0], options)
}

// checkComparable warns of what a comparison of the two folders cannot show, and fails if that may be a policy.
func (o *offline) checkComparable(sides *workspace.Pair, old, now *folder.Folder) (ci.Rest, error) {
	rest, unseen := ci.Account(o.command.Context(), sides, nil, nil)
	rest.Settings = len(sides.SettingsEdits)
	warnings := slices.Clone(rest.Notes)
	for _, e := range sides.SettingsEdits {
		warnings = append(warnings, source.Problem{File: gate.FileName, Warning: true, Text: e.Text})
	}
	if !folder.HasPolicy(old.Sketch) && !folder.HasPolicy(now.Sketch) {
		warnings = append(warnings, source.Problem{File: now.Path, Warning: true, Text: "no policy was read on either side"})
	}
	for _, w := range warnings {
		printWarning(o.command, w)
	}
	if len(rest.Unread) > 0 {
		printWarning(o.command, strings.TrimSpace(unreadText(rest.Unread)))
	}

	// An empty folder asks what the policies do at all.
	_, noFiles := folder.Files(sides.Head.Path())
	if unseen != nil || noFiles != nil {
		return rest, unseen
	}
	return rest, workspace.RefuseNoObjects("NEW", old, now)
}
