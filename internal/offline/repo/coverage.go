package repo

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/internal/offline/chartalone"
	"github.com/weirnet/weir/internal/offline/manifests"
)

// coverage says which parts of a repository a rendering has seen.
type coverage struct {
	visited    map[string]bool        // files, and the folders of kustomizations and charts
	failed     map[string]bool        // files and folders whose objects are missing, even if they were visited
	charts     map[string]chartUse    // by a key that is equal in all revisions
	rootCharts map[string]bool        // those that are roots
	opaque     map[string]opaqueInput // by a key that is equal in all revisions
	selected   map[string]bool        // keys of labels that policies name
	judged     map[string]bool        // files of the policies in the result

	editsRemote map[string]bool // the kustomizations and patches of builds with a remote base or chart

	releases map[string]func() Release // of remote charts
}

// opaqueInput is what the repository says about something that is not rendered, such as the
// version and the values of a remote chart.
type opaqueInput struct {
	name, file string
	line       int
	content    any
	why        opacity

	release, namespace string // of the pods of a remote source; empty: not known
	besidePolicies     bool   // an uncoveredPod is rendered together with some
}

// opacity is the reason why an input is opaque.
type opacity int

const (
	remoteSource opacity = iota
	otherCluster         // a policy for another destination
	forOperator          // a custom resource, which may have settings for policies
	partialChart         // the values of a chart of which templates were left out
	installRules         // the annotations that say whether a policy is installed
	uncoveredPod         // the interfaces of a workload that no policy covers
)

func newCoverage() coverage {
	return coverage{
		visited:    map[string]bool{},
		failed:     map[string]bool{},
		charts:     map[string]chartUse{},
		rootCharts: map[string]bool{},
		opaque:     map[string]opaqueInput{},
		selected:   map[string]bool{},
		judged:     map[string]bool{},
		releases:   map[string]func() Release{},

		editsRemote: map[string]bool{},
	}
}

func (v coverage) include(other coverage) {
	maps.Copy(v.visited, other.visited)
	maps.Copy(v.failed, other.failed)
	maps.Copy(v.charts, other.charts)
	maps.Copy(v.rootCharts, other.rootCharts)
	maps.Copy(v.opaque, other.opaque)
	maps.Copy(v.releases, other.releases)
	maps.Copy(v.editsRemote, other.editsRemote)
}

// withEnvironments returns the coverage of a comparison that has also looked at other environments.
// What fails in one of those counts as not visited by it.
func (v coverage) withEnvironments(others []*Result) coverage {
	if len(others) == 0 {
		return v
	}

	all := newCoverage()
	for i, other := range others {
		for name := range other.visited {
			if !other.hasFailed(name) {
				all.visited[name] = true
			}
		}
		for key, input := range other.opaque {
			all.opaque[fmt.Sprint(key, " in ", i)] = input
		}
		maps.Copy(all.charts, other.charts)
		maps.Copy(all.selected, other.selected)
		if len(other.judged) > 0 {
			maps.Copy(all.editsRemote, other.editsRemote)
		}
	}

	all.include(v)
	maps.Copy(all.selected, v.selected)
	maps.DeleteFunc(all.opaque, func(_ string, input opaqueInput) bool { return input.why == otherCluster })
	return all
}

// onlyInIdle returns the files that only those other environments visit which have no policies.
func (v coverage) onlyInIdle(others []*Result) map[string]bool {
	idle, judged := map[string]bool{}, map[string]bool{}
	maps.Copy(judged, v.visited)
	for _, other := range others {
		if len(other.judged) == 0 {
			maps.Copy(idle, other.visited)
		} else {
			maps.Copy(judged, other.visited)
		}
	}
	maps.DeleteFunc(idle, func(name string, _ bool) bool { return judged[name] })
	return idle
}

// hasFailed reports whether a file, or a folder above it, could not be rendered.
func (v coverage) hasFailed(name string) bool {
	return v.failed[name] || (name != filepath.Dir(name) && v.hasFailed(filepath.Dir(name)))
}

