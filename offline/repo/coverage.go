package repo

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/yamltext"
)

// Coverage says which parts of a repository a rendering has seen. Its paths are those of Folder.Path.
type Coverage struct {
	Visited    map[string]bool        // files, and the folders of kustomizations and charts
	ChartUses  map[string]ChartUse    // by a key that is equal in all revisions
	RootCharts map[string]bool        // those that are roots
	Opaque     map[string]OpaqueInput // by a key that is equal in all revisions
	Selected   map[string]bool        // keys of labels that policies name
	Judged     map[string]bool        // files of the policies in the result

	EditsRemote map[string]bool // the kustomizations and patches of builds with a remote base or chart

	// SuspendedBy has all deployers. A value is the kind and name of the one, at or above it,
	// that Flux does not reconcile, or is empty.
	SuspendedBy map[string]string

	failed   map[string]bool           // files and folders whose objects are missing, even if they were visited
	releases map[string]func() Release // of remote charts
}

// OpaqueInput is what the repository says about something that is not rendered, such as the
// version and the values of a remote chart.
type OpaqueInput struct {
	Name, File string
	Line       int
	Content    any
	Why        Opacity

	Release, Namespace string // of the pods of a remote source; empty: not known
	Chart              string // the name of a remote one; empty: not known
	BesidePolicies     bool   // a RootWorkload is rendered together with some
	Deployer           string // of a deployed object: a key of Coverage.SuspendedBy
}

// Opacity is the reason why an input is opaque.
type Opacity int

// The reasons.
const (
	RemoteSource      Opacity = iota
	OtherCluster              // a policy for another destination
	ForOperator               // a custom resource, which may have settings for policies
	PartialChart              // the values of a chart of which templates were left out
	InstallRules              // the annotations and labels that say whether a policy is installed
	RootWorkload              // a workload of a chart that is a root, whose policies may be elsewhere
	UnreadFields              // those of an object of Flux or Argo CD, by their paths
	DeployedRules             // a policy or what it may refer to, with the identity of the object that installs it
	DeployedPods              // a workload that such an object installs
	DeployedNamespace         // the labels that it gives to a Namespace
)

func newCoverage() Coverage {
	return Coverage{
		Visited:    map[string]bool{},
		failed:     map[string]bool{},
		ChartUses:  map[string]ChartUse{},
		RootCharts: map[string]bool{},
		Opaque:     map[string]OpaqueInput{},
		Selected:   map[string]bool{},
		Judged:     map[string]bool{},
		releases:   map[string]func() Release{},

		EditsRemote: map[string]bool{},
		SuspendedBy: map[string]string{},
	}
}

func (v Coverage) include(other Coverage) {
	maps.Copy(v.Visited, other.Visited)
	maps.Copy(v.failed, other.failed)
	maps.Copy(v.ChartUses, other.ChartUses)
	maps.Copy(v.RootCharts, other.RootCharts)
	maps.Copy(v.Opaque, other.Opaque)
	maps.Copy(v.releases, other.releases)
	maps.Copy(v.EditsRemote, other.EditsRemote)
	maps.Copy(v.SuspendedBy, other.SuspendedBy)
}

// WithEnvironments returns the coverage of a comparison that has also looked at other environments.
// What fails in one of those counts as not visited by it.
func (v Coverage) WithEnvironments(others []*Result) Coverage {
	if len(others) == 0 {
		return v
	}

	all := newCoverage()
	for i, other := range others {
		for name := range other.Visited {
			if !other.HasFailed(name) {
				all.Visited[name] = true
			}
		}
		for key, input := range other.Opaque {
			if input.Deployer != "" {
				input.Deployer = fmt.Sprint(input.Deployer, " in ", i)
			}
			all.Opaque[fmt.Sprint(key, " in ", i)] = input
		}
		for deployer, by := range other.SuspendedBy {
			all.SuspendedBy[fmt.Sprint(deployer, " in ", i)] = by
		}
		maps.Copy(all.ChartUses, other.ChartUses)
		maps.Copy(all.Selected, other.Selected)
		if len(other.Judged) > 0 {
			maps.Copy(all.EditsRemote, other.EditsRemote)
		}
	}

	all.include(v)
	maps.Copy(all.Selected, v.Selected)
	maps.DeleteFunc(all.Opaque, func(_ string, input OpaqueInput) bool { return input.Why == OtherCluster })
	return all
}

// HasFailed reports whether a file, or a folder above it, could not be rendered.
func (v Coverage) HasFailed(name string) bool {
	return v.failed[name] || (name != filepath.Dir(name) && v.HasFailed(filepath.Dir(name)))
}

// noteRemote records a deployer whose source is remote, with values that it takes from elsewhere.
func (c *cluster) noteRemote(o *object, part, name string, content ...any) {
	c.noteRemoteChart(o, part, name, "", content...)
}

// noteRemoteChart is noteRemote for a source that is a chart.
func (c *cluster) noteRemoteChart(o *object, part, name, chart string, content ...any) {
	c.gap(Remote, o.file, o.Node.Line, name)
	c.Opaque[o.id("")+"/"+part] = OpaqueInput{
		Name:    o.Kind() + " " + o.Name(),
		File:    o.file,
		Line:    o.Node.Line,
		Content: withNullsAsText(content),
		Why:     RemoteSource,

		Release:   cmp.Or(o.Text("spec", "releaseName"), o.Name()),
		Namespace: targetNamespace(o),
		Chart:     chart,
	}
}

