package repo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"github.com/gobwas/glob"
	"go.yaml.in/yaml/v3"
)

// parameters fill the template of an ApplicationSet or a ResourceSet once.
type parameters = map[string]any

var (
	placeholder = regexp.MustCompile(`\{\{[^{}]*\}\}`)
	notInName   = regexp.MustCompile(`[^a-z0-9.-]+`)
)

func normalize(name string) string {
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(name), "-"), "-.")
}

// execute runs a Go template without the functions that read the environment or the network.
func execute(text, left, right string, p parameters) (string, error) {
	if !strings.Contains(text, left) {
		return text, nil
	}
	t, err := template.New("").Delims(left, right).Funcs(sprig.HermeticTxtFuncMap()).Funcs(template.FuncMap{
		"inputs": func() parameters { return p }, "normalize": normalize, "slugify": normalize,
		"toYaml": func(v any) (string, error) {
			text, err := yaml.Marshal(v)
			return strings.TrimSuffix(string(text), "\n"), err
		},
	}).Parse(text)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = t.Execute(&out, p)
	return out.String(), err
}

// generated parses objects that have the place of the object that makes them.
func generated(by *object, text string) ([]*object, error) {
	objects, err := parse([]byte(text), by.file)
	for _, o := range objects {
		setLine(o.node, by.node.Line)
	}
	return objects, err
}

// resourceSet renders a ResourceSet of the Flux Operator.
func resourceSet(o *object) (out []*object, err error) {
	var spec struct {
		Inputs            []parameters
		InputsFrom        []struct{}
		InputStrategy     struct{ Name string }
		Resources         []any
		ResourcesTemplate string
	}
	if err := decode(field(o.node, "spec"), &spec); err != nil {
		return nil, err
	}
	if len(spec.InputsFrom) > 0 || spec.InputStrategy.Name == "Permute" || spec.ResourcesTemplate == "" && len(spec.Resources) == 0 {
		return nil, errors.New("only resources and resourcesTemplate with the object's own inputs are rendered")
	}
	for _, r := range spec.Resources {
		text, err := yaml.Marshal(r)
		if err != nil {
			return nil, err
		}
		spec.ResourcesTemplate += "\n---\n" + string(text)
	}
	if len(spec.Inputs) == 0 {
		spec.Inputs = []parameters{nil}
	}
	for _, p := range spec.Inputs {
		text, err := execute(spec.ResourcesTemplate, "<<", ">>", mergeValues(p, parameters{"provider": parameters{"kind": o.kind(), "name": o.name(), "namespace": o.namespace()}}))
		if err != nil {
			return nil, err
		}
		objects, err := generated(o, text)
		if err != nil {
			return nil, err
		}
		for _, made := range objects {
			if made.text("metadata", "annotations", "fluxcd.controlplane.io/reconcile") != "disabled" {
				out = append(out, made)
			}
		}
	}
	return out, nil
}

func (c *cluster) applicationSet(o *object) (out []*object, err error) {
	if o.text("spec", "templatePatch") != "" {
		c.fail(o.file, o.node.Line, fmt.Errorf("the templatePatch of ApplicationSet %s is not applied", o.name()))
	}
	head, err := generated(o, "{apiVersion: argoproj.io/v1alpha1, kind: Application}")
	for _, generator := range field(o.node, "spec", "generators").Content {
		all, failed := c.generate(o, generator)
		err = cmp.Or(err, failed)
		for _, p := range all {
			app, failed := fillTemplate(o, field(o.node, "spec", "template"), p)
			if failed != nil {
				return nil, failed
			}
			addMissing(app, head[0].node)
			out = append(out, &object{node: app, file: o.file})
		}
	}
	return out, err
}

