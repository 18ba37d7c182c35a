package repo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/gobwas/glob"
	"helm.sh/helm/v4/pkg/strvals"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/weirnet/weir/offline/yamltext"
)

// argoSource is a source of an Application.
type argoSource struct {
	RepoURL, Path, Chart, Ref string
	TargetRevision            any // YAML takes 1.2 for a number
	Plugin                    *struct{}
	Directory                 struct {
		Recurse          bool
		Include, Exclude string
	}
	Kustomize struct {
		overlay
		Namespace                                   string
		CommonLabels, CommonAnnotations             map[string]string
		CommonAnnotationsEnvsubst                   bool
		LabelWithoutSelector, LabelIncludeTemplates bool
	}
	Helm struct {
		ReleaseName, Values     string
		Namespace, KubeVersion  string
		ValueFiles, APIVersions []string
		SkipCRDs                bool
		ValuesObject            map[string]any
		IgnoreMissingValueFiles bool
		FileParameters          []struct{ Name, Path string }
		Parameters              []struct {
			Name, Value string
			ForceString bool
		}
	}
}

func (s argoSource) revision() string {
	if s.TargetRevision == nil {
		return ""
	}
	return fmt.Sprint(s.TargetRevision)
}

func (c *cluster) application(o *object) (out []*object, err error) {
	var spec struct {
		Source         argoSource
		Sources        []argoSource
		SourceHydrator *struct{ DrySource argoSource }
		Destination    struct{ Namespace string }
	}
	if err := decode(yamltext.Field(o.Node, "spec"), &spec); err != nil {
		return nil, err
	}
	if spec.SourceHydrator != nil {
		spec.Sources = []argoSource{spec.SourceHydrator.DrySource}
	} else if len(spec.Sources) == 0 {
		spec.Sources = []argoSource{spec.Source}
	}

	to := spec.Destination
	for _, s := range spec.Sources {
		objects, failed := c.renderSource(o, s, to.Namespace)
		out = append(withoutOverridden(out, objects, to.Namespace), objects...)
		err = errors.Join(err, failed)
	}
	for _, built := range out {
		built.DefaultNamespace = to.Namespace
	}

	if managed := yamltext.Field(o.Node, "spec", "syncPolicy", "managedNamespaceMetadata"); len(yamltext.Field(managed, "labels").Content) > 0 {
		namespace, failed := generated(o, fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %q}}", to.Namespace))
		if failed != nil {
			return nil, failed
		}
		setMetadata(namespace, managed)
		out = append(out, namespace...)
	}

	return c.deployedTo(argoDestination(o), out), err
}

// withoutOverridden removes the objects that a later source of an Application defines again.
func withoutOverridden(earlier, later []*object, namespace string) []*object {
	again := map[string]bool{}
	for _, o := range later {
		if o.Name() != "" && o.leftOutBy == "" {
			again[o.id(namespace)] = true
		}
	}
	return slices.DeleteFunc(earlier, func(o *object) bool { return again[o.id(namespace)] })
}

// expand fills in the variables of Argo CD's build environment.
func (s argoSource) expand(app *object, text string) string {
	if !strings.Contains(text, "$") {
		return text
	}

	commit := strings.Repeat("a", 40) // equal for both sides of a comparison
	known := map[string]string{
		"$":                                 "$",
		"ARGOCD_APP_NAME":                   app.Name(),
		"ARGOCD_APP_NAMESPACE":              app.Text("spec", "destination", "namespace"),
		"ARGOCD_APP_PROJECT_NAME":           app.Text("spec", "project"),
		"ARGOCD_APP_REVISION":               commit,
		"ARGOCD_APP_REVISION_SHORT":         commit[:7],
		"ARGOCD_APP_REVISION_SHORT_8":       commit[:8],
		"ARGOCD_APP_SOURCE_PATH":            s.Path,
		"ARGOCD_APP_SOURCE_REPO_URL":        s.RepoURL,
		"ARGOCD_APP_SOURCE_TARGET_REVISION": s.revision(),
	}

	return os.Expand(text, func(name string) string {
		value, found := known[name]
		if use := "${" + name + "}"; !found && strings.Contains(text, use) {
			return use // whatever installs the Application may fill it, so a policy that gets it asks for --var
		}
		return value
	})
}

func (s argoSource) expandValues(app *object, pairs map[string]string) map[string]string {
	out := map[string]string{}
	for key, value := range pairs {
		out[key] = s.expand(app, value)
	}
	return out
}

// argoDestination returns the name of the cluster to which an Application deploys.
func argoDestination(o *object) string {
	server := o.Text("spec", "destination", "server")
	if strings.HasPrefix(server, "https://kubernetes.default.svc") {
		server = inCluster
	}
	return cmp.Or(o.Text("spec", "destination", "name"), server)
}