// targetNamespace returns where a deployer puts the objects that name no namespace.
func targetNamespace(o *object) string {
	if o.Kind() == "HelmRelease" {
		return cmp.Or(o.Text("spec", "targetNamespace"), o.Namespace())
	}
	return cmp.Or(o.Text("spec", "targetNamespace"), o.Text("spec", "destination", "namespace"))
}

// noteChartOfFile records a remote chart that a file names.
func (c *cluster) noteChartOfFile(file, release, chart string, content ...any) {
	c.noteRemoteOfFile(release, OpaqueInput{Name: "chart " + chart, File: file, Chart: chart}, content...)
}

// noteRemoteOfFile records a remote chart or base that a file names.
func (c *cluster) noteRemoteOfFile(release string, input OpaqueInput, content ...any) {
	c.gap(Remote, input.File, 0, input.Name)
	input.Content, input.Why = withNullsAsText(content), RemoteSource
	c.Opaque[relative(c.dir, input.File)+"/"+release+"/"+input.Name] = input
}

// noteEditors records the files of a build that may change its remote objects: all that bring none of their own.
func (b *build) noteEditors(objects []*object) {
	hasObjects := map[string]bool{}
	for _, o := range objects {
		hasObjects[o.file] = true
	}

	for _, file := range b.files {
		if IsKustomization(file) || (!hasObjects[file] && b.isPatch(file)) {
			b.EditsRemote[file] = true
		}
	}
}

// isPatch tells patches from the data of a generator.
func (b *build) isPatch(file string) bool {
	return slices.ContainsFunc(b.source(file), func(o *object) bool {
		return o.Kind() != "" || (o.Node.Kind == yaml.SequenceNode && len(o.Node.Content) > 0 && yamltext.KeyIndex(o.Node.Content[0], "op") >= 0)
	})
}

// noteOpaque records the spec of an object. where is empty for the cluster that is read.
func (c *cluster) noteOpaque(o *object, where string, why Opacity) {
	c.Opaque[o.id(c.Namespace)+where] = OpaqueInput{
		Name:    o.Kind() + " " + o.Name() + where,
		File:    o.file,
		Line:    o.Node.Line,
		Content: specsOf(o),
		Why:     why,
	}
}

func specsOf(o *object) []any {
	return []any{yamltext.PlainValue(yamltext.Field(o.Node, "spec")), yamltext.PlainValue(yamltext.Field(o.Node, "specs"))}
}

// noteHook records the annotations and labels that decide whether a policy is installed. It also records a policy without any, so
// that a lost annotation differs from a removed policy.
func (c *cluster) noteHook(o *object) {
	rules := map[string]any{}
	metadata := yamltext.Field(o.Node, "metadata")
	for key, value := range chartalone.InstallRules(stringMap(yamltext.Field(metadata, "annotations")), stringMap(yamltext.Field(metadata, "labels"))) {
		rules[key] = value
	}

	input := OpaqueInput{Name: o.Kind() + " " + o.Name(), File: o.file, Line: o.Node.Line, Why: InstallRules}
	if len(rules) > 0 {
		input.Content = rules
	}
	c.Opaque[o.id(c.Namespace)+" as a hook"] = input
}

// noteObject records what a comparison needs to know about an object of the result.
func (c *cluster) noteObject(o *object) {
	skipped := slices.Contains(c.SkipKinds, o.Kind())
	switch {
	case o.IsPolicy() && skipped && !slices.Contains([]string{"networking.k8s.io", "cilium.io"}, o.Group()):
		// The reader leaves it out.
	case o.IsPolicy():
		c.Judged[o.file] = true
		c.noteHook(o)
		c.noteDeployed(o)
		yamltext.EachScalar(o.Node, "", func(key string, n *yaml.Node) {
			if key == "matchLabels" || key == "key" {
				c.Selected[n.Value[strings.Index(n.Value, ":")+1:]] = true
			}
		})
	case !skipped && strings.Contains(o.Group(), ".") && !strings.HasSuffix(o.Group(), ".k8s.io") && o.Group() != "cilium.io":
		c.noteOpaque(o, "", ForOperator)
	}

	if !o.IsPolicy() && !skipped {
		c.noteDeployed(o)
	}
}

// noteRootWorkloads records all workloads, if a chart is rendered on its own.
func (c *cluster) noteRootWorkloads() {
	if len(c.RootCharts) == 0 {
		return
	}

	for _, o := range c.objects {
		if !o.IsWorkload() {
			continue
		}

		// Workloads with a generateName may share an identity.
		key := o.id(c.Namespace) + " with its interfaces"
		for c.Opaque[key].Content != nil {
			key += "+"
		}
		c.Opaque[key] = OpaqueInput{
			Name:           o.Kind() + " " + o.Name(),
			File:           o.file,
			Line:           o.Node.Line,
			Content:        yamltext.PlainValue(o.Node),
			Why:            RootWorkload,
			BesidePolicies: len(c.Judged) > 0,
		}
	}
}
