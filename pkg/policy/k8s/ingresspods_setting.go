package k8s

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/labels"
)

// IngressPodsHelp describes the setting ingress-pods and the flags of that name.
const IngressPodsHelp = "the pods of your gateway, which the entity ingress then matches; " +
	"an entry is NAMESPACE/KEY=VALUE, with further labels joined by +"

// IngressPods selects the pods of one namespace that have all the labels.
type IngressPods struct {
	Namespace string
	Labels    map[string]string
}

// ParseIngressPods reads entries that are separated by commas.
func ParseIngressPods(setting string) (entries []IngressPods, err error) {
	if setting == "" {
		return nil, nil
	}
	for text := range strings.SplitSeq(setting, ",") {
		e, problem := parseEntry(text)
		if problem != "" {
			return nil, fmt.Errorf("ingress-pods: %q %s; write NAMESPACE/KEY=VALUE, and join further labels by +", text, problem)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func parseEntry(text string) (e IngressPods, problem string) {
	namespace, selector, _ := strings.Cut(text, "/")
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		return e, "does not begin with a namespace"
	}

	e = IngressPods{namespace, map[string]string{}}
	for label := range strings.SplitSeq(selector, "+") {
		key, value, ok := strings.Cut(label, "=")
		if !ok || len(validation.IsQualifiedName(key))+len(validation.IsValidLabelValue(value)) > 0 {
			return e, "has a missing or malformed label"
		}
		if _, twice := e.Labels[key]; twice {
			return e, "names a label twice"
		}
		e.Labels[key] = value
	}
	return e, ""
}

func (e IngressPods) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(e.Labels)) {
		pairs = append(pairs, key+"="+e.Labels[key])
	}
	return e.Namespace + "/" + strings.Join(pairs, "+")
}

// Requirements returns the entry as requirements on the labels of an identity.
func (e IngressPods) Requirements() []labels.Requirement {
	equals := func(key, value string) labels.Requirement {
		return labels.Requirement{Source: labels.SourceK8s, Key: key, Operator: labels.In, Values: []string{value}}
	}
	out := []labels.Requirement{equals(labels.KeyPodNamespace, e.Namespace)}
	for _, key := range slices.Sorted(maps.Keys(e.Labels)) {
		out = append(out, equals(key, e.Labels[key]))
	}
	return out
}

// Matches reports whether the entry selects a pod of its namespace.
func (e IngressPods) Matches(podLabels map[string]string) bool {
	for key, want := range e.Labels {
		if value, ok := podLabels[key]; !ok || value != want {
			return false
		}
	}
	return true
}