func (c *cluster) renderSource(o *object, s argoSource, namespace string) ([]*object, error) {
	switch {
	case s.Chart != "":
		values, _ := s.withInlineValues(o, c.referencedValues(o, s)) // Argo CD deploys nothing if they are wrong

		// Charts make labels of the name of their release.
		release := map[string]any{"releaseName": cmp.Or(s.Helm.ReleaseName, o.Name())}
		c.noteRemoteChart(o, s.Chart, "chart "+s.Chart, path.Base(s.Chart), s.revision(), s.Helm.ValueFiles, values, release)
		c.noteArgoRelease(o, s)
		return nil, nil
	case s.Ref != "" && s.Path == "": // it only holds values
		c.noteRevision(o, "$"+s.Ref, s.revision())
		return nil, nil
	case s.RepoURL == "":
		return nil, errors.New("it has no source with a repoURL")
	}

	dir, err := c.locate(o, s.RepoURL, s.Path)
	if !c.isOwn(s.RepoURL, false) {
		c.noteRemote(o, "values of "+s.Path, o.Kind()+" "+o.Name(), c.referencedValues(o, s))
	}
	if dir == "" {
		return nil, err
	}
	c.noteRevision(o, s.Path, s.revision())
	if s.Plugin != nil {
		c.fail(o.file, o.Node.Line, fmt.Errorf("the plugin of Application %s is not run, so its folder is read without it", o.Name()))
	}

	for _, name := range []string{".argocd-source.yaml", ".argocd-source-" + o.Name() + ".yaml"} {
		for _, override := range c.source(filepath.Join(dir, name)) {
			c.Visited[filepath.Join(dir, name)] = true
			c.noteUnread(override, relative(c.dir, override.file), name, unreadOverrides(override))
			if err := decode(override.Node, &s); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}

	objects, err := c.renderFolder(o, s, dir, namespace)
	if err != nil {
		c.fail(dir, 0, err)
	}
	return objects, nil
}

// unreadOverrides accepts the Image Updater's spelling of forceString. Unlike in an Application, no schema removes it.
func unreadOverrides(o *object) map[string]any {
	unread := unreadFields(o.Node, knownFields("source"), "")
	maps.DeleteFunc(unread, func(field string, _ any) bool { return strings.HasSuffix(field, "].forcestring") })
	return unread
}

func (c *cluster) renderFolder(o *object, s argoSource, dir, namespace string) ([]*object, error) {
	// Options choose the tool. Only without them do the files tell.
	asksForHelm := IsChart(dir) && !reflect.ValueOf(s.Helm).IsZero()
	switch v := s.Kustomize; {
	case !reflect.ValueOf(s.Directory).IsZero():
		if KustomizationIn(dir) != "" || IsChart(dir) {
			c.Visited[dir] = true // so that it is no root of its own
		}
	case KustomizationIn(dir) != "" && !asksForHelm:
		if v.CommonAnnotationsEnvsubst {
			v.CommonAnnotations = s.expandValues(o, v.CommonAnnotations)
		}
		return c.kustomize(dir, func(_ *build, k *types.Kustomization) {
			k.CommonAnnotations = labels.Merge(k.CommonAnnotations, v.CommonAnnotations)
			v.apply(k, dir, v.Namespace, types.Label{
				Pairs:            s.expandValues(o, v.CommonLabels),
				IncludeSelectors: !v.LabelWithoutSelector,
				IncludeTemplates: v.LabelIncludeTemplates,
			})
		})
	case IsChart(dir):
		values, err := c.argoValues(o, s, dir)
		if err != nil {
			return nil, err
		}
		return c.helm(dir, ChartSettings{
			name:        cmp.Or(s.Helm.ReleaseName, o.Name()),
			namespace:   cmp.Or(s.Helm.Namespace, namespace),
			Values:      values,
			kubeVersion: s.Helm.KubeVersion,
			apiVersions: s.Helm.APIVersions,
			skipCRDs:    s.Helm.SkipCRDs,
		})
	}
	return c.argoDirectory(s, dir)
}

func (c *cluster) argoValues(o *object, s argoSource, dir string) (values map[string]any, err error) {
	if values, err = c.readValues(dir, c.argoValueFiles(o, s, dir)...); err != nil {
		return nil, err
	}

	values, err = s.withInlineValues(o, values)
	for _, p := range s.Helm.FileParameters {
		read := func([]rune) (any, error) {
			text, err := c.readBesideChart(dir, c.argoPath(o, s, dir, p.Path))
			return string(text), err
		}
		err = errors.Join(err, strvals.ParseIntoFile(p.Name+"="+p.Path, values, read))
	}
	return values, err
}

// withInlineValues adds the values and parameters that the Application itself holds. Its valuesObject replaces its text of values.
func (s argoSource) withInlineValues(app *object, ofFiles map[string]any) (values map[string]any, err error) {
	inline := s.Helm.ValuesObject
	if inline == nil {
		inline, err = parseValues([]byte(s.Helm.Values))
	}
	values = mergeValues(ofFiles, inline)

	for _, p := range s.Helm.Parameters {
		set := strvals.ParseInto
		if p.ForceString {
			set = strvals.ParseIntoString
		}
		p.Value = s.expand(app, p.Value)
		if !strings.HasPrefix(p.Value, "{") {
			p.Value = strings.NewReplacer(`\,`, `\,`, ",", `\,`).Replace(p.Value)
		}
		err = errors.Join(err, set(p.Name+"="+p.Value, values))
	}
	return values, err
}

// argoPath returns the path from the chart to a file or pattern that an Application names. A URL stays as it is.
func (c *cluster) argoPath(o *object, s argoSource, dir, name string) string {
	if ref, rest, _ := strings.Cut(name, "/"); strings.HasPrefix(ref, "$") && !strings.Contains(ref, "ARGOCD_APP_") {
		name = "/" + rest
	}
	name = s.expand(o, name)

	switch {
	case strings.HasPrefix(name, "/"): // from the top of a source
		name = name[1:]
		base, _ := c.baseOf(o, beforeWildcards(name))
		return relative(dir, filepath.Join(base, name))
	case remoteBase.MatchString(name):
		return name
	}
	return path.Clean(name)
}

// argoValueFiles returns their paths from the chart. A pattern stands for the files that no other entry gives.
func (c *cluster) argoValueFiles(o *object, s argoSource, dir string) (names []string) {
	var entries []string
	for _, name := range s.Helm.ValueFiles {
		entries = append(entries, c.argoPath(o, s, dir, name))
	}

	for _, entry := range entries {
		if remoteBase.MatchString(entry) || exists(filepath.Join(dir, entry)) {
			names = append(names, entry)
			continue
		}

		matched := c.filesMatching(dir, entry)
		if len(matched) == 0 && !s.Helm.IgnoreMissingValueFiles {
			names = append(names, entry) // its reader reports it
		}
		for _, name := range matched {
			if !slices.Contains(entries, name) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// beforeWildcards returns the folder in which a pattern starts, or the whole of a plain path.
func beforeWildcards(pattern string) string {
	if i := strings.IndexAny(pattern, "*?["); i >= 0 {
		return path.Dir(pattern[:i])
	}
	return pattern
}

// filesMatching returns paths from dir in Argo CD's order, in which the files of a folder come before its subfolders.
func (t *tree) filesMatching(dir, pattern string) (names []string) {
	for pending := []string{beforeWildcards(pattern)}; len(pending) > 0; {
		folder := pending[0]
		var entries []fs.DirEntry
		if target, err := t.resolve(filepath.Join(dir, folder)); err == nil {
			entries, _ = os.ReadDir(target) // what is no folder has no matches
		}

		var below []string
		for _, e := range entries {
			switch name := path.Join(folder, e.Name()); {
			case e.Name() == ".git":
			case e.IsDir():
				below = append(below, name)
			case matchesParts(pattern, strings.Split(name, "/")):
				names = append(names, relative(dir, filepath.Join(dir, name)))
			}
		}
		pending = slices.Concat(below, pending[1:])
	}
	return names
}

// readForArgo is readPlain, but heeds the marker by which a file asks to be skipped.
func (c *cluster) readForArgo(file string) ([]*object, error) {
	const marker = "+argocd:skip-file-rendering"
	objects, err := c.readPlain(file)
	if text, _ := c.read(file); !yamltext.Contains(text, marker) {
		return objects, err
	}

	for _, o := range objects {
		o.leftOutBy = marker
	}
	return objects, nil
}

func (c *cluster) argoDirectory(s argoSource, dir string) (out []*object, err error) {
	include, err := glob.Compile(cmp.Or(s.Directory.Include, "*"))
	if err != nil {
		return nil, fmt.Errorf("directory.include: %w", err)
	}
	exclude, err := glob.Compile(s.Directory.Exclude)
	if err != nil {
		return nil, fmt.Errorf("directory.exclude: %w", err)
	}

	err = filepath.WalkDir(dir, func(file string, e fs.DirEntry, err error) error {
		switch name := relative(dir, file); {
		case err != nil:
			return err
		case e.IsDir() && file != dir && (!s.Directory.Recurse || e.Name() == ".git"):
			return fs.SkipDir
		case e.IsDir() || !include.Match(name) || exclude.Match(name):
		case filepath.Ext(file) == ".jsonnet":
			c.fail(file, 0, errors.New("the file is Jsonnet, which is not rendered ("+ToolOf(file).Advice()+")"))
		case yamltext.HasExtension(file):
			objects, err := c.readForArgo(file)
			out = append(out, objects...)
			if err != nil {
				c.fail(file, 0, err)
			}
		}
		return nil
	})
	return out, err
}
