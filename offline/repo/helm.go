package repo

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	"helm.sh/helm/v4/pkg/ignore"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

const (
	maxChartBytes = 100 << 20
	absentChart   = "weir/absent" // the annotation of an empty chart that stands for a remote one; its value is the version
)

// defaultKubeVersion is that of Weir's client libraries; helm template takes that of its own.
const defaultKubeVersion = "v1.37.0"

// ChartSettings holds the settings of one release. Empty fields have the defaults of helm template.
type ChartSettings struct {
	name, namespace string
	Values          map[string]any
	kubeVersion     string
	apiVersions     []string
	skipCRDs        bool
	lenient         bool           // it answers required and fail, and goes on without failing templates that make no policy
	defaults        map[string]any // in place of the chart's values.yaml, unless nil
}

// ChartUse is a release of the chart in a folder.
type ChartUse struct {
	ChartSettings
	dir   string
	Chart string   // dir, from the folder that is read
	Key   string   // among the releases of the chart
	By    Coverage // of the rendering; it tells what has failed

	Forced map[string]any // see forcedSwitches
}

// Works reports whether the release could be rendered.
func (u ChartUse) Works() bool { return !u.By.HasFailed(u.dir) }

// IsRoot reports whether the chart is rendered although nothing in the repository installs it.
func (u ChartUse) IsRoot() bool { return u.By.RootCharts[u.dir] }

// templateError is the failure of a chart that could be loaded, and whose change can therefore be judged alone.
type templateError struct {
	error
	chart string
}

func (e *templateError) Unwrap() error { return e.error }

// chartFiles loads a chart and its dependencies. Helm's own loader would follow links out of the repository.
type chartFiles struct {
	*cluster
	paths map[*common.File]string // of the templates
	open  []string                // the folders that are being loaded
	bytes int

	lenient bool // it goes on without the local dependencies and further files that are missing
}

// helm renders a chart with the values of a release and those of the user.
func (c *cluster) helm(dir string, r ChartSettings) ([]*object, error) {
	if _, err := common.ParseKubeVersion(cmp.Or(r.kubeVersion, defaultKubeVersion)); err != nil {
		return nil, fmt.Errorf("kubeVersion %q: %w", r.kubeVersion, err)
	}

	forced := c.forcedSwitches(r.Values)
	r.Values = mergeValues(r.Values, c.values)
	use := ChartUse{ChartSettings: r, dir: dir, Chart: relative(c.dir, dir), By: c.Coverage, Forced: forced}
	use.Key = fmt.Sprintf("%q", []any{r.name, r.namespace, c.OwnValues, c.Destination, c.chartValues[dir]})
	c.ChartUses[use.Chart+use.Key] = use
	if c.Alone {
		return c.helmAlone(dir, r)
	}

	objects, err := c.renderChart(dir, r, nil)
	if err != nil {
		c.failed[dir] = true
	}
	return objects, err
}

