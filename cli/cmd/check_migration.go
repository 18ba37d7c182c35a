package cmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/offline/migration"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

func (a *app) checkMigration() *cobra.Command {
	o := &offline{}
	var valuesFile string
	var accept []string
	c := o.flags(&cobra.Command{
		Use:   "migration [DIR]",
		Short: "tell what a move from Cilium would break, and print the values for Weir's chart",
		Long: "Reads Cilium's settings, the cilium.io objects, annotations, Gateways and routes from a repository, or with --live from the\n" +
			"cluster of the kubeconfig. It changes nothing. -o values prints the values for Weir's chart.\nSee https://weirnet.github.io/weir/migrate/#from-cilium\n" +
			"Exit code 2 if something is unknown or unread, and otherwise 1 if something needs a step or is unsupported.\n\n" + repoHelp,
		Annotations: map[string]string{moreFormats: "values"},
		Args:        atMostArgs(1),
		Example:     "  weir check migration --live                           # (needs a cluster)\n  weir check migration --live -o values > values.yaml   # (needs a cluster)",
		RunE: func(c *cobra.Command, args []string) error {
			return a.runCheckMigration(c, o, args, valuesFile, accept)
		},
	})

	o.live = &liveCluster{}
	o.live.flags(c)
	c.Flags().StringVar(&valuesFile, "cilium-values", "", "`FILE` with all values of Cilium's chart, if the repository does not deploy it")
	c.Flags().StringSliceVar(&accept, "accept", nil, "give a verdict although this `NAME` of a setting, kind, annotation or file is unknown or unread; a * at the end matches any rest")
	return c
}

func (a *app) runCheckMigration(c *cobra.Command, o *offline, args []string, valuesFile string, accept []string) error {
	in, err := o.migrationInput(c.Context(), args, valuesFile)
	if err != nil {
		return err
	}

	in.Accept = accept
	report := migration.Check(in)
	if err := a.printMigration(c, report); err != nil {
		return err
	}

	switch report.Verdict {
	case migration.Step, migration.Unsupported:
		return errNo
	case migration.Unknown:
		return exitError(exitFailed)
	}
	return nil
}

func (o *offline) migrationInput(ctx context.Context, args []string, valuesFile string) (in migration.Input, err error) {
	if in.CiliumValues, err = readCiliumValues(valuesFile); err != nil {
		return in, err
	}
	live := o.usesLive(len(args) == 0)
	if (live && len(args) > 0) || len(o.contexts.paths) > 0 {
		return in, usageError{"the check reads one cluster; give either a folder or --live"}
	}

	options, err := o.worldOptions()
	if err != nil {
		return in, err
	}
	options.AlwaysRender = true
	options.Warn = nil // the report has the gaps

	paths := []string{folderArg(args)}
	if live {
		paths = nil
		if options, err = o.withClusterObjects(options); err != nil { // the migration ends a second engine
			return in, err
		}
	}
	in.IngressPods = options.IngressPods

	side, err := workspace.Open(options, paths...)
	if err != nil {
		return in, err
	}
	if err := addSideToMigration(&in, side, live); err != nil {
		return in, err
	}
	if live {
		err = o.live.addCiliumObjects(ctx, &in, side.Path())
	}
	return in, err
}

// addSideToMigration adds the objects of a repository or a cluster, and what was not read of them.
func addSideToMigration(in *migration.Input, side *workspace.Side, live bool) error {
	rendered, err := side.Render()
	if err != nil {
		return err
	}
	if rendered == nil {
		return usageError{side.Path() + " is empty or a pipe; give a folder or a file with objects"}
	}

	in.Documents = slices.Clip(rendered.Documents)
	for _, g := range rendered.Gaps {
		in.Unread = append(in.Unread, migration.Unread{Place: g.File, Problem: g.Parts.Or(g.Text), Accepted: g.Warning && !live})
	}
	if repository := side.Repository(); repository != nil {
		for _, r := range repository.Releases() {
			in.Releases = append(in.Releases, migration.Release(r))
		}
	}

	in.Sketch = func(ingressPods string) (simulate.Sketch, error) {
		f, err := side.WithIngressPods(ingressPods).Read()
		if err != nil {
			return simulate.Sketch{}, err
		}
		return f.Sketch, nil
	}
	return nil
}

func readCiliumValues(file string) (*migration.Release, error) {
	if file == "" {
		return nil, nil
	}

	r := &migration.Release{File: file}
	text, err := manifest.ReadGiven(file, manifest.MaxValuesBytes)
	if err == nil {
		err = yaml.Unmarshal(text, &r.Values)
	}
	if err != nil {
		return nil, fmt.Errorf("--cilium-values: %w; give the output of helm get values cilium -o yaml", err)
	}
	return r, nil
}

// addCiliumObjects reads the objects that decide no verdict, and so are not in the input yet.
func (l *liveCluster) addCiliumObjects(ctx context.Context, in *migration.Input, name string) error {
	kube, err := kubeclient.New(l.options)
	if err != nil {
		return err
	}

	groups := []string{"cilium.io", "isovalent.com", "gateway.networking.k8s.io"}
	leftOut := append(strings.Fields(migration.StateKinds), api.KindNamespaced, api.KindClusterwide, api.KindCIDRGroup, egress.Kind)
	text, unread := kube.GroupObjects(ctx, groups, leftOut)
	config, err := kube.ConfigMapsNamed(ctx, "cilium-config")
	if err != nil && in.CiliumValues == nil {
		unread = append(unread, kubeclient.Unread{Resource: "configmaps", Err: err})
	}

	for _, u := range unread {
		in.Unread = append(in.Unread, migration.Unread{Place: u.Resource, Problem: diagnosis.Parts{Cause: u.Err.Error()}})
	}

	documents, err := repo.WithoutLines(append(text, config...), name)
	in.Documents = append(in.Documents, documents...)
	return err
}

func (a *app) printMigration(c *cobra.Command, r migration.Report) (err error) {
	text := []byte(migrationText(r))
	if a.format == "values" {
		c.PrintErr(string(text))
		if text, err = yaml.Marshal(r.Values); err != nil {
			return err
		}
	}

	return a.show(r, func() error {
		_, err := a.out.Write(text)
		return err
	})
}

func migrationText(r migration.Report) string {
	const shown = 6
	var text strings.Builder
	line := func(parts ...string) { text.WriteString(printable(strings.Join(parts, "")) + "\n") }

	line("Cilium's settings: ", cmp.Or(r.Source, "not found"))
	for _, f := range r.Findings {
		subjects := strings.Join(f.Subjects, ", ")
		if len(f.Subjects) > shown {
			subjects = fmt.Sprintf("%s and %d more that -o json lists", strings.Join(f.Subjects[:shown], ", "), len(f.Subjects)-shown)
		}
		line(string(f.Class), ": ", subjects)
		for part := range strings.Lines(f.Text) {
			line("  ", strings.TrimSpace(part))
		}
	}

	for _, what := range r.Unseen {
		line("not seen: ", what)
	}

	line()
	line(migrationVerdict(r.Verdict))
	return text.String()
}

func migrationVerdict(verdict migration.Class) string {
	switch verdict {
	case migration.Step:
		return "What was seen can move after the steps above."
	case migration.Unsupported:
		return "The cluster would lose the functions that are marked unsupported."
	case migration.Unknown:
		return "There is no verdict, because something is unknown or unread."
	}
	return "Nothing that was seen prevents the move. -o values prints the values for Weir's chart."
}
