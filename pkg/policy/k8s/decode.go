package k8s

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	npapi "sigs.k8s.io/network-policy-api/apis/v1beta1"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
)

// KindNetworkPolicy is the policy kind of Kubernetes itself.
const KindNetworkPolicy = "NetworkPolicy"

// Object is a policy object, decoded but not translated.
type Object struct {
	types.Resource
	// Value is *networkingv1.NetworkPolicy, *api.CiliumNetworkPolicy,
	// *api.CiliumClusterwideNetworkPolicy, *npapi.ClusterNetworkPolicy or *AdminPolicy;
	// from FailClosed, it is *ClosedForm. From Document.Calico, and for a
	// CiliumEgressGatewayPolicy, its type is internal.
	Value any

	lines *lines
}

// dialects are the kinds that Translate understands.
var dialects = map[string]struct {
	apiVersions []string
	clustered   bool // has no namespace
	empty       func() any
}{
	KindNetworkPolicy:              {[]string{"networking.k8s.io/v1"}, false, func() any { return new(networkingv1.NetworkPolicy) }},
	api.KindNamespaced:             {[]string{api.APIVersion}, false, func() any { return new(api.CiliumNetworkPolicy) }},
	api.KindClusterwide:            {[]string{api.APIVersion}, true, func() any { return new(api.CiliumClusterwideNetworkPolicy) }},
	KindClusterNetworkPolicy:       {[]string{npapi.GroupName + "/v1alpha2", npapi.GroupName + "/v1beta1"}, true, func() any { return new(npapi.ClusterNetworkPolicy) }},
	KindAdminNetworkPolicy:         {[]string{npapi.GroupName + "/v1alpha1"}, true, func() any { return new(AdminPolicy) }},
	KindBaselineAdminNetworkPolicy: {[]string{npapi.GroupName + "/v1alpha1"}, true, func() any { return new(AdminPolicy) }},
	egress.Kind:                    {[]string{api.APIVersion}, true, func() any { return new(gatewayPolicy) }},
}

// Kinds returns the supported policy kinds.
func Kinds() []string {
	return []string{KindNetworkPolicy, api.KindNamespaced, api.KindClusterwide, KindClusterNetworkPolicy, KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy, egress.Kind}
}

// IsPolicy reports whether the document is of a policy kind that an agent enforces. Other
// plugins have kinds with the same names; see IsCalico.
func (d Document) IsPolicy() bool {
	_, ok := dialects[d.Kind]
	return ok && !IsGroupOfOtherPlugin(d.Group())
}

// otherPlugins are the domains of the API groups of Calico, Antrea and EKS.
var otherPlugins = []string{"projectcalico.org", "antrea.io", "networking.k8s.aws"}

// IsGroupOfOtherPlugin reports whether an API group holds the policies of another network plugin.
// A policy of any other group counts as misspelt, so that its pods do not stay open.
func IsGroupOfOtherPlugin(group string) bool {
	return slices.ContainsFunc(otherPlugins, func(domain string) bool { return group == domain || strings.HasSuffix(group, "."+domain) })
}

// WithoutStrayNamespace removes the namespace from a policy or CIDR group whose kind has
// none, as the API server does, and reports whether there was one.
func (d Document) WithoutStrayNamespace() (Document, bool) {
	if d.Namespace == "" || !(d.IsPolicy() && dialects[d.Kind].clustered || d.Kind == api.KindCIDRGroup) {
		return d, false
	}
	d.Namespace, d.node = "", withField(d.node, "metadata", withField(child(d.node, "metadata"), "namespace", textNode("", d.Line)))
	return d, true
}

// KindTest is the kind of policy tests, which may be in the same files as policies.
const KindTest = "PolicyTest"

// IsTest reports whether the document is a test of policies.
func (d Document) IsTest() bool { return d.Kind == KindTest }

