package folder

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// foundTemplate is a part of an object that has the shape of a pod template.
type foundTemplate struct {
	path   string // such as "spec.workers[0].template"
	role   string // tells it from the other templates of its object
	value  map[string]any
	holder map[string]any // the mapping that has it, and perhaps a selector and replicas
}

// addPodTemplates reads the pod templates of an object of an unknown kind, such as an Argo Rollout. It reports
// false unless it has read all of them and there is one. The schema is not known, so nothing is an error.
func (c *contents) addPodTemplates(d k8s.Document, o Options) bool {
	var object map[string]any
	text, err := d.Text()
	if err != nil || yaml.Unmarshal(text, &object) != nil || !k8s.ValidName(d.Name) {
		return false
	}
	spec, _ := object["spec"].(map[string]any)
	found := findTemplates(spec, "spec", "")
	if len(found) == 0 {
		return false
	}

	read := LeftOut{Document: d}
	for _, f := range found {
		name := d.Name
		if len(found) > 1 {
			name += "-" + strings.ToLower(f.role)
		}
		t, err := f.read(d, name)
		if err != nil || !k8s.ValidNamespace(t.namespace) || (o.Replicas && t.replicas > maxReplicas) {
			return false
		}

		read.templates = append(read.templates, t)
		read.Templates = append(read.Templates, f.path)
		read.inexact = read.inexact || f.holder["selector"] == nil
	}
	c.leaveOut(read)
	return true
}

// findTemplates searches a mapping. It passes over whole objects and the values of charts, which
// another program may deploy elsewhere, or not at all.
func findTemplates(holder map[string]any, path, role string) (found []foundTemplate) {
	if holder["apiVersion"] != nil && holder["kind"] != nil {
		return nil
	}

	for _, key := range slices.Sorted(maps.Keys(holder)) {
		if key == "values" {
			continue
		}

		switch value := holder[key].(type) {
		case map[string]any:
			if isPodTemplate(value, holder) {
				found = append(found, foundTemplate{path: path + "." + key, role: cmp.Or(role, key), value: value, holder: holder})
			} else {
				found = append(found, findTemplates(value, path+"."+key, roleBelow(key, role))...)
			}
		case []any:
			for i, item := range value {
				fields, _ := item.(map[string]any)
				name, _ := fields["name"].(string)
				found = append(found, findTemplates(fields, fmt.Sprintf("%s.%s[%d]", path, key, i), cmp.Or(name, key+strconv.Itoa(i)))...)
			}
		}
	}
	return found
}

// roleBelow passes over the keys that say nothing about a pod.
func roleBelow(key, role string) string {
	if key == "spec" || key == "template" {
		return role
	}
	return key
}

// isPodTemplate reports whether a value is a pod template, as in Knative's Service or OpenShift's DeploymentConfig.
// It asks for an image or a selector. Without both, a template only patches pods that an operator designs.
func isPodTemplate(value, holder map[string]any) bool {
	if value["kind"] != nil {
		return false
	}

	metadata, _ := value["metadata"].(map[string]any)
	spec, _ := value["spec"].(map[string]any)
	if holder["selector"] != nil && metadata["labels"] != nil && (spec == nil || spec["containers"] != nil) {
		return true
	}

	containers, _ := spec["containers"].([]any)
	return slices.ContainsFunc(containers, func(container any) bool {
		fields, _ := container.(map[string]any)
		return fields["image"] != nil
	})
}

func (f foundTemplate) read(d k8s.Document, name string) (*template, error) {
	var value podTemplate
	text, err := json.Marshal(f.value)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &value); err != nil {
		return nil, err
	}
	ports, err := objects.PodPorts(d, f.path+".spec", value.Spec.InitContainers, value.Spec.Containers)
	if err != nil {
		return nil, err
	}

	t := value.template(ref{d.Kind, cmp.Or(d.Namespace, d.DefaultNamespace, "default"), name}, ports)
	t.manual = true
	t.foreign = true
	if replicas, ok := f.holder["replicas"].(int); ok {
		t.replicas = replicas
	}
	return t, nil
}

// runs reports whether the input has a Pod of a template of an unknown kind. Its owners may be
// of further unknown kinds, so its name and its labels tell.
func (s *Snapshot) runs(t *template) bool {
	for key, p := range s.Pods {
		lacks := func(l workload.Label) bool { return !slices.Contains(p.Labels, l) }
		if strings.HasPrefix(key+"-", workload.PodKey(t.namespace, t.name+"-")) && !p.Ended() && !slices.ContainsFunc(t.pod.Labels, lacks) {
			return true
		}
	}
	return false
}
