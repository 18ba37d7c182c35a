package k8s

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// IsCalico reports whether the document is in one of Calico's API groups.
func (d Document) IsCalico() bool {
	return d.Group() == calico.Group || d.Group() == calico.StoredGroup
}

// isCalicoList reports whether a node is a plain list of Calico's objects, which calicoctl applies.
func isCalicoList(n *yaml.Node) bool {
	isOther := func(item *yaml.Node) bool {
		return item.Kind != yaml.MappingNode || !Document{APIVersion: text(child(item, "apiVersion"))}.IsCalico()
	}
	return n.Kind == yaml.SequenceNode && len(n.Content) > 0 && !slices.ContainsFunc(n.Content, isOther)
}

// calicoDocuments makes the documents of such a list.
func calicoDocuments(list *yaml.Node, file string) (all []Document, err error) {
	for _, item := range list.Content {
		docs, failed := newDocuments(item, file, "", "")
		all = append(all, docs...)
		err = errors.Join(err, failed)
	}
	return all, err
}

// Calico decodes a policy, network set or tier of Calico. Translate takes the policies; the
// others belong into References.Calico.
func (d Document) Calico() (Object, error) {
	if d.APIVersion != calico.APIVersion && d.APIVersion != calico.StoredAPIVersion {
		return Object{}, d.problem(d.LineOf("apiVersion"), "apiVersion",
			fmt.Sprintf("%q is not known for this kind; give %s or %s", clip(d.APIVersion), calico.APIVersion, calico.StoredAPIVersion))
	}

	o := Object{Resource: d.CalicoResource()}
	switch d.Kind {
	case calico.KindPolicy, calico.KindGlobalPolicy:
		o.Value = new(calico.Policy)
	case calico.KindSet, calico.KindGlobalSet:
		o.Value = new(calico.Set)
	case calico.KindTier:
		o.Value = new(calico.Tier)
	default:
		return Object{}, d.problem(d.LineOf("kind"), "kind", fmt.Sprintf("%q is not known; did you mean %s?", clip(d.Kind), nearest(d.Kind, calico.Kinds())))
	}

	var err error
	if o.lines, err = d.decode(o.Value, false); err != nil {
		return Object{}, err
	}
	if o, err = o.withCheckedNames(o.Namespace == "", ""); err != nil {
		return Object{}, err
	}

	t := newTranslator(&o, Options{})
	switch v := o.Value.(type) {
	case *calico.Set:
		v.Namespace = o.Namespace
		if v.Labels, err = calico.Labels(d.Group(), v.Labels, v.Annotations); err != nil {
			t.fail("metadata.annotations", "%v; export the object again", err)
		}
		v.Blocks = t.prefixes(v.Spec.Nets, "spec.nets")
		if len(v.Spec.Domains) > 0 {
			t.unsupported("spec.allowedEgressDomains", "it belongs to Calico's paid editions")
		}
	case *calico.Tier:
		if action := v.Spec.DefaultAction; action != "" && action != calico.Deny && action != calico.Pass {
			t.fail("spec.defaultAction", "%q is not known; give Deny or Pass", clip(action))
		}
		if v.Name == types.DefaultOrder.Tier && v.Spec.DefaultAction == calico.Pass {
			t.unsupported("spec.defaultAction", "the end of the tier default always denies")
		}
	}
	return o, errors.Join(t.errs...)
}

// CalicoResource names an object of Calico. Like the API server, it ignores the namespace of a global kind.
func (d Document) CalicoResource() types.Resource {
	r := types.Resource{Kind: d.Kind, Name: d.Name, File: d.File, Line: d.Line}
	switch d.Kind {
	case calico.KindPolicy:
		r.Kind = calico.ShownKindPolicy
		r.Namespace = cmp.Or(d.Namespace, d.DefaultNamespace, "default")
	case calico.KindSet, "StagedNetworkPolicy", "StagedKubernetesNetworkPolicy":
		r.Namespace = cmp.Or(d.Namespace, d.DefaultNamespace, "default")
	}
	return r
}

func (t *translator) unsupported(path, why string) {
	t.refuse(path, diagnosis.Parts{
		Kind:  diagnosis.Unsupported,
		Cause: calico.NotSupported + ": " + why,
		Fix:   "see https://weirnet.github.io/weir/testing/#limits",
	})
}

// calicoTranslator translates one of Calico's policies.
type calicoTranslator struct {
	*translator
	known *calico.References
}

