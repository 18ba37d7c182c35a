package repo

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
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
		"inputs":    func() parameters { return p },
		"normalize": normalize,
		"slugify":   normalize,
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
		setLine(o.Node, by.Node.Line)
	}
	return objects, err
}

func (c *cluster) limitSet(o *object) (done func()) {
	return limitTemplate(fmt.Sprintf("%s %q in %s", o.Kind(), o.Name(), c.shown(o.file)))
}

// resourceSet renders a ResourceSet of the Flux Operator.
func (c *cluster) resourceSet(o *object) (out []*object, err error) {
	defer c.limitSet(o)()

	var spec struct {
		Inputs            []parameters
		InputsFrom        []struct{}
		InputStrategy     struct{ Name string }
		Resources         []any
		ResourcesTemplate string
	}
	if err := decode(yamltext.Field(o.Node, "spec"), &spec); err != nil {
		return nil, err
	}
	isEmpty := spec.ResourcesTemplate == "" && len(spec.Resources) == 0
	if len(spec.InputsFrom) > 0 || spec.InputStrategy.Name == "Permute" || isEmpty {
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
		provider := parameters{"kind": o.Kind(), "name": o.Name(), "namespace": o.Namespace()}
		text, err := execute(spec.ResourcesTemplate, "<<", ">>", mergeValues(p, parameters{"provider": provider}))
		if err != nil {
			return nil, err
		}
		objects, err := generated(o, text)
		if err != nil {
			return nil, err
		}
		for _, made := range objects {
			if made.Text("metadata", "annotations", "fluxcd.controlplane.io/reconcile") != "disabled" {
				out = append(out, made)
			}
		}
	}
	return out, nil
}

func (c *cluster) applicationSet(o *object) (out []*object, err error) {
	defer c.limitSet(o)()
	if o.Text("spec", "templatePatch") != "" {
		c.fail(o.file, o.Node.Line, fmt.Errorf("the templatePatch of ApplicationSet %s is not applied", o.Name()))
	}

	head, err := generated(o, "{apiVersion: argoproj.io/v1alpha1, kind: Application}")
	for _, generator := range yamltext.Field(o.Node, "spec", "generators").Content {
		all, failed := c.generate(o, generator)
		err = cmp.Or(err, failed)
		for _, p := range all {
			app, failed := fillTemplate(o, yamltext.Field(o.Node, "spec", "template"), p)
			if failed != nil {
				return nil, failed
			}
			yamltext.AddMissing(app, head[0].Node)
			out = append(out, newObject(app, o.file))
		}
	}
	return out, err
}

// fillTemplate returns a copy of a part of an ApplicationSet with the parameters filled in.
func fillTemplate(set *object, part *yaml.Node, p parameters) (out *yaml.Node, err error) {
	out = yamltext.Clone(part)
	flat := flattened(p)
	yamltext.EachScalar(out, "", func(_ string, n *yaml.Node) {
		if set.Text("spec", "goTemplate") == "true" {
			text, failed := execute(n.Value, "{{", "}}", p)
			n.Value = text
			err = cmp.Or(err, failed)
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
