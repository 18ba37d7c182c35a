package repo

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// addUnvisited adds the tests, which nothing deploys, and notes the policies that nothing deploys.
func (c *cluster) addUnvisited(all *inventory) {
	for _, file := range slices.Sorted(maps.Keys(all.tests)) {
		if c.Visited[file] {
			continue
		}
		objects, err := c.readPlain(file)
		if err != nil {
			c.fail(file, 0, err)
		}
		c.add(slices.DeleteFunc(objects, func(o *object) bool { return o.Kind() != k8s.KindTest }))
	}

	for _, file := range all.foreign {
		if tool := ToolOf(file); !c.Runs(tool) {
			c.gap(Unused, file, 0, fmt.Sprintf("left to %s, which is not run (%s)", tool.Name, tool.Advice()))
		}
	}
	for _, dir := range all.submodules {
		c.gap(Remote, dir, 0, "submodule "+relative(c.top, dir))
	}

	for file, mentions := range all.policies {
		if mentions && !c.Visited[file] && slices.ContainsFunc(c.source(file), c.isMissingPolicy) {
			c.gap(Unused, file, 0, "not deployed by the roots that were read")
		}
	}
}

// documents returns each Kubernetes object once. Two different policies or workloads of one
// name both stay, so that their reader reports them.
func (c *cluster) documents() (out []k8s.Document) {
	kept := map[string][]*object{}
	for _, o := range c.objects {
		if !c.isObject(o) {
			continue
		}
		if missing := fillStandIns(o); len(missing) > 0 && yamltext.IsPolicyKind(o.Kind()) {
			c.noteMissingVars(o, missing)
		}

		id := o.id(c.Namespace)
		c.noteObject(o)
		switch others := kept[id]; {
		case len(others) == 0 || o.Kind() == k8s.KindTest || o.Name() == "":
		case o.Kind() == "Namespace":
			yamltext.AddMissing(yamltext.Field(others[0].Node, "metadata"), yamltext.Field(o.Node, "metadata"))
			yamltext.AddMissing(yamltext.Field(others[0].Node, "metadata", "labels"), yamltext.Field(o.Node, "metadata", "labels"))
			continue
		case slices.ContainsFunc(others, func(other *object) bool { return sameField(o, other, "spec") && sameField(o, other, "specs") }):
			continue
		}
		kept[id] = append(kept[id], o)

		docs, err := k8s.FromNode(o.Node, c.shown(o.file))
		if err != nil {
			c.fail(o.file, o.Node.Line, err)
		}
		for _, d := range docs {
			d.DefaultNamespace = o.DefaultNamespace
			out = append(out, d)
		}
	}
	return out
}

func (c *cluster) noteMissingVars(o *object, missing []string) {
	c.missingVars = append(c.missingVars, missing...)
	if !slices.ContainsFunc(missing, func(name string) bool { return !slices.Contains(c.UnknownVars, name) }) {
		c.gap(Noted, c.dir, 0, "policies are judged with made-up values for "+strings.Join(c.UnknownVars, ", "))
		return
	}
	c.addFailure(o.file, o.Node.Line, diagnosis.Parts{
		Cause: fmt.Sprintf("the repository has no value for %s, so %s %s is judged with a made-up one", strings.Join(missing, ", "), o.Kind(), o.Name()),
		Fix:   "give --var " + missing[0] + "=VALUE",
	})
}

func sameField(a, b *object, key string) bool {
	return reflect.DeepEqual(yamltext.PlainValue(yamltext.Field(a.Node, key)), yamltext.PlainValue(yamltext.Field(b.Node, key)))
}

// isObject reports whether a document is a Kubernetes object, or a policy that is meant to be
// one. It records a gap for another document that holds a policy.
func (c *cluster) isObject(o *object) bool {
	spec := yamltext.Field(o.Node, "spec")
	switch {
	case o.IsPolicy() && yamltext.KeyIndex(o.Node, "sops") >= 0:
		c.fail(o.file, o.Node.Line, errors.New("the policy is encrypted"))
		return false
	case o.IsPolicy() || o.Kind() == k8s.KindTest || yamltext.KeyIndex(spec, "podSelector") >= 0 || yamltext.KeyIndex(spec, "endpointSelector") >= 0:
		return true
	case o.Kind() == "CustomResourceDefinition", o.Kind() == "ConfigMap", strings.HasSuffix(o.Kind(), "List"):
	case !slices.Contains(c.SkipKinds, o.Kind()):
		if line, found := o.HoldsPolicy(); found {
			c.fail(o.file, cmp.Or(line, o.Node.Line), errors.New("another program makes policies from this template"))
		}
	}

	if o.Kind() == "" && o.Group() != "" && o.Name() != "" {
		c.gap(Noted, o.file, o.Node.Line, "the object "+o.Name()+" has no kind, so it is left out")
	}
	return (o.Kind() != "" && o.Text("apiVersion") != "") || (o.IsWorkload() && o.Name() != "")
}

// WithoutLines splits a text that the user never sees, so that its lines would mean nothing.
func WithoutLines(text []byte, name string) (out []k8s.Document, err error) {
	objects, err := parse(text, name)
	for _, o := range objects {
		setLine(o.Node, 0)
		docs, failed := k8s.FromNode(o.Node, name)
		out = append(out, docs...)
		err = errors.Join(err, failed)
	}
	return out, err
}
