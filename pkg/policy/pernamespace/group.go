package pernamespace

import (
	"fmt"
	"hash/crc32"
	"path"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubelabels "k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

const keyPrefix = labels.KeyNamespaceLabels + "."

// Group is the namespaces that have a label.
type Group struct{ Key, Value string }

// ParseGroup reads KEY=VALUE.
func ParseGroup(text string) (Group, error) {
	key, value, hasValue := strings.Cut(text, "=")
	if !hasValue || validation.IsQualifiedName(key) != nil || validation.IsValidLabelValue(value) != nil {
		return Group{}, fmt.Errorf("%q is no label; give one such as purpose=preview", text)
	}
	return Group{key, value}, nil
}

func (g Group) String() string { return g.Key + "=" + g.Value }

// Has takes the labels of a namespace.
func (g Group) Has(namespace map[string]string) bool {
	value, isSet := namespace[g.Key]
	return isSet && value == g.Value
}

// PodKey is the key under which pods have the label of their namespace.
func (g Group) PodKey() string { return keyPrefix + g.Key }

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// Name is valid for a namespace and a directory. It has a checksum if it lacks a part of the label.
func (g Group) Name() string {
	name := notInName.ReplaceAllString(strings.ToLower(path.Base(g.Key)+"-"+g.Value), "-")
	name = strings.Trim(name[:min(len(name), 50)], "-")
	if name != g.Key+"-"+g.Value {
		name += fmt.Sprintf("-%04x", crc32.ChecksumIEEE([]byte(g.String()))>>16)
	}
	return "all-" + name
}

// NamespaceLabelsOf returns the labels of a pod's namespace.
func NamespaceLabelsOf(pod labels.LabelArray) map[string]string {
	namespace := map[string]string{}
	for _, l := range pod {
		if key, isOfNamespace := strings.CutPrefix(l.Key, keyPrefix); isOfNamespace {
			namespace[key] = l.Value
		}
	}
	return namespace
}

// PolicyName returns the name of a clusterwide policy of the group.
func (g Group) PolicyName(namespaced string) string { return namespaced + "." + g.Name() }

// GroupOf returns the group for which a policy was written.
func GroupOf(p *types.Policy) (g Group, found bool) {
	for r := range p.Subject.All() {
		key, isOfNamespace := strings.CutPrefix(r.Key, keyPrefix)
		if p.Resource.Kind != api.KindClusterwide || !isOfNamespace || r.Operator != labels.In || len(r.Values) != 1 {
			continue
		}
		g = Group{key, r.Values[0]}
		if strings.HasSuffix(p.Resource.Name, g.PolicyName("")) {
			return g, true
		}
	}
	return Group{}, false
}

// GroupsOf returns each group that has one of the policies.
func GroupsOf(policies []*types.Policy) (groups []Group) {
	for _, p := range policies {
		if g, found := GroupOf(p); found && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

// Clusterwide takes a CiliumNetworkPolicy in the namespace that stands for the group. Its peers must name their namespaces.
func (g Group) Clusterwide(o k8s.Object) k8s.Object {
	p := api.CiliumClusterwideNetworkPolicy(*o.Value.(*api.CiliumNetworkPolicy))
	o.Resource = g.ClusterwideResource(o.Resource)
	p.Kind = o.Kind
	p.Namespace, p.Name = o.Namespace, o.Name

	p.Spec = p.Spec.DeepCopy()
	p.Spec.EndpointSelector = new(g.Confine(*p.Spec.EndpointSelector))

	o.Value = &p
	return o
}

// ClusterwideResource names the result of Clusterwide.
func (g Group) ClusterwideResource(r types.Resource) types.Resource {
	r.Kind = api.KindClusterwide
	r.Namespace, r.Name = "", g.PolicyName(r.Name)
	return r
}

// Confine limits a selector of cilium.io to the group.
func (g Group) Confine(s metav1.LabelSelector) metav1.LabelSelector {
	s.MatchLabels = kubelabels.Merge(s.MatchLabels, kubelabels.Set{"k8s:" + g.PodKey(): g.Value})
	return s
}

// Namespaced undoes Clusterwide. It fails for a policy that has been rewritten by hand.
func (g Group) Namespaced(o k8s.Object) (_ k8s.Object, ok bool) {
	given, ok := o.Value.(*api.CiliumClusterwideNetworkPolicy)
	if !ok || given.Spec == nil || given.Spec.EndpointSelector == nil {
		return o, false
	}

	p := api.CiliumNetworkPolicy(*given)
	p.Kind = api.KindNamespaced
	p.Namespace, p.Name = g.Name(), strings.TrimSuffix(p.Name, g.PolicyName(""))
	p.Spec = p.Spec.DeepCopy()
	delete(p.Spec.EndpointSelector.MatchLabels, "k8s:"+g.PodKey())

	o.Kind = p.Kind
	o.Namespace, o.Name = p.Namespace, p.Name
	o.Value = &p
	return o, true
}
