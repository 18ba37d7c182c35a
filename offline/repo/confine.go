package repo

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

var (
	// remoteBase matches all that kustomize takes for a URL or a git repository.
	remoteBase = regexp.MustCompile(`(?i)^([^/\\]{2,}:|[a-z][a-z0-9-]*@|g.thub\.com/)`)
	// remoteFile also matches the form KEY=URL of generators.
	remoteFile = regexp.MustCompile(`(?i)^([^=\n]*=)?https?:`)
)

// isFileField reports whether kustomize, or one of its built-in plugins, loads the values of a key.
func isFileField(key string) bool {
	fields := []string{"path", "paths", "files", "env", "envs", "crds", "configurations", "patchesStrategicMerge", "targetFilePath"}
	return slices.ContainsFunc(fields, func(name string) bool { return strings.EqualFold(name, key) })
}

// confine removes from a kustomization all that kustomize would fetch or run, and records the gaps.
func (b *build) confine(file string, k *types.Kustomization) (err error) {
	dir := filepath.Dir(file)
	for _, list := range []*[]string{&k.Resources, &k.Components, &k.Generators, &k.Transformers, &k.Crds, &k.Configurations} {
		allowsInline := list == &k.Generators || list == &k.Transformers
		*list = slices.DeleteFunc(*list, func(entry string) bool {
			remote := remoteBase.MatchString(entry) && (!allowsInline || !isInline(entry))
			if remote {
				b.noteRemoteOfFile("", OpaqueInput{Name: entry, File: file}, entry)
			}
			left := remote || b.excluded(filepath.Join(dir, entry))
			b.partial = b.partial || left
			return left
		})
	}

	for _, entry := range slices.Concat(k.Resources, k.Components) {
		if name := filepath.Join(dir, entry); isDir(name) {
			if _, err := b.resolve(name); err != nil {
				return err
			}
		}
	}

	for i := range k.ConfigMapGenerator { // dashboards, as a rule
		g := &k.ConfigMapGenerator[i]
		if local := slices.DeleteFunc(g.FileSources, remoteFile.MatchString); len(local) < len(g.FileSources) {
			g.FileSources = local
			b.gap(Remote, file, 0, "files of ConfigMap "+g.Name)
		}
		b.dropIgnoredSources(file, &g.GeneratorArgs)
	}
	for i := range k.SecretGenerator {
		b.dropIgnoredSources(file, &k.SecretGenerator[i].GeneratorArgs)
	}

	k.Validators = nil // they change no object
	if k.Generators, err = b.builtinPlugins(file, k.Generators); err != nil {
		return err
	}
	if k.Transformers, err = b.builtinPlugins(file, k.Transformers); err != nil {
		return err
	}
	if err := b.inflateCharts(file, k); err != nil {
		return err
	}

	if err := checkFields(k); err != nil || !b.lenient {
		return err
	}

	k.Resources = slices.DeleteFunc(k.Resources, func(entry string) bool { return b.malformed(filepath.Join(dir, entry)) })
	return b.tolerateMissingTargets(dir, k)
}

// dropIgnoredSources lets a build go on without the files of a generator that are kept out of git, such as passwords.
func (b *build) dropIgnoredSources(file string, g *types.GeneratorArgs) {
	for _, sources := range []*[]string{&g.EnvSources, &g.FileSources} {
		*sources = slices.DeleteFunc(*sources, func(entry string) bool {
			name := entry[strings.Index(entry, "=")+1:]
			source := filepath.Join(filepath.Dir(file), name)
			if exists(source) || !b.isIgnoredByGit(source) {
				return false
			}

			b.gap(Noted, file, 0, g.Name+" is generated without "+name+", which git ignores")
			return true
		})
	}
}

// malformed records a gap for a file that is no YAML.
func (b *build) malformed(file string) bool {
	text, err := b.read(file)
	if err != nil {
		return false
	}
	if _, err = parse(text, file); err != nil {
		b.fail(file, 0, err)
	}
	return err != nil
}

func isInline(entry string) bool {
	return strings.Contains(entry, "\n") || strings.HasPrefix(entry, "{")
}

// checkFields refuses a URL in place of a file, and an inline patch that is oversize.
func checkFields(config any) error {
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}

	docs, err := parse(text, "")
	for _, d := range docs {
		yamltext.EachScalar(d.Node, "", func(key string, n *yaml.Node) {
			err = cmp.Or(err, checkAliases([]byte(n.Value)))
			if isFileField(key) && remoteFile.MatchString(n.Value) {
				err = fmt.Errorf("%s is not fetched, so copy it into the repository", n.Value)
			}
		})
	}
	return err
}

// builtinPlugins replaces the entries of generators or transformers by checked copies of those
// that are part of kustomize.
func (b *build) builtinPlugins(file string, entries []string) (out []string, err error) {
	for _, entry := range entries {
		configs, err := b.pluginConfigs(file, entry)
		if err != nil {
			return nil, err
		}
		for _, o := range configs {
			if o.Text("apiVersion") != "builtin" || o.Kind() == "HelmChartInflationGenerator" || yamltext.KeyIndex(o.Node, "items") >= 0 {
				b.partial = true
				if !slices.Contains(b.SkipKinds, o.Kind()) {
					b.plugins = append(b.plugins, o.Kind())
					b.addFailure(o.file, o.Node.Line, diagnosis.Parts{
						Cause: "the plugin " + o.Kind() + " is not run",
						Fix:   "if it makes and changes no policy, give --skip-kind " + o.Kind(),
					})
				}
				continue
			}
			if err := checkFields(yamltext.PlainValue(o.Node)); err != nil {
				return nil, err
			}
			out = append(out, b.addVirtual(filepath.Dir(file), []*object{o}))
		}
	}
	return out, nil
}

