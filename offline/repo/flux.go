package repo

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"helm.sh/helm/v4/pkg/strvals"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/weirnet/weir/offline/yamltext"
)

// reference names a source, a ConfigMap or a Secret.
type reference struct {
	Kind, Namespace, Name string
	ValuesKey, TargetPath string
	Optional, Literal     bool
}

// nextDeployer prefers the pending deployer that misses the fewest of its settings and
// sources, because another deployer may still bring them.
func (c *cluster) nextDeployer() (best int) {
	if i := slices.IndexFunc(c.pending, c.deploysItself); i >= 0 {
		return i // it may patch the others
	}

	fewest := -1
	for i, o := range c.pending {
		spec := yamltext.Field(o.Node, "spec")
		refs := slices.Concat(yamltext.Field(spec, "postBuild", "substituteFrom").Content, yamltext.Field(spec, "valuesFrom").Content,
			[]*yaml.Node{yamltext.Field(spec, "sourceRef"), yamltext.Field(spec, "chart", "spec", "sourceRef")})
		if chart := yamltext.Field(spec, "chartRef"); yamltext.Field(chart, "kind").Value != "OCIRepository" {
			refs = append(refs, chart)
		}

		missing := 0
		for _, ref := range refs {
			kind, name := yamltext.Field(ref, "kind").Value, yamltext.Field(ref, "name").Value
			if name != "" && c.find(kind, cmp.Or(yamltext.Field(ref, "namespace").Value, o.Namespace()), name) == nil {
				missing++
				if kind != "ConfigMap" && kind != "Secret" && name != "flux-system" {
					missing += 100 // without its source, nothing tells which files are meant
				}
			}
		}

		if missing == 0 {
			return i
		}
		if fewest < 0 || missing < fewest {
			best, fewest = i, missing
		}
	}
	return best
}

func (c *cluster) deploysItself(o *object) bool {
	path := o.Text("spec", "path")
	if !o.bootstrap || path == "" {
		return false
	}
	return strings.Contains("/"+relative(c.top, o.file), "/"+strings.Trim(path, "./")+"/")
}

// sourceURL returns "" for a source that is taken to be this repository: that of Flux's
// bootstrap, and one that the repository does not define.
func (c *cluster) sourceURL(o *object, ref reference) string {
	if bootstrap := c.find("GitRepository", "", "flux-system"); bootstrap != nil {
		c.ownURL = canonicalURL(bootstrap.Text("spec", "url"))
	}
	if source := c.find(ref.Kind, cmp.Or(ref.Namespace, o.Namespace()), ref.Name); source != nil && ref.Name != "flux-system" {
		return cmp.Or(source.Text("spec", "url"), source.Text("spec", "endpoint"))
	}
	return ""
}

// data returns the entries of a ConfigMap or Secret. An encrypted one has the value ${KEY}.
func (c *cluster) data(namespace string, ref reference) map[string]string {
	out := map[string]string{}
	o := c.find(ref.Kind, namespace, ref.Name)
	if o == nil {
		return out
	}

	for _, section := range []string{"data", "stringData"} {
		for key, value := range stringMap(yamltext.Field(o.Node, section)) {
			if strings.HasPrefix(value, "ENC[") {
				value = "${" + key + "}"
			} else if plain, err := base64.StdEncoding.DecodeString(value); err == nil && ref.Kind == "Secret" && section == "data" {
				value = string(plain)
			}
			out[key] = value
		}
	}
	return out
}

func stringMap(n *yaml.Node) map[string]string {
	out := map[string]string{}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		out[n.Content[i].Value] = n.Content[i+1].Value
	}
	return out
}

// overlay is what Flux and Argo CD add to a kustomization.
type overlay struct {
	NamePrefix, NameSuffix string
	Patches                []types.Patch
	Components             []string

	IgnoreMissingComponents bool
}

func (v overlay) apply(k *types.Kustomization, dir, namespace string, labels types.Label) {
	k.Namespace = cmp.Or(namespace, k.Namespace)
	k.NamePrefix = cmp.Or(v.NamePrefix, k.NamePrefix)
	k.NameSuffix = cmp.Or(v.NameSuffix, k.NameSuffix)
	k.Patches = append(k.Patches, v.Patches...)
	for _, name := range v.Components {
		if !v.IgnoreMissingComponents || remoteBase.MatchString(name) || exists(filepath.Join(dir, name)) {
			k.Components = append(k.Components, name)
		}
	}
	if len(labels.Pairs) > 0 {
		k.Labels = append(k.Labels, labels)
	}
}

