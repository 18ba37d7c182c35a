package mutations

import (
	"fmt"
	"slices"
	"strings"
)

const (
	hookAnnotation   = "helm.sh/hook"
	multusAnnotation = "k8s.v1.cni.cncf.io/networks"
)

// effect is what a mutation does to a rendering. Later ones include earlier ones.
type effect int

const (
	same effect = iota
	renamed
	changed
	bypassed
)

type object = map[string]any

// field returns the value at a path, or the zero value.
func field[T any](value any, keys ...string) T {
	for _, key := range keys {
		parent, _ := value.(object)
		value = parent[key]
	}
	result, _ := value.(T)
	return result
}

func isPolicy(o object) bool {
	return strings.HasSuffix(field[string](o, "kind"), "NetworkPolicy")
}

// podOf returns the pod of a workload, or nil.
func podOf(o object) object {
	switch o["kind"] {
	case "Pod":
		return o
	case "CronJob":
		return field[object](o, "spec", "jobTemplate", "spec", "template")
	default:
		return field[object](o, "spec", "template")
	}
}

// view has the parts of a rendering that matter to policies, as sorted lists.
type view struct {
	names, rules, pods []string
	bypasses           []string // the hook of each policy, and the other networks of each selected pod
}

func compare(base, head []object) effect {
	before, after := viewOf(base), viewOf(head)

	// A hook that comes or goes with its whole object is left to the verdicts.
	sameObjects := slices.Equal(before.rules, after.rules) && len(before.bypasses) == len(after.bypasses)
	switch {
	case sameObjects && !slices.Equal(before.bypasses, after.bypasses):
		return bypassed
	case !sameObjects, !slices.Equal(before.pods, after.pods):
		return changed
	case !slices.Equal(before.names, after.names):
		return renamed
	default:
		return same
	}
}

func viewOf(objects []object) view {
	var v view
	var policies []object
	for _, o := range objects {
		if !isPolicy(o) {
			continue
		}

		policies = append(policies, o)
		v.names = append(v.names, field[string](o, "metadata", "name"))
		v.rules = append(v.rules, fmt.Sprintf("%#v", []any{o["apiVersion"], o["kind"], namespaceOf(o), o["spec"], o["specs"]}))
		v.bypasses = append(v.bypasses, field[string](o, "metadata", "annotations", hookAnnotation))
	}

	for _, o := range objects {
		if len(policies) > 0 && podOf(o) != nil {
			v.addWorkload(o, policies)
		}
	}

	for _, list := range [][]string{v.names, v.rules, v.pods, v.bypasses} {
		slices.Sort(list)
	}
	return v
}

func (v *view) addWorkload(workload object, policies []object) {
	pod := podOf(workload)
	rules := strings.Join(v.rules, "\n")

	labels := object{}
	for key, value := range field[object](pod, "metadata", "labels") {
		if strings.Contains(rules, `"`+key+`"`) || strings.Contains(rules, ":"+key+`"`) {
			labels[key] = value
		}
	}

	var ports []any
	for _, container := range field[[]any](pod, "spec", "containers") {
		for _, port := range field[[]any](container, "ports") {
			if strings.Contains(rules, `"port":"`+field[string](port, "name")+`"`) {
				ports = append(ports, port)
			}
		}
	}

	networks := field[string](pod, "metadata", "annotations", multusAnnotation)
	if field[bool](pod, "spec", "hostNetwork") {
		networks = "hostNetwork"
	}
	v.pods = append(v.pods, fmt.Sprint(namespaceOf(workload), labels, ports, networks))

	selected := slices.ContainsFunc(policies, func(policy object) bool { return maySelect(policy, labels) })
	if selected {
		v.bypasses = append(v.bypasses, networks)
	}
}

func maySelect(policy, labels object) bool {
	for _, selector := range []string{"podSelector", "endpointSelector"} {
		for key, value := range field[object](policy, "spec", selector, "matchLabels") {
			if fmt.Sprint(labels[key]) != fmt.Sprint(value) {
				return false
			}
		}
	}
	return true
}

func namespaceOf(o object) string {
	if namespace := field[string](o, "metadata", "namespace"); namespace != "" {
		return namespace
	}
	return "default"
}
