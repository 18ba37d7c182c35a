package repo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gobwas/glob"
	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/offline/yamltext"
)

// generate runs a generator of an ApplicationSet that needs nothing but the repository.
func (c *cluster) generate(set *object, generator *yaml.Node) (out []parameters, err error) {
	kinds := stringMap(generator)
	delete(kinds, "selector")
	if len(kinds) != 1 {
		return nil, errors.New("each generator must be of exactly one kind")
	}

	kind := slices.Collect(maps.Keys(kinds))[0]
	spec := yamltext.Field(generator, kind)
	if yamltext.KeyIndex(spec, "template") >= 0 || yamltext.KeyIndex(spec, "elementsYaml") >= 0 || yamltext.Field(spec, "flatList").Value == "true" {
		return nil, errors.New("a generator with template, elementsYaml or flatList is not supported")
	}
	selector, err := selectorOf(generator)
	if err != nil {
		return nil, err
	}

	switch parts := yamltext.Field(spec, "generators").Content; {
	case kind == "list":
		err = decode(yamltext.Field(spec, "elements"), &out)
	case kind == "git":
		out, err = c.generateFromGit(set, spec)
	case kind == "clusters":
		set.selectsClusters = true
		out, err = c.generateClusters(set, spec)
	case kind == "merge" && len(parts) > 0:
		out, err = c.generateMerge(set, parts, yamltext.Field(spec, "mergeKeys").Content)
	case kind == "matrix" && len(parts) == 2:
		out, err = c.generateMatrix(set, parts)
	default:
		err = fmt.Errorf("the generator %s is not supported, so name its folders with --root", kind)
	}
	return slices.DeleteFunc(out, func(p parameters) bool { return !selector.Matches(flattened(p)) }), err
}

func selectorOf(n *yaml.Node) (labels.Selector, error) {
	var spec struct{ Selector metav1.LabelSelector }
	if err := decode(n, &spec); err != nil {
		return nil, err
	}
	return metav1.LabelSelectorAsSelector(&spec.Selector)
}

func flattened(p parameters) labels.Set {
	flat := labels.Set{}
	flatten("", p, flat)
	return flat
}

func asParameters(texts map[string]string) parameters {
	p := parameters{}
	for key, text := range texts {
		p[key] = text
	}
	return p
}

func (c *cluster) generateMatrix(set *object, factors []*yaml.Node) (out []parameters, err error) {
	rows, err := c.generate(set, factors[0])
	for _, row := range rows {
		second, err := fillTemplate(set, factors[1], row)
		if err != nil {
			return nil, err
		}
		columns, err := c.generate(set, second)
		if err != nil {
			return nil, err
		}
		for _, column := range columns {
			out = append(out, mergeValues(column, row))
		}
		if len(out) > maxDeployers {
			return nil, fmt.Errorf("the matrix has more than %d entries", maxDeployers)
		}
	}
	return out, err
}

// generateMerge returns the entries of the first generator, overridden by later ones with the same keys.
func (c *cluster) generateMerge(set *object, generators, keys []*yaml.Node) (out []parameters, err error) {
	index := map[string]int{}
	for n, generator := range generators {
		entries, err := c.generate(set, generator)
		if err != nil {
			return nil, err
		}
		for _, p := range entries {
			flat := flattened(p)
			id := ""
			for _, key := range keys {
				id += flat[key.Value] + "\n"
			}

			if set.Text("spec", "goTemplate") != "true" { // then "values.a" overrides the a in values
				p = asParameters(flat)
			}
			if n == 0 {
				index[id] = len(out)
				out = append(out, p)
			} else if i, found := index[id]; found {
				out[i] = mergeValues(out[i], p)
			}
		}
	}
	return out, nil
}