func (c *cluster) fluxKustomization(o *object) ([]*object, error) {
	var spec struct {
		overlay
		Path, TargetNamespace string
		SourceRef             reference
		PostBuild             *struct{ SubstituteFrom []reference }
	}
	if err := decode(yamltext.Field(o.Node, "spec"), &spec); err != nil {
		return nil, err
	}

	from, err := c.locateForFlux(o, spec.SourceRef, spec.Path)
	if from.dir == "" {
		return nil, err
	}

	objects, err := c.kustomize(from.dir, func(_ *build, k *types.Kustomization) {
		spec.apply(k, from.dir, spec.TargetNamespace, types.Label{})
	})
	if err != nil {
		c.fail(from.dir, 0, err)
	}
	err = c.keepToSource(o, from, objects)

	setMetadata(objects, yamltext.Field(o.Node, "spec", "commonMetadata"))
	if spec.PostBuild != nil {
		c.postBuild(o, spec.PostBuild.SubstituteFrom, objects)
	}
	return c.deployedTo(fluxDestination(o), objects), err
}

func fluxDestination(o *object) string {
	return cmp.Or(o.Text("spec", "kubeConfig", "secretRef", "name"), o.Text("spec", "kubeConfig", "configMapRef", "name"))
}

// setMetadata gives objects the labels and annotations of common, which overrule their own.
func setMetadata(objects []*object, common *yaml.Node) {
	for _, o := range objects {
		metadata := yamltext.Field(o.Node, "metadata")
		given := yamltext.Clone(common)
		setLine(given, metadata.Line)

		for _, key := range []string{"labels", "annotations"} {
			merged := yamltext.Field(given, key)
			if merged.Kind != yaml.MappingNode || metadata.Kind != yaml.MappingNode {
				continue
			}

			if i := yamltext.KeyIndex(metadata, key); i >= 0 {
				yamltext.AddMissing(merged, metadata.Content[i+1])
				metadata.Content[i+1] = merged
			} else {
				metadata.Content = append(metadata.Content, given.Content[yamltext.KeyIndex(given, key)], merged)
			}
		}
	}
}

// postBuild substitutes the variables of a Flux Kustomization in its objects.
func (c *cluster) postBuild(o *object, from []reference, objects []*object) {
	const switchKey = "kustomize.toolkit.fluxcd.io/substitute"
	vars := map[string]string{}
	for _, ref := range from {
		maps.Copy(vars, c.data(o.Namespace(), ref))
	}
	maps.Copy(vars, stringMap(yamltext.Field(o.Node, "spec", "postBuild", "substitute")))
	maps.Copy(vars, c.Vars)

	for name, value := range vars {
		vars[name] = strings.ReplaceAll(value, "\n", "")
	}
	for _, built := range objects {
		if built.Text("metadata", "labels", switchKey) != "disabled" && built.Text("metadata", "annotations", switchKey) != "disabled" {
			substitute(built.Node, vars)
		}
	}
}

// fluxChart is the spec of a HelmChart.
type fluxChart struct {
	Chart                    string
	SourceRef                reference
	ValuesFiles              []string
	IgnoreMissingValuesFiles bool
}

// chartOf returns the chart that a HelmRelease describes or refers to.
func (c *cluster) chartOf(o *object) (chart fluxChart, err error) {
	var ref reference
	if err := decode(yamltext.Field(o.Node, "spec", "chartRef"), &ref); err != nil {
		return chart, err
	}

	switch named := c.find(ref.Kind, cmp.Or(ref.Namespace, o.Namespace()), ref.Name); {
	case ref.Kind == externalArtifact && named != nil:
		chart.SourceRef = ref
	case ref.Kind == "HelmChart" && named != nil:
		c.noteUnreadFields(named)
		err = decode(yamltext.Field(named.Node, "spec"), &chart)
		chart.SourceRef.Namespace = named.Namespace()
	case o.Text("spec", "chart", "spec", "sourceRef", "kind") == "GitRepository":
		err = decode(yamltext.Field(o.Node, "spec", "chart", "spec"), &chart)
	}
	return chart, err
}

// chartDefaults returns the values that Flux packs in place of the chart's values.yaml, or nil.
func (c *cluster) chartDefaults(o *object, chart fluxChart, from fluxFolder) (map[string]any, error) {
	if from.artifact != nil {
		return c.readValues(from.dir, from.valuesFiles...)
	}
	if len(chart.ValuesFiles) == 0 {
		return nil, nil
	}

	base, _ := c.baseOf(o, chart.Chart)
	isIgnored := func(name string) bool { return chart.IgnoreMissingValuesFiles && !exists(filepath.Join(base, name)) }
	return c.readValuesBy(parseFirstDocument, base, slices.DeleteFunc(chart.ValuesFiles, isIgnored)...)
}

// skipsCRDs reports whether neither the installation nor an upgrade of a HelmRelease applies the folder crds.
func skipsCRDs(o *object) bool {
	atInstall := o.Text("spec", "install", "crds") == "Skip" || o.Text("spec", "install", "skipCRDs") == "true"
	return atInstall && cmp.Or(o.Text("spec", "upgrade", "crds"), "Skip") == "Skip"
}