// renderChart checks no schema, because a schema may refer to a URL. edit may be nil.
func (c *cluster) renderChart(dir string, r ChartSettings, edit func(*chart.Chart)) (out []*object, err error) {
	files := &chartFiles{cluster: c, paths: map[*common.File]string{}}
	ch, err := files.load(dir)
	if err != nil || ch.Metadata.Type == "library" {
		return nil, err
	}
	ch = r.withDefaults(ch)
	values := mergeValues(r.Values) // Helm changes them
	if err := chartutil.ProcessDependencies(ch, values); err != nil {
		return nil, err
	}
	templates := map[string]*common.File{}
	absent := listTemplates(ch, templates)

	if edit != nil {
		edit(ch)
	}
	top, err := commonutil.ToRenderValuesWithSchemaValidation(ch, values, c.releaseOptions(r), c.capabilities(r), true)
	if err != nil {
		return nil, err
	}
	merged, _ := top["Values"].(common.Values)
	c.noteAbsent(dir, r.name, ch, merged)

	markTemplates(ch)
	helm := engine.Engine{CustomTemplateFuncs: steadyFunctions()}
	if r.lenient {
		maps.Copy(helm.CustomTemplateFuncs, lenientFunctions)
	}
	texts, leftOut, err := c.renderTemplates(helm, c.PartialCharts || r.lenient, ch, top, templates, fmt.Sprintf("the chart %q in %s", ch.Name(), c.shown(dir)))
	if err != nil {
		return nil, aloneOrNot(dir, templates, renderError(err, absent))
	}
	for _, name := range leftOut {
		file := files.paths[templates[name]]
		c.failed[file] = true
		c.gap(Skipped, file, 0, "")
		c.Opaque[relative(c.dir, dir)+"/"+r.name] = OpaqueInput{
			Name:    "chart " + ch.Name(),
			File:    dir,
			Content: mergeValues(merged),
			Why:     PartialChart,
		}
	}

	for _, crd := range ch.CRDObjects() { // Helm installs whatever lies in crds/
		if docs, _ := parse(crd.File.Data, ""); !r.skipCRDs && slices.ContainsFunc(docs, (*object).IsPolicy) {
			texts[crd.Filename] = string(crd.File.Data)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if strings.HasSuffix(name, "NOTES.txt") || strings.HasSuffix(name, markSuffix) {
			continue
		}

		template := cmp.Or(templates[name], &common.File{})
		file := cmp.Or(files.paths[template], filepath.Join(dir, strings.TrimPrefix(name, ch.Name())))
		objects, err := parseRendered(texts[name], file)
		c.Visited[file] = true
		if err != nil {
			c.fail(file, 0, aloneOrNot(dir, templates, err))
		} else if yamltext.PolicyKindLine.Match(template.Data) && !slices.ContainsFunc(objects, (*object).IsPolicy) {
			c.gap(Unused, file, 0, "turned off by the chart's values (see --set and --values)")
		}

		for _, o := range objects {
			setLine(o.Node, lineOfKind(template.Data, o.Kind()))
			o.DefaultNamespace = r.namespace
			out = append(out, o)
		}
	}
	return out, nil
}

// aloneOrNot makes a templateError, unless the chart deploys other things, which would stay unread with it.
func aloneOrNot(dir string, templates map[string]*common.File, err error) error {
	for _, t := range templates {
		if yamltext.Contains(t.Data, "fluxcd.", "argoproj.io/") && deployerKind.Match(t.Data) && !yamltext.Contains(t.Data, "CustomResourceDefinition") {
			return err
		}
	}
	return &templateError{err, dir}
}

func (t *tree) capabilities(r ChartSettings) *common.Capabilities {
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *t.kubeVersion
	if own, err := common.ParseKubeVersion(r.kubeVersion); err == nil {
		capabilities.KubeVersion = *own
	}

	// Charts ask for these before they render a policy, and a cluster with Weir has them.
	capabilities.APIVersions = slices.Concat(capabilities.APIVersions, t.APIVersions, r.apiVersions, []string{
		"networking.k8s.io/v1/NetworkPolicy",
		"cilium.io/v2",
		"cilium.io/v2/CiliumNetworkPolicy",
		"cilium.io/v2/CiliumClusterwideNetworkPolicy",
	})
	return capabilities
}

func (t *tree) releaseOptions(r ChartSettings) common.ReleaseOptions {
	return common.ReleaseOptions{
		Name:      cmp.Or(r.name, "release-name"),
		Namespace: cmp.Or(r.namespace, t.Namespace),
		Revision:  1,
		IsInstall: true,
	}
}

// noteAbsent records the remote dependencies of a chart, with their versions and values.
func (c *cluster) noteAbsent(dir, release string, ch *chart.Chart, values map[string]any) {
	if version := ch.Metadata.Annotations[absentChart]; version != "" {
		c.noteChartOfFile(filepath.Join(dir, "Chart.yaml"), release, ch.Name(), version, mergeValues(values))
		c.noteDependency(dir, ch.Name(), values)
	}
	for _, d := range ch.Dependencies() {
		own, _ := values[d.Name()].(map[string]any)
		c.noteAbsent(dir, release, d, own)
	}
}

// parseRendered returns the objects in the output of a template.
func parseRendered(text, file string) (out []*object, err error) {
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("the template gives more than %d MiB", maxFileBytes>>20)
	}
	for part := range k8s.HelmSections(strings.TrimSpace(text)) {
		objects, err := parse([]byte(part+"\n"), file)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			keepLastKeys(o.Node)
		}
		out = append(out, objects...)
	}
	return out, nil
}

func renderError(err error, absent []string) error {
	const longest = 400 // a template that includes itself repeats its name 1,000 times
	text := strings.Join(strings.Fields(err.Error()), " ")
	if len(text) > longest {
		text = text[:longest/2] + " ... " + text[len(text)-longest/2:]
	}

	fix := "give missing values with --set or --values, or describe the cluster with --kube-version and --api-versions"
	if len(absent) > 0 {
		fix = "fetch " + strings.Join(absent, ", ") + " with helm dependency build"
	}
	return &fixableError{cause: "helm: " + text, fix: fix}
}

// listTemplates collects templates by the names that the engine gives them. It returns the
// dependencies that are enabled but not in the repository.
func listTemplates(ch *chart.Chart, into map[string]*common.File) (absent []string) {
	if ch.Metadata.Annotations[absentChart] != "" {
		absent = append(absent, ch.Name())
	}
	for _, t := range ch.Templates {
		into[path.Join(ch.ChartFullPath(), t.Name)] = t
	}
	for _, d := range ch.Dependencies() {
		absent = append(absent, listTemplates(d, into)...)
	}
	return absent
}