// fillTemplate returns a copy of a part of an ApplicationSet with the parameters filled in.
func fillTemplate(set *object, part *yaml.Node, p parameters) (out *yaml.Node, err error) {
	out = clone(part)
	flat := map[string]string{}
	flatten("", p, flat)
	eachScalar(out, "", func(_ string, n *yaml.Node) {
		if set.text("spec", "goTemplate") == "true" {
			text, failed := execute(n.Value, "{{", "}}", p)
			n.Value, err = text, cmp.Or(err, failed)
			return
		}
		n.Value = placeholder.ReplaceAllStringFunc(n.Value, func(use string) string {
			if value, ok := flat[strings.Trim(use, "{} ")]; ok {
				return value
			}
			return use
		})
	})
	return out, err
}

// flatten gives parameters the names that they have without goTemplate.
func flatten(prefix string, p parameters, into map[string]string) {
	for key, value := range p {
		switch v := value.(type) {
		case parameters:
			flatten(prefix+key+".", v, into)
		case []string: // the segments of a path
			name := strings.TrimSuffix(prefix, ".")
			into[name] = path.Join(v...)
			for i, segment := range v {
				into[fmt.Sprintf("%s[%d]", name, i)] = segment
			}
		default:
			into[prefix+key] = fmt.Sprint(v)
		}
	}
}

// generate runs a generator that needs nothing but the repository.
func (c *cluster) generate(set *object, generator *yaml.Node) (out []parameters, err error) {
	if len(generator.Content) != 2 || keyIndex(generator.Content[1], "template") >= 0 || keyIndex(generator.Content[1], "elementsYaml") >= 0 {
		return nil, errors.New("a generator with selector, template or elementsYaml is not supported")
	}
	kind, spec := generator.Content[0].Value, generator.Content[1]
	factors := field(spec, "generators").Content
	switch {
	case kind == "list":
		err = decode(field(spec, "elements"), &out)
		return out, err
	case kind == "git":
		return c.generateFromGit(set, spec)
	case kind != "matrix" || len(factors) != 2:
		return nil, fmt.Errorf("the generator %s is not supported, so name its folders with --root", kind)
	}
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

type pathPattern struct {
	Path    string
	Exclude bool
}

// selects reports whether a pattern includes a path and none excludes it.
func selects(patterns []pathPattern, name string, separators ...rune) (included bool) {
	for _, p := range patterns {
		if g, err := glob.Compile(path.Clean(p.Path), separators...); err == nil && g.Match(name) {
			if included = !p.Exclude; p.Exclude {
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
		Values                   parameters
	}
	if err := decode(n, &spec); err != nil {
		return nil, err
	}
	first, _, _ := strings.Cut(cmp.Or(append(spec.Directories, spec.Files...)...).Path, "*")
	base, found := c.baseOf(set, first+"*")
	if !c.isOwn(spec.RepoURL, found) {
		c.gap(Remote, set.file, set.node.Line, "ApplicationSet "+set.name())
		return nil, nil
	}
	c.noteRevision(set, first, field(n, "revision").Value)
	add := func(dir, file string, content parameters) {
		p := parameters{"path": parameters{"path": dir, "segments": strings.Split(dir, "/"), "basename": path.Base(dir),
			"basenameNormalized": normalize(path.Base(dir)), "filename": file, "filenameNormalized": normalize(file)}}
		if spec.PathParamPrefix != "" {
			p = parameters{spec.PathParamPrefix: p}
		}
		out = append(out, mergeValues(content, p, parameters{"values": spec.Values}))
	}
	err = filepath.WalkDir(base, func(file string, e fs.DirEntry, err error) error {
		switch name := relative(base, file); {
		case err != nil || file == base:
			return err
		case e.IsDir() && e.Name()[0] == '.':
			return fs.SkipDir
		case e.IsDir() && selects(spec.Directories, name, '/'):
			add(name, "", nil)
		case !e.IsDir() && selects(spec.Files, name):
			content, err := c.readValues(base, name)
			add(path.Dir(name), e.Name(), content)
			return err
		}
		return nil
	})
	return out, err
}