// generateClusters returns the one cluster that is read, if the selector matches it.
func (c *cluster) generateClusters(set *object, spec *yaml.Node) ([]parameters, error) {
	selector, err := selectorOf(spec)
	if err != nil {
		return nil, err
	}

	name := cmp.Or(c.Destination, inCluster)
	metadata := c.clusterMetadata(name)
	known := labels.Merge(stringMap(yamltext.Field(metadata, "labels")), c.ClusterLabels)
	if len(known) == 0 && !selector.Empty() {
		known = stringMap(yamltext.Field(spec, "selector", "matchLabels"))
		c.gap(Noted, c.dir, 0,
			"the labels of the cluster "+name+" are not known, so every ApplicationSet is taken to select it; give --destination and --cluster-label")
	} else {
		known[secretType] = "cluster"
		if !selector.Matches(known) {
			return nil, nil
		}
	}

	// With the name as its server, an Application has the same destination by either.
	p := parameters{
		"name":           name,
		"nameNormalized": normalize(name),
		"server":         name,
		"project":        "",
		"metadata": parameters{
			"labels":      asParameters(known),
			"annotations": asParameters(stringMap(yamltext.Field(metadata, "annotations"))),
		},
	}
	values, err := fillTemplate(set, yamltext.Field(spec, "values"), p)
	p["values"] = asParameters(stringMap(values))
	return []parameters{p}, err
}

const secretType = "argocd.argoproj.io/secret-type"

// clusterMetadata returns that of the Secret which registers a cluster with Argo CD, or an empty node.
func (c *cluster) clusterMetadata(name string) *yaml.Node {
	for _, o := range c.objects {
		if o.Text("metadata", "labels", secretType) != "cluster" {
			continue
		}
		if c.data(o.Namespace(), reference{Kind: "Secret", Name: o.Name()})["name"] == name {
			return yamltext.Field(o.Node, "metadata")
		}
	}
	return &yaml.Node{}
}

type pathPattern struct {
	Path    string
	Exclude bool
}

// selects reports whether a pattern includes a path and none excludes it.
func selects(patterns []pathPattern, name string, separators ...rune) (included bool) {
	for _, p := range patterns {
		if g, err := glob.Compile(path.Clean(p.Path), separators...); err == nil && g.Match(name) {
			included = !p.Exclude
			if p.Exclude {
				break
			}
		}
	}
	return included
}

func (c *cluster) generateFromGit(set *object, n *yaml.Node) (out []parameters, err error) {
	var spec struct {
		RepoURL, PathParamPrefix string
		Directories, Files       []pathPattern
	}
	if err := decode(n, &spec); err != nil {
		return nil, err
	}

	first, _, _ := strings.Cut(cmp.Or(append(spec.Directories, spec.Files...)...).Path, "*")
	base, found := c.baseOf(set, first+"*")
	if !c.isOwn(spec.RepoURL, found) {
		c.gap(Remote, set.file, set.Node.Line, "ApplicationSet "+set.Name())
		return nil, nil
	}
	c.noteRevision(set, first, yamltext.Field(n, "revision").Value)

	add := func(dir, file string, content parameters) error {
		p := parameters{"path": parameters{
			"path":               dir,
			"segments":           strings.Split(dir, "/"),
			"basename":           path.Base(dir),
			"basenameNormalized": normalize(path.Base(dir)),
			"filename":           file,
			"filenameNormalized": normalize(file),
		}}
		if spec.PathParamPrefix != "" {
			p = parameters{spec.PathParamPrefix: p}
		}

		p = mergeValues(content, p)
		values, err := fillTemplate(set, yamltext.Field(n, "values"), p)
		filled, _ := yamltext.PlainValue(values).(parameters) // most generators have none
		out = append(out, mergeValues(p, parameters{"values": filled}))
		return err
	}

	err = filepath.WalkDir(base, func(file string, e fs.DirEntry, err error) error {
		switch name := relative(base, file); {
		case err != nil || file == base:
			return err
		case e.IsDir() && e.Name()[0] == '.':
			return fs.SkipDir
		case e.IsDir() && selects(spec.Directories, name, '/'):
			return add(name, "", nil)
		case !e.IsDir() && selects(spec.Files, name):
			content, err := c.readValues(base, name)
			return cmp.Or(err, add(path.Dir(name), e.Name(), content))
		}
		return nil
	})
	return out, err
}