// noteRemote records a deployer whose source is remote, with values that it takes from elsewhere.
func (c *cluster) noteRemote(o *object, part, name string, content ...any) {
	c.gap(Remote, o.file, o.Node.Line, name)
	c.opaque[o.id("")+"/"+part] = opaqueInput{
		name:    o.Kind() + " " + o.Name(),
		file:    o.file,
		line:    o.Node.Line,
		content: content,
		why:     remoteSource,

		release:   o.Name(),
		namespace: targetNamespace(o),
	}
}

// targetNamespace returns where a deployer puts the objects that name no namespace.
func targetNamespace(o *object) string {
	if o.Kind() == "HelmRelease" {
		return cmp.Or(o.Text("spec", "targetNamespace"), o.Namespace())
	}
	return cmp.Or(o.Text("spec", "targetNamespace"), o.Text("spec", "destination", "namespace"))
}

// noteRemoteOfFile records a remote chart or base that a file names.
func (c *cluster) noteRemoteOfFile(file, release, name string, content ...any) {
	c.gap(Remote, file, 0, name)
	c.opaque[relative(c.dir, file)+"/"+release+"/"+name] = opaqueInput{name: name, file: file, content: content, why: remoteSource}
}

// noteEditors records the files of a build that may change its remote objects: all that bring none of their own.
func (b *build) noteEditors(objects []*object) {
	hasObjects := map[string]bool{}
	for _, o := range objects {
		hasObjects[o.file] = true
	}

	for _, file := range b.files {
		if isKustomization(file) || (!hasObjects[file] && b.isPatch(file)) {
			b.editsRemote[file] = true
		}
	}
}

// isPatch tells patches from the data of a generator.
func (b *build) isPatch(file string) bool {
	return slices.ContainsFunc(b.source(file), func(o *object) bool {
		return o.Kind() != "" || (o.Node.Kind == yaml.SequenceNode && len(o.Node.Content) > 0 && manifests.KeyIndex(o.Node.Content[0], "op") >= 0)
	})
}

// noteOpaque records the spec of an object. where is empty for the cluster that is read.
func (c *cluster) noteOpaque(o *object, where string, why opacity) {
	content := []any{manifests.PlainValue(manifests.Field(o.Node, "spec")), manifests.PlainValue(manifests.Field(o.Node, "specs"))}
	c.opaque[o.id(c.Namespace)+where] = opaqueInput{
		name:    o.Kind() + " " + o.Name() + where,
		file:    o.file,
		line:    o.Node.Line,
		content: content,
		why:     why,
	}
}

// noteHook also records a policy that is no hook, so that a lost annotation differs from a removed policy.
func (c *cluster) noteHook(o *object) {
	rules := map[string]any{}
	for key, value := range chartalone.InstallRules(stringMap(manifests.Field(o.Node, "metadata", "annotations"))) {
		rules[key] = value
	}

	input := opaqueInput{name: o.Kind() + " " + o.Name(), file: o.file, line: o.Node.Line, why: installRules}
	if len(rules) > 0 {
		input.content = rules
	}
	c.opaque[o.id(c.Namespace)+" as a hook"] = input
}

// noteObject records what a comparison needs to know about an object of the result.
func (c *cluster) noteObject(o *object) {
	switch skipped := slices.Contains(c.SkipKinds, o.Kind()); {
	case o.IsPolicy() && skipped && !slices.Contains([]string{"networking.k8s.io", "cilium.io"}, o.Group()):
		// The reader leaves it out.
	case o.IsPolicy():
		c.judged[o.file] = true
		c.noteHook(o)
		manifests.EachScalar(o.Node, "", func(key string, n *yaml.Node) {
			if key == "matchLabels" || key == "key" {
				c.selected[n.Value[strings.Index(n.Value, ":")+1:]] = true
			}
		})
	case !skipped && strings.Contains(o.Group(), ".") && !strings.HasSuffix(o.Group(), ".k8s.io") && o.Group() != "cilium.io":
		c.noteOpaque(o, "", forOperator)
	}
}
