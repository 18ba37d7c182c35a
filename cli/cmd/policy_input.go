package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// repoHelp ends the details of the commands that have the flags of input.
const repoHelp = `"weir help input" says how files, charts and clusters are read.`

const revisionHelp = "Either side may be a git revision. Write REV:PATH, with PATH from the current directory, " +
	"or REV alone for the path of the other side."

// inputTopic is "weir help input".
func inputTopic() *cobra.Command {
	paragraphs := []string{
		"The commands that work without an agent read Kubernetes objects from a directory with its subdirectories, from a file, " +
			"or from the standard input (-).",
		"Kustomizations and local Helm charts are rendered. Objects of Flux and Argo CD are followed to local paths. Nothing is fetched. " +
			"A file .weir.yaml in the directory sets flags. See https://weirnet.github.io/weir/ci/#overlays-and-clusters",
		"Each workload, such as a Deployment or a Job, counts as one pod with the workload's name. " +
			"A pod with hostNetwork counts as its node (spec.nodeName, or --node), so no policy selects it. " +
			"The file lab/outside.yaml in the directory may name outside hosts.",
		"A pod without an address gets one from --pod-cidr, from its Node, or else from 10.77.0.0/16 and fd00:77::/64. " +
			`The first address of each range belongs to the local node, which is called "node".`,
		"With --live, a command reads the cluster of the kubeconfig, which need not run Weir. A directory counts as applied to that cluster.",
		"For these commands, --context NAME=DIR adds the objects that only one of your clusters has. " +
			"It is not kubectl's --context, which is called --kube-context here.",
		"With --peer, a command also reads other clusters of a mesh. Write their pods as NAME@CLUSTER. " +
			"See https://weirnet.github.io/weir/mesh/#offline-commands",
	}
	return &cobra.Command{Use: "input", Short: "how commands read files, charts and clusters", Long: strings.Join(paragraphs, "\n\n")}
}

// input holds the flags that say how the commands without an agent read objects. offline/workspace does the reading.
type input struct {
	parsed   workspace.Options // see options
	contexts contexts
	live     *liveCluster // nil for a command that reads no cluster

	runRender bool
	runner    *workspace.RenderRunner

	command  *cobra.Command
	streams  *workspace.Streams // shared by the runs for all contexts
	warnings warningPrinter     // likewise
}

// flags adds them to a command.
func (in *input) flags(c *cobra.Command) *cobra.Command {
	in.command = c
	in.runner = &workspace.RenderRunner{}
	o := &in.parsed
	o.Namespace.Value = "default"
	o.Vars = map[string]string{}
	o.ClusterLabels = map[string]string{}
	o.Parsed = &folder.Cache{}
	o.ListAllGaps = c.Name() == "validate"

	f := c.Flags()
	defer groupFlags(f, inputFlagGroup)()
	f.VarP((*namespaceFlag)(&o.Namespace.Value), "namespace", "n", "namespace for objects without metadata.namespace")
	f.BoolVar(&o.Replicas, "replicas", false, "derive as many pods from a workload as it has replicas, instead of one")
	f.Var((*ingressPodsFlag)(&o.IngressPods), "ingress-pods", k8s.IngressPodsHelp)
	f.StringSliceVar(&o.SkipKinds, "skip-kind", nil, "skip the objects of an unsupported `KIND`, such as PodSecurityPolicy, instead of refusing them")
	f.Var(&in.contexts, "context", "add the files of one cluster, given as `NAME=DIR`; if repeated, the command runs once for each; this is not kubectl's --context")

	defer groupFlags(f, repoFlagGroup)()
	f.StringSliceVar(&o.Roots, "root", nil, "read only the overlay, chart or cluster at this `PATH` in the directory")
	f.StringSliceVar(&o.Exclude, "exclude", nil, "leave out the files and subdirectories that match this `PATTERN`")
	f.BoolVar(&o.SkipRemote.Value, "skip-remote", false, "accept that remote charts and bases are not read")
	f.BoolVar(&o.PartialCharts.Value, "partial-charts", false, "leave out the templates of a chart that fail, if they make no policy")
	f.Var(variables(o.Vars), "var", "the value of the variable ${NAME} in the files, given as `NAME=VALUE`; may be repeated")
	f.StringArrayVar(&o.ValueFiles, "values", nil, "`FILE` with values for every chart; may be repeated")
	f.StringArrayVar(&o.Set, "set", nil, "a value for every chart, given as `KEY=VALUE`; may be repeated")
	f.StringVar(&o.Destination, "destination", "", "the `CLUSTER` to read, if Argo CD or Flux deploy to several")
	f.Var(variables(o.ClusterLabels), "cluster-label", "a label by which ApplicationSets select the cluster to read, given as `NAME=VALUE`; may be repeated")
	f.StringSliceVar(&o.UnknownVars, "unknown-var", nil, "accept a made-up value for the variable with this `NAME`")
	f.StringVar(&o.KubeVersion, "kube-version", "", "the `VERSION` of Kubernetes that charts see (default 1.37)")
	f.StringSliceVar(&o.APIVersions, "api-versions", nil, "a further `API` that charts see, such as monitoring.coreos.com/v1")
	f.BoolVar(&in.runRender, "run-render", false, "run the render command in .weir.yaml, which gets all your permissions")
	f.DurationVar(&in.runner.Timeout, "render-timeout", 5*time.Minute, "time limit for the render command in .weir.yaml")
	return c
}

