package workspace

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

// MatchNames gives each workload that only old has the name of one that only now has, if their pods have the same labels.
func MatchNames(old, now []*yamltext.Object) {
	var specs strings.Builder
	for _, o := range slices.Concat(old, now) {
		if o.IsPolicy() {
			fmt.Fprint(&specs, yamltext.PlainValue(o.Node))
		}
	}

	// Kubernetes makes labels of some names, so a name that a policy mentions may decide a verdict.
	isMentioned := func(o *yamltext.Object) bool { return strings.Contains(specs.String(), o.Name()) }

	added := map[string][]string{}
	for _, o := range slices.DeleteFunc(workloadsOnlyIn(now, old), isMentioned) {
		key := podIdentity(o)
		added[key] = append(added[key], o.Name())
	}

	for _, o := range slices.DeleteFunc(workloadsOnlyIn(old, now), isMentioned) {
		key := podIdentity(o)
		if names := added[key]; len(names) > 0 {
			yamltext.Field(o.Node, "metadata", "name").Value = names[0]
			added[key] = names[1:]
		}
	}
}

func workloadsOnlyIn(objects, others []*yamltext.Object) []*yamltext.Object {
	id := func(o *yamltext.Object) string { return o.Kind() + "/" + o.Namespace() + "/" + o.Name() }
	known := map[string]bool{}
	for _, o := range others {
		known[id(o)] = true
	}
	return slices.DeleteFunc(slices.Clone(objects), func(o *yamltext.Object) bool { return !o.IsWorkload() || o.Name() == "" || known[id(o)] })
}

// podIdentity leaves out the workload's name, which a label may repeat, and the versions, which change with a release.
func podIdentity(o *yamltext.Object) string {
	labels, _ := yamltext.PlainValue(yamltext.Field(podTemplate(o.Node), "metadata", "labels")).(map[string]any)
	delete(labels, "helm.sh/chart")
	delete(labels, "app.kubernetes.io/version")
	return o.Kind() + "/" + o.Namespace() + "/" + strings.ReplaceAll(fmt.Sprint(labels), o.Name(), "")
}

func podTemplate(n *yaml.Node) *yaml.Node {
	spec := yamltext.Field(n, "spec")
	for _, key := range []string{"jobTemplate", "template"} {
		if yamltext.KeyIndex(spec, key) >= 0 {
			return podTemplate(yamltext.Field(spec, key))
		}
	}
	return n
}