func (c *cluster) helmRelease(o *object) ([]*object, error) {
	chart, err := c.chartOf(o)
	if err != nil {
		return nil, err
	}
	if kind := chart.SourceRef.Kind; kind != "GitRepository" && kind != externalArtifact {
		c.noteRemoteChart(o, "", "HelmRelease "+o.Name(), c.fluxChartName(o), c.remoteSettings(o)...)
		c.noteFluxRelease(o)
		return nil, nil
	}

	var spec struct {
		ReleaseName, TargetNamespace string
		Values                       map[string]any
		ValuesFrom                   []reference
		PostRenderers                []struct{ Kustomize overlay }
	}
	if err := decode(yamltext.Field(o.Node, "spec"), &spec); err != nil {
		return nil, err
	}

	from, err := c.locateForFlux(o, chart.SourceRef, chart.Chart)
	dir := from.dir
	if dir == "" {
		return nil, err
	}

	defaults, err := c.chartDefaults(o, chart, from)
	if err != nil {
		return nil, err
	}
	values, err := c.releaseValues(o, spec.ValuesFrom, spec.Values)
	if err != nil {
		return nil, err
	}

	name := cmp.Or(spec.ReleaseName, strings.TrimPrefix(spec.TargetNamespace+"-"+o.Name(), "-"))
	namespace := cmp.Or(spec.TargetNamespace, o.Namespace())
	objects, err := c.helm(dir, ChartSettings{
		name:      name,
		namespace: namespace,
		Values:    mergeValues(defaults, values),
		defaults:  defaults,
		skipCRDs:  skipsCRDs(o),
	})
	for i := 0; err == nil && i < len(spec.PostRenderers); i++ {
		objects, err = c.kustomize(dir, func(b *build, k *types.Kustomization) {
			*k = types.Kustomization{Resources: []string{b.addVirtual(dir, objects)}, Patches: spec.PostRenderers[i].Kustomize.Patches}
		})
	}

	err = cmp.Or(c.keepToSource(o, from, objects), err)
	setMetadata(objects, yamltext.Field(o.Node, "spec", "commonMetadata"))
	for _, built := range objects {
		built.DefaultNamespace = namespace
	}
	return c.deployedTo(fluxDestination(o), objects), err
}

// remoteSettings returns the spec of a deployer with the values that its chart gets, the version of that chart,
// and the referenced values that cannot be merged.
func (c *cluster) remoteSettings(o *object) []any {
	var spec struct {
		ChartRef   reference
		Values     map[string]any
		ValuesFrom []reference
	}
	_ = decode(yamltext.Field(o.Node, "spec"), &spec) // a wrong reference brings no values

	plainSpec := yamltext.PlainValue(yamltext.Field(o.Node, "spec"))
	values, invalid := c.scratch().releaseValues(o, spec.ValuesFrom, spec.Values)
	if fields, ok := plainSpec.(map[string]any); ok && len(values) > 0 {
		fields["values"] = values
	}

	out := []any{plainSpec}
	if source := c.find(spec.ChartRef.Kind, cmp.Or(spec.ChartRef.Namespace, o.Namespace()), spec.ChartRef.Name); source != nil {
		out = append(out, yamltext.PlainValue(yamltext.Field(source.Node, "spec", "ref")))
		if source.Kind() == "HelmChart" {
			out = append(out, yamltext.PlainValue(yamltext.Field(source.Node, "spec")))
		}
	}
	for _, ref := range spec.ValuesFrom {
		key := cmp.Or(ref.ValuesKey, "values.yaml")
		text := c.data(o.Namespace(), ref)[key]
		if secret := c.find(ref.Kind, o.Namespace(), ref.Name); secret != nil && text == "${"+key+"}" {
			text = secret.Text("stringData", key) + secret.Text("data", key) // encrypted, but a change shows
		} else if invalid == nil {
			continue
		}
		out = append(out, map[string]any{cmp.Or(ref.TargetPath, "values"): text})
	}
	return out
}

// releaseValues merges in Flux's order: whole files, the inline values, then single values.
func (c *cluster) releaseValues(o *object, from []reference, inline map[string]any) (map[string]any, error) {
	var layers []map[string]any
	single := map[string]any{}
	for _, ref := range from {
		key := cmp.Or(ref.ValuesKey, "values.yaml")
		text, found := c.data(o.Namespace(), ref)[key]

		var values map[string]any
		var err error
		switch {
		case !found && ref.Optional:
		case !found || text == "${"+key+"}":
			c.gap(Remote, o.file, o.Node.Line, fmt.Sprintf("values in %s %s", ref.Kind, ref.Name))
		case ref.TargetPath != "" && ref.Literal:
			err = strvals.ParseLiteralInto(ref.TargetPath+"="+text, single)
		case ref.TargetPath != "":
			err = strvals.ParseInto(ref.TargetPath+"="+text, single)
		default:
			values, err = parseFirstDocument([]byte(text))
		}
		if err != nil {
			return nil, fmt.Errorf("the key %s of %s %s holds no valid values", key, ref.Kind, ref.Name) // err may quote a secret
		}
		layers = append(layers, values)
	}
	return mergeValues(append(layers, inline, single)...), nil
}