// calicoPolicy returns a policy for each alternative of the subject. A rule that is for only some of
// the subject's pods gets policies of its own, which isolate nobody.
func (t *translator) calicoPolicy(v *calico.Policy) []*types.Policy {
	s := &v.Spec
	c := calicoTranslator{translator: t, known: cmp.Or(t.refs.Calico, &calico.References{})}
	order, known := c.known.OrderOf(s)
	if !known {
		t.fail("spec.tier", "there is no Tier %s, so the order of the policy is not known; add the Tier to the input, or give it with --context", clip(s.Tier))
	}
	subject := c.subjectOf(s)

	governs := c.directions(v)
	whole := types.Policy{
		Resource:        t.object.Resource,
		Order:           &order,
		IsolatesIngress: governs[types.Ingress] && !order.EndPasses,
		IsolatesEgress:  governs[types.Egress] && !order.EndPasses,
	}
	subjects := c.terms(subject, "spec.selector")

	var narrowed []*types.Policy
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		if !governs[dir] || len(subjects) == 0 { // a policy for hosts may have any form
			continue
		}

		place, action := order, ""
		for i, written := range s.Rules(dir) {
			if written.Action == calico.Log {
				continue
			}
			if action != "" && action != written.Action {
				place.Run++
			}
			action = written.Action

			path := element("spec."+dir.String(), i)
			rule, own := c.rule(&written, dir, i, path)
			rule.Ref.Order = new(place)
			if own == nil {
				whole.Rules = append(whole.Rules, rule)
				continue
			}

			alone := types.Policy{Resource: whole.Resource, Order: &order, Rules: []types.Rule{rule}}
			narrowed = append(narrowed, forEach(c.terms(calico.And(subject, *own), path), alone)...)
		}
	}
	return append(forEach(subjects, whole), narrowed...)
}

func forEach(subjects []labels.Selector, p types.Policy) (out []*types.Policy) {
	for _, p.Subject = range subjects {
		out = append(out, new(p))
	}
	return out
}

func (c calicoTranslator) subjectOf(s *calico.PolicySpec) calico.Selector {
	subject := calico.And(
		c.parse(s.Selector, calico.OfEndpoints, "spec.selector"),
		c.parse(s.NamespaceSelector, calico.OfNamespaces, "spec.namespaceSelector"),
		c.parse(s.ServiceAccountSelector, calico.OfAccounts, "spec.serviceAccountSelector"))
	if c.object.Namespace == "" {
		if s.PreDNAT || s.DoNotTrack {
			return calico.And().Not() // Calico applies these only to hosts
		}
		return subject
	}

	for _, field := range []string{"spec.namespaceSelector", "spec.preDNAT", "spec.doNotTrack", "spec.applyOnForward"} {
		if c.object.HasField(field) {
			c.fail(field, "is a field of GlobalNetworkPolicy; remove it, or change the kind")
		}
	}
	return calico.And(subject, calico.InNamespace(c.object.Namespace))
}

// directions returns, by direction, whether the policy applies.
func (c calicoTranslator) directions(v *calico.Policy) (governs [2]bool) {
	s := &v.Spec
	for i, name := range s.Types {
		if dir := slices.Index([]string{types.Ingress: "Ingress", types.Egress: "Egress"}, name); dir >= 0 {
			governs[dir] = true
		} else {
			c.fail(element("spec.types", i), "%q is not known; give Ingress or Egress", clip(name))
		}
	}

	switch {
	case len(s.Types) > 0:
		return governs
	case v.APIVersion == calico.StoredAPIVersion: // nothing fills in the field there, and Calico's agent takes none for both
		return [2]bool{true, true}
	}
	governs[types.Egress] = len(s.Egress) > 0
	governs[types.Ingress] = len(s.Ingress) > 0 || len(s.Egress) == 0
	return governs
}

// parse reads a selector. It refuses one that cannot be judged at once, so that the problem names the right field.
func (c calicoTranslator) parse(text string, of calico.Subject, path string) calico.Selector {
	s, err := calico.Parse(text, of)
	if err != nil {
		c.fail(path, "%s", err)
		return calico.Selector{}
	}

	if of == calico.OfAccounts {
		if _, err := s.Terms(); err != nil {
			c.unsupportedSelector(path, err)
			return calico.Selector{}
		}
	}
	return s
}

func (c calicoTranslator) terms(s calico.Selector, path string) []labels.Selector {
	terms, err := s.Terms()
	if err != nil {
		c.unsupportedSelector(path, err)
	}
	return terms
}

// unsupportedSelector takes an error of Selector.Terms. The selector was parsed, so Calico accepts it.
func (c calicoTranslator) unsupportedSelector(path string, err error) {
	c.refuse(path, diagnosis.Parts{Kind: diagnosis.Unsupported, Cause: err.Error()})
}