// enter resolves a folder and refuses a cycle. The caller must call leave.
func (f *chartFiles) enter(dir string) (string, error) {
	dir, err := f.resolve(dir)
	if err == nil && slices.Contains(f.open, dir) {
		err = fmt.Errorf("cycle detected: %s includes itself", f.shown(dir))
	}
	f.open = append(f.open, dir)
	return dir, err
}

func (f *chartFiles) leave() { f.open = f.open[:len(f.open)-1] }

func (f *chartFiles) load(dir string) (*chart.Chart, error) {
	dir, err := f.enter(dir)
	defer f.leave()
	if err != nil {
		return nil, err
	}
	f.Visited[dir] = true

	text, _ := f.read(filepath.Join(dir, ignore.HelmIgnore)) // it is optional
	rules, err := ignore.Parse(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	rules.AddDefaults()

	files, err := f.list(dir, "", rules)
	if err != nil {
		return nil, err
	}
	ch, err := loader.LoadFiles(files)
	if err != nil {
		return nil, fmt.Errorf("helm: %w", err)
	}
	return ch, f.complete(ch, dir)
}

// complete adds the dependencies that the folder charts lacks.
func (f *chartFiles) complete(ch *chart.Chart, dir string) (err error) {
	for _, t := range ch.Templates {
		file := filepath.Join(dir, t.Name)
		f.paths[t] = file
		f.Visited[file] = true
		if yamltext.Contains(t.Data, ".Files.") {
			for _, other := range ch.Files {
				if first, _, _ := strings.Cut(other.Name, "/"); yamltext.Contains(t.Data, `"`+first) {
					f.Visited[filepath.Join(dir, other.Name)] = true
				}
			}
		}
	}
	f.Visited[filepath.Join(dir, "values.yaml")] = true
	f.Visited[filepath.Join(dir, "Chart.yaml")] = true

	for _, sub := range ch.Dependencies() {
		if err := f.complete(sub, f.subchartFolder(dir, sub.Name())); err != nil {
			return err
		}
	}

	for _, d := range ch.Metadata.Dependencies {
		i := slices.IndexFunc(ch.Dependencies(), func(sub *chart.Chart) bool { return sub.Name() == d.Name })
		if i >= 0 && ch.Dependencies()[i].Metadata.Annotations[absentChart] == "" {
			continue
		}

		sub := &chart.Chart{Metadata: &chart.Metadata{
			Name:        d.Name,
			Version:     "0.0.0",
			Annotations: map[string]string{absentChart: cmp.Or(d.Version, "*")},
		}}
		local := f.localChart(dir, d)
		if local != "" && (!f.lenient || IsChart(local)) {
			sub, err = f.load(local)
			if err != nil {
				return err
			}
			f.noteOtherVersion(dir, d, sub)
		}
		if !strings.HasPrefix(d.Repository, "file://") || sub.Metadata.Annotations[absentChart] != "" {
			d.Version = sub.Metadata.Version
		}
		ch.AddDependency(sub)
	}
	return nil
}

// subchartFolder finds a subchart also in a folder of another name. For a packed one, the result does not exist.
func (f *chartFiles) subchartFolder(dir, name string) string {
	usual := filepath.Join(dir, "charts", name)
	if IsChart(usual) {
		return usual
	}

	entries, _ := os.ReadDir(filepath.Dir(usual)) // a packed chart has no folder
	for _, e := range entries {
		if folder := filepath.Join(dir, "charts", e.Name()); f.chartName(folder) == name {
			return folder
		}
	}
	return usual
}

// chartName is empty for a folder without a chart.
func (t *tree) chartName(dir string) string {
	text, _ := t.read(filepath.Join(dir, "Chart.yaml"))
	if documents, _ := parse(text, ""); len(documents) > 0 {
		return documents[0].Text("name")
	}
	return ""
}

// list reads the files of a folder that has the name prefix in its chart.
func (f *chartFiles) list(dir, prefix string, rules *ignore.Rules) (out []*archive.BufferedFile, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		file, name := filepath.Join(dir, e.Name()), path.Join(prefix, e.Name())
		info, err := os.Stat(file)
		if e.Name() == ".git" || f.excluded(file) || (err == nil && rules.Ignore(name, info)) || (err != nil && f.lenient) {
			continue
		}

		var text []byte
		var found []*archive.BufferedFile
		if err == nil && info.IsDir() {
			if file, err = f.enter(file); err == nil {
				found, err = f.list(file, name, rules)
			}
			f.leave()
		} else {
			text, err = f.read(file)
			found = append(found, &archive.BufferedFile{Name: name, Data: yamltext.UTF8(text)})
		}

		f.bytes += max(len(text), 4096)
		if f.bytes > maxChartBytes {
			return nil, fmt.Errorf("the chart has more than %d MiB", maxChartBytes>>20)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	return out, err
}