// Decode reads every policy object of a text. It returns the valid ones, and an error
// that joins a *FieldError for every problem. Objects of other kinds are errors too; use
// Split if a text holds both.
func Decode(data []byte, file string) ([]Object, error) {
	docs, err := Split(data, file)
	errs := []error{err}
	var out []Object
	seen := map[string]int{}
	for _, d := range docs {
		o, err := d.Policy()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if line, ok := seen[o.ID()]; ok {
			errs = append(errs, d.problem(d.Line, "metadata.name",
				fmt.Sprintf("is also the name of the object in line %d; rename one of them", line)))
			continue
		}
		seen[o.ID()] = o.Line
		out = append(out, o)
	}
	return out, errors.Join(errs...)
}

// Policy decodes a document of a policy kind.
func (d Document) Policy() (Object, error) {
	k, ok := dialects[d.Kind]
	if !ok {
		return Object{}, d.problem(d.Line, "kind", fmt.Sprintf("%q is not a policy kind; use one of %s",
			clip(d.Kind), strings.Join(Kinds(), ", ")))
	}
	if !slices.Contains(k.apiVersions, d.APIVersion) {
		return Object{}, d.problem(d.LineOf("apiVersion"), "apiVersion", fmt.Sprintf("%q is not known for this kind; give %s", clip(d.APIVersion), strings.Join(k.apiVersions, " or ")))
	}
	v := k.empty()
	where, err := d.decode(v, d.APIVersion == api.APIVersion)
	if err != nil {
		return Object{}, err
	}
	return newObject(v, d.File, d.DefaultNamespace, where)
}

// NewObject wraps a policy object that did not come from a text.
func NewObject(v any) (Object, error) { return newObject(v, "", "", nil) }

func newObject(v any, file, defaultNamespace string, where *lines) (Object, error) {
	o := Object{Value: v, lines: where, Resource: types.Resource{File: file, Line: where.of("")}}
	switch p := v.(type) {
	case *networkingv1.NetworkPolicy:
		o.Kind, o.Namespace, o.Name = KindNetworkPolicy, p.Namespace, p.Name
	case *api.CiliumNetworkPolicy:
		o.Kind, o.Namespace, o.Name = api.KindNamespaced, p.Namespace, p.Name
	case *api.CiliumClusterwideNetworkPolicy:
		o.Kind, o.Namespace, o.Name = api.KindClusterwide, p.Namespace, p.Name
	case *npapi.ClusterNetworkPolicy:
		o.Kind, o.Namespace, o.Name = KindClusterNetworkPolicy, p.Namespace, p.Name
	case *AdminPolicy:
		o.Kind, o.Namespace, o.Name = cmp.Or(p.Kind, KindAdminNetworkPolicy), p.Namespace, p.Name
	case *gatewayPolicy:
		o.Kind, o.Namespace, o.Name = egress.Kind, p.Namespace, p.Name
	default:
		return Object{}, fmt.Errorf("object of type %T is not a policy", v)
	}
	return o.withCheckedNames(dialects[o.Kind].clustered, defaultNamespace)
}

// withCheckedNames also gives the object the default namespace, if it needs one.
func (o Object) withCheckedNames(clustered bool, defaultNamespace string) (Object, error) {
	if clustered {
		if o.Namespace != "" {
			return Object{}, o.problem("metadata.namespace", fmt.Sprintf("is %q, but objects of this kind have no namespace; remove it", clip(o.Namespace)))
		}
	} else if o.Namespace == "" {
		o.Namespace = cmp.Or(defaultNamespace, "default")
	} else if !ValidNamespace(o.Namespace) {
		return Object{}, o.problem("metadata.namespace", fmt.Sprintf("%q is not a valid namespace name; use at most 63 characters of a-z, 0-9 and -", clip(o.Namespace)))
	}
	if o.Name == "" {
		return Object{}, o.problem("metadata.name", "is missing; give the object a name")
	}
	if !ValidName(o.Name) {
		return Object{}, o.problem("metadata.name", fmt.Sprintf("%q is not a valid object name; use at most 253 characters of a-z, 0-9, - and .", clip(o.Name)))
	}
	return o, nil
}

func (o *Object) problem(path, problem string) *FieldError {
	return &FieldError{File: o.File, Line: o.lines.of(path), Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Path: path, Problem: problem}
}
