package repo

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/offline/yamltext"
)

// namespaceRule is a rule of Kyverno that gives each matching namespace a policy. It has only
// the fields that are understood; a rule with any other is not rendered.
type namespaceRule struct {
	Name                   string
	SkipBackgroundRequests bool
	Match, Exclude         namespaceMatch
	Generate               struct {
		APIVersion, Kind, Name, Namespace           string
		Synchronize, OrphanDownstreamOnPolicyDelete bool
		GenerateExisting                            bool
		Data                                        map[string]any
	}
}

type namespaceMatch struct {
	Resources *namespaceFilter
	Any, All  []namespaceMatch
}

type namespaceFilter struct {
	Kinds, Names, Namespaces []string
	Selector                 metav1.LabelSelector
}

var (
	triggerName = regexp.MustCompile(`\{\{\s*request\.object\.metadata\.name\s*\}\}`)
	// ignoredByKyverno are the namespaces in its default resource filters.
	ignoredByKyverno = []string{"kube-system", "kube-public", "kube-node-lease", "kyverno"}
)

// applyKyverno replaces the rules that it can render by their policies. isObject reports the others.
func (c *cluster) applyKyverno() {
	for _, o := range slices.Clone(c.objects) {
		if o.Group() != "kyverno.io" || o.Kind() != "ClusterPolicy" || slices.Contains(c.SkipKinds, o.Kind()) {
			continue
		}
		if o.Text("spec", "applyRules") == "One" || c.hasException(o) {
			continue
		}

		rules := yamltext.Field(o.Node, "spec", "rules")
		rules.Content = slices.DeleteFunc(rules.Content, func(rule *yaml.Node) bool {
			policies, ok := c.renderRule(o, rule)
			c.add(policies)
			return ok
		})
	}
}

func (c *cluster) hasException(to *object) bool {
	return slices.ContainsFunc(c.objects, func(o *object) bool {
		return o.Kind() == "PolicyException" && slices.ContainsFunc(yamltext.Field(o.Node, "spec", "exceptions").Content, func(e *yaml.Node) bool {
			return yamltext.Field(e, "policyName").Value == to.Name()
		})
	})
}

// parseRule reports false if the rule makes no policy, or depends on more than a namespace's name and labels.
func parseRule(n *yaml.Node) (r namespaceRule, ok bool) {
	text, err := json.Marshal(yamltext.PlainValue(n))
	rest := triggerName.ReplaceAllString(string(text), "")
	if err != nil || strings.Contains(rest, "{{") || strings.Contains(rest, "$(") {
		return r, false
	}

	strict := json.NewDecoder(strings.NewReader(string(text)))
	strict.DisallowUnknownFields()
	if err := strict.Decode(&r); err != nil {
		return r, false
	}
	return r, strings.HasSuffix(r.Generate.Kind, "NetworkPolicy") && len(r.Generate.Data) > 0 && r.Match.supported() && r.Exclude.supported()
}

func (c *cluster) renderRule(o *object, n *yaml.Node) (out []*object, ok bool) {
	r, ok := parseRule(n)
	if !ok {
		return nil, false
	}

	g := r.Generate
	namespaces := c.namespaceLabels()
	head, err := generated(o, fmt.Sprintf("{apiVersion: %q, kind: %q, metadata: {name: %q, namespace: %q}}",
		g.APIVersion, g.Kind, g.Name, g.Namespace))
	if err != nil {
		return nil, false
	}
	template := head[0].Node
	setLine(template, n.Line)
	yamltext.AddMissing(template, yamltext.Field(n, "generate", "data"))
	yamltext.AddMissing(yamltext.Field(template, "metadata"), yamltext.Field(n, "generate", "data", "metadata"))

	if !g.GenerateExisting && o.Text("spec", "generateExisting") != "true" {
		delete(namespaces, "default") // it is older than any rule
	}
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		if slices.Contains(ignoredByKyverno, name) || !r.Match.matches(name, namespaces[name]) || r.Exclude.matches(name, namespaces[name]) {
			continue
		}

		policy := newObject(yamltext.Clone(template), o.file)
		yamltext.EachScalar(policy.Node, "", func(_ string, n *yaml.Node) { n.Value = triggerName.ReplaceAllLiteralString(n.Value, name) })
		written := slices.ContainsFunc(c.byName[g.Kind+"/"+policy.Name()], func(p *object) bool {
			return p.id(c.Namespace) == policy.id(c.Namespace)
		})
		if g.Synchronize || !written {
			out = append(out, policy)
		}
	}
	return out, true
}

// namespaceLabels returns the namespaces that are defined, or have a workload or a policy.
func (c *cluster) namespaceLabels() map[string]labels.Set {
	out := map[string]labels.Set{}
	add := func(name string, more labels.Set) {
		out[name] = labels.Merge(labels.Merge(more, out[name]), labels.Set{"kubernetes.io/metadata.name": name})
	}

	for _, o := range c.objects {
		if o.Kind() == "Namespace" {
			add(o.Name(), stringMap(yamltext.Field(o.Node, "metadata", "labels")))
		} else if o.IsWorkload() || o.IsPolicy() {
			add(o.scope(c.Namespace), nil)
		}
	}
	delete(out, "")
	return out
}

// supported reports whether only namespaces can match, by selectors without Kyverno's wildcards.
func (m namespaceMatch) supported() bool {
	if f := m.Resources; f != nil {
		_, err := metav1.LabelSelectorAsSelector(&f.Selector)
		return err == nil && !slices.ContainsFunc(f.Kinds, func(kind string) bool { return path.Base(kind) != "Namespace" })
	}
	return !slices.ContainsFunc(slices.Concat(m.Any, m.All), func(part namespaceMatch) bool { return !part.supported() })
}

func (m namespaceMatch) matches(name string, set labels.Set) bool {
	switch f := m.Resources; {
	case f != nil:
		selector, err := metav1.LabelSelectorAsSelector(&f.Selector)
		return err == nil && selector.Matches(set) && matchesName(f.Names, name) && matchesName(f.Namespaces, name)
	case len(m.All) > 0:
		return !slices.ContainsFunc(m.All, func(part namespaceMatch) bool { return !part.matches(name, set) })
	}
	return slices.ContainsFunc(m.Any, func(part namespaceMatch) bool { return part.matches(name, set) })
}

func matchesName(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // a malformed pattern matches no name in Kyverno either
		return ok
	})
}