func (in *input) clusterNameFlag(c *cobra.Command) {
	defer groupFlags(c.Flags(), inputFlagGroup)()
	c.Flags().StringVar(&in.parsed.ClusterName.Value, "cluster-name", clusterName, "name of the cluster, which every pod gets as a label")
}

func (in *input) revisionFlags(c *cobra.Command) {
	defer groupFlags(c.Flags(), repoFlagGroup)()
	c.Flags().BoolVar(&in.parsed.SkipRevisions, "skip-revisions", false, "accept that Flux or Argo CD move to another branch or tag, which is not read")
}

// options returns the flags for one run of the command, which has one context.
func (in *input) options() workspace.Options {
	if in.streams == nil {
		in.streams = &workspace.Streams{Stdin: in.command.InOrStdin()}
	}

	o := in.parsed
	o.Streams = in.streams
	o.Warn = in.warn
	o.Context = in.contexts.current
	if in.runRender {
		o.RunRender = func(dir, command string) ([]*yamltext.Object, error) {
			return in.runner.Objects(in.command.Context(), dir, command)
		}
	}

	given := in.command.Flags().Changed
	o.Namespace.Given = given("namespace")
	o.SkipRemote.Given = given("skip-remote")
	o.PartialCharts.Given = given("partial-charts")
	o.ClusterName.Given = given("cluster-name")
	return o
}

// load reads folders, files and "-" together.
func (in *input) load(paths []string) (*folder.Snapshot, []source.Problem, error) {
	side, err := workspace.Open(in.options(), paths...)
	if err != nil {
		return nil, nil, err
	}
	return side.Load()
}

func (in *input) warn(warnings ...source.Problem) { in.warnings.print(in.command, warnings) }

// warningPrinter prints each warning once, on the standard error.
type warningPrinter struct {
	printed map[string]bool
}

func (p *warningPrinter) print(c *cobra.Command, warnings []source.Problem) {
	if p.printed == nil {
		p.printed = map[string]bool{}
	}

	for _, w := range warnings {
		key := w.Text
		if !w.Warning {
			key = w.String()
		}
		if !p.printed[key] {
			p.printed[key] = true
			printWarning(c, w)
		}
	}
}

// closePair only reports a checkout that is left behind, because the answer of the command still holds.
func closePair(c *cobra.Command, sides *workspace.Pair) {
	if err := sides.Close(); err != nil {
		c.PrintErrln("weir:", err)
	}
}

// namespaceFlag is the value of --namespace.
type namespaceFlag string

func (n *namespaceFlag) String() string { return string(*n) }
func (n *namespaceFlag) Type() string   { return "string" }

func (n *namespaceFlag) Set(name string) error {
	if !k8s.ValidNamespace(name) {
		return errors.New("use at most 63 characters of a-z, 0-9 and -")
	}
	*n = namespaceFlag(name)
	return nil
}

// pathsFlag is the value of -f, which may be repeated, as with kubectl. Its help calls it a string.
type pathsFlag struct {
	paths    []string
	fallback string // for the help
}

func (p *pathsFlag) String() string { return cmp.Or(strings.Join(p.paths, ","), p.fallback) }
func (p *pathsFlag) Type() string   { return "string" }

func (p *pathsFlag) Set(path string) error {
	p.paths = append(p.paths, path)
	return nil
}

// variables is the value of --var.
type variables map[string]string

func (v variables) String() string { return strings.Join(slices.Sorted(maps.Keys(v)), ",") }
func (v variables) Type() string   { return "variable" }

func (v variables) Set(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return errors.New("give NAME=VALUE")
	}
	v[name] = value
	return nil
}

// readSummary returns lines that count the derived pods and the skipped objects.
func readSummary(snap *folder.Snapshot) (text string) {
	derived, skipped := 0, 0
	for _, o := range snap.Owners {
		if o.Derived {
			derived++
		}
	}
	if derived > 0 {
		text = spell.Count(derived, "pod") + " derived from workloads\n"
	}
	var kinds []string
	for _, s := range snap.Skipped {
		skipped += s.Count
		kinds = append(kinds, fmt.Sprint(s.Count, " ", spell.Printable(s.Kind)))
	}
	if skipped > 0 {
		text += spell.Count(skipped, "object") + " skipped: " + strings.Join(kinds, ", ") + "\n"
	}
	return text
}