func (b *build) pluginConfigs(file, entry string) ([]*object, error) {
	name := filepath.Join(filepath.Dir(file), entry)
	if isInline(entry) || !isDir(name) {
		return b.inlineOrFile(file, entry)
	}
	dir, err := b.resolve(name)
	if err != nil {
		return nil, err
	}

	if slices.Contains(b.parents, dir) {
		return nil, fmt.Errorf("cycle detected: %s includes itself", b.shown(dir))
	}
	return (&build{cluster: b.cluster, dir: dir, parents: append(slices.Clip(b.parents), dir)}).run()
}

// inlineOrFile parses an entry of a kustomization that is YAML, or the name of a file.
func (b *build) inlineOrFile(file, entry string) ([]*object, error) {
	if isInline(entry) {
		return parse([]byte(entry), file)
	}
	name := filepath.Join(filepath.Dir(file), entry)
	text, err := b.read(name)
	if err != nil {
		return nil, err
	}
	b.Visited[name] = true
	return parse(text, name)
}

// inflateCharts renders the local charts of helmCharts, for which kustomize would run helm.
func (b *build) inflateCharts(file string, k *types.Kustomization) error {
	dir := filepath.Dir(file)
	home := filepath.Join(dir, cmp.Or(cmp.Or(k.HelmGlobals, &types.HelmGlobals{}).ChartHome, types.HelmDefaultHome))
	for _, h := range k.HelmCharts {
		chart := filepath.Join(home, h.Name)
		if h.Repo != "" && h.Version != "" {
			chart = filepath.Join(home, h.Name+"-"+h.Version, h.Name)
		}
		if h.Repo != "" && !IsChart(chart) {
			b.partial = true
			files := append([]string{h.ValuesFile}, h.AdditionalValuesFiles...)
			values := kustomizeValues(h, b.remoteValues(dir, h.ValuesFile), b.remoteValues(dir, h.AdditionalValuesFiles...))
			b.noteChartOfFile(file, h.ReleaseName, h.Name, h.Version, files, values)
			b.noteKustomizeRelease(file, h)
			continue
		}

		values, err := b.readValues(dir, cmp.Or(h.ValuesFile, relative(dir, filepath.Join(chart, "values.yaml"))))
		if err != nil && h.ValuesFile != "" {
			return err
		}
		more, err := b.readValues(dir, h.AdditionalValuesFiles...)
		if err != nil {
			return err
		}

		objects, err := b.helm(chart, ChartSettings{
			name:        h.ReleaseName,
			namespace:   cmp.Or(h.Namespace, k.Namespace),
			Values:      kustomizeValues(h, values, more),
			kubeVersion: h.KubeVersion,
			apiVersions: h.ApiVersions,
		})
		if err != nil {
			return err
		}
		k.Resources = append(k.Resources, b.addVirtual(dir, objects))
	}

	k.HelmCharts = nil
	k.HelmGlobals = nil
	k.HelmChartInflationGenerator = nil
	return nil
}

// tolerateMissingTargets lets a build succeed that changes objects which were left out. A patch
// with an explicit target may match nothing.
func (b *build) tolerateMissingTargets(dir string, k *types.Kustomization) error {
	var patches []types.Patch
	for _, p := range k.PatchesStrategicMerge { //nolint:staticcheck // repositories still use it
		patches = append(patches, types.Patch{Path: string(p)})
	}
	patches = append(patches, k.Patches...)
	k.Patches = nil
	k.PatchesStrategicMerge = nil //nolint:staticcheck // as above
	k.Replicas = nil

	for _, p := range patches {
		if p.Target != nil {
			k.Patches = append(k.Patches, p)
			continue
		}
		docs, err := b.inlineOrFile(KustomizationIn(dir), cmp.Or(p.Path, p.Patch))
		if err != nil {
			return err
		}
		for _, o := range docs {
			target := resid.NewResIdWithNamespace(resid.Gvk{Group: o.Group(), Kind: o.Kind()}, regexp.QuoteMeta(o.Name()), o.Namespace())
			k.Patches = append(k.Patches, types.Patch{
				Path:    b.addVirtual(dir, []*object{o}),
				Target:  &types.Selector{ResId: target},
				Options: p.Options,
			})
		}
	}

	changes := func(g types.GeneratorArgs) bool { return g.Behavior == "merge" || g.Behavior == "replace" }
	if b.remoteBelow(dir, map[string]bool{}) {
		k.ConfigMapGenerator = slices.DeleteFunc(k.ConfigMapGenerator, func(g types.ConfigMapArgs) bool { return changes(g.GeneratorArgs) })
		k.SecretGenerator = slices.DeleteFunc(k.SecretGenerator, func(g types.SecretArgs) bool { return changes(g.GeneratorArgs) })
	}
	return nil
}

// remoteBelow reports whether a kustomization or one of its bases names something remote.
func (b *build) remoteBelow(dir string, seen map[string]bool) bool {
	file := KustomizationIn(dir)
	if file == "" || seen[dir] {
		return false
	}
	seen[dir] = true
	bases, _ := b.references(dir)
	return slices.ContainsFunc(b.gaps, func(g Gap) bool { return g.Cause == Remote && g.File == b.shown(file) }) ||
		slices.ContainsFunc(bases, func(base string) bool { return b.remoteBelow(base, seen) })
}
