package k8s

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

// ClosedForm stands in for a refused policy or CIDR group, and allows nothing that the object would deny.
type ClosedForm struct {
	Group *workload.CIDRGroup // nil: the object is a policy
	// LacksHost says that the policy also has a spec for nodes, of which the form has nothing.
	LacksHost bool

	specs            []closedSpec
	leftOut, widened []string // paths of rules
}

// closedSpec is one subject with its rules.
type closedSpec struct {
	policy types.Policy // without rules
	rules  []closedRule
}

type fields = map[string]any

// descriptiveFields are those of a spec that change no verdict.
var descriptiveFields = []string{"description", "labels", "log"}

// FailClosed returns the closed form of a refused policy or CIDR group, given as the JSON of an API
// server. For a policy it also returns an object for Translate. The form is nil for a host policy,
// and if the subjects, the tier or the priority cannot be read.
func FailClosed(object []byte, file string) (*ClosedForm, Object) {
	whole, err := decodeJSON(object, file)
	if err != nil {
		return nil, Object{}
	}

	if whole["kind"] == api.KindCIDRGroup {
		return closedGroup(whole), Object{}
	}

	metadata, _ := whole["metadata"].(fields)
	c := &closer{file: file, header: pick(whole, "apiVersion", "kind")}
	annotations, _ := metadata["annotations"].(fields)
	c.header["metadata"] = with(pick(metadata, "name", "namespace"), "annotations", pick(annotations, echAnnotation))
	o, err := c.decode(nil)
	if err != nil {
		return nil, Object{}
	}

	if o.Kind == egress.Kind {
		spec, _ := whole["spec"].(fields)
		return c.closedGateway(spec, o.Resource)
	}

	specs, isList := whole["specs"].([]any)
	wrongSpecs := whole["specs"] != nil && (!isList || !isCilium(o.Kind))
	unknown := omit(whole, "apiVersion", "kind", "metadata", "status", "spec", "specs")
	if wrongSpecs || len(unknown) > 0 {
		return nil, Object{}
	}

	c.kind = o.Kind
	ok := (whole["spec"] == nil && isCilium(o.Kind)) || c.addSpec(whole["spec"], "spec")
	for i, spec := range specs {
		ok = ok && c.addSpec(spec, element("specs", i))
	}
	if !ok || (c.form.LacksHost && c.form.Empty()) {
		return nil, Object{}
	}
	return &c.form, Object{Resource: o.Resource, Value: &c.form}
}

// Empty reports whether the policy has no rule, and so can have no effect.
func (f *ClosedForm) Empty() bool { return f.Group == nil && len(f.specs) == 0 }

// String says in a bounded text how the form differs from the policy.
func (f *ClosedForm) String() string {
	if f.Group != nil {
		return fmt.Sprintf("rules that allow the group get %s of it, and rules that deny it deny all outside addresses", spell.Count(len(f.Group.Blocks), "CIDR"))
	}
	if f.Empty() {
		return "the policy has no effect, and stops no pod"
	}
	if f.specs[0].policy.Gateway != nil {
		return "the pods of the policy cannot reach its destinations"
	}

	list := func(title string, paths []string) string {
		switch {
		case len(paths) == 0:
			return ""
		case len(paths) > 3:
			return fmt.Sprintf("; %s: %s and %d more", title, strings.Join(paths[:3], ", "), len(paths)-3)
		}
		return "; " + title + ": " + strings.Join(paths, ", ")
	}

	var isolated []string
	if slices.ContainsFunc(f.specs, func(s closedSpec) bool { return s.policy.IsolatesIngress }) {
		isolated = append(isolated, "ingress")
	}
	if slices.ContainsFunc(f.specs, func(s closedSpec) bool { return s.policy.IsolatesEgress }) {
		isolated = append(isolated, "egress")
	}
	return "the policy is enforced in part" +
		list("default deny", isolated) +
		list("left out", f.leftOut) +
		list("denying more than written", f.widened)
}

// closer makes a closed form. It finds the valid parts of a policy by translating each as an
// object of its own, so it needs no list of the possible mistakes.
type closer struct {
	file, kind string
	header     fields // apiVersion, kind and metadata
	form       ClosedForm
}

// decode returns the policy with another spec.
func (c *closer) decode(spec any) (Object, error) {
	d, err := jsonDocument(with(c.header, "spec", spec), c.file)
	if err != nil {
		return Object{}, err
	}
	return d.Policy()
}

// try decodes and translates the policy with another spec. The second result is nil if the spec is refused.
func (c *closer) try(spec fields) (Object, *types.Policy) {
	o, err := c.decode(spec)
	if err != nil {
		return o, nil
	}
	translated, err := Translate(o, Options{})
	if err != nil {
		return o, nil
	}
	return o, translated.Policies[0]
}

// addSpec reports whether the spec has a closed form, or needs none.
func (c *closer) addSpec(value any, path string) bool {
	spec, ok := value.(fields)
	if !ok {
		return false
	}

	sections, unknown := c.sections(spec)
	switch {
	case !isCilium(c.kind):
	case len(sections) == 0 && !unknown:
		return true
	case spec["nodeSelector"] != nil && spec["endpointSelector"] == nil:
		c.form.LacksHost = true
		c.form.leftOut = append(c.form.leftOut, path)
		return true
	}

	p, frame := c.subject(spec, sections)
	if p == nil {
		return false
	}
	out := closedSpec{policy: *p}
	out.policy.Rules = nil

	for _, s := range sections {
		if c.kind == KindNetworkPolicy && !*isolation(p, s.direction()) {
			continue
		}
		// An unknown field may be a condition of all rules; fromRequires is one of all fromEndpoints.
		requires := slices.ContainsFunc(sections, func(o section) bool { return o.has(s.peerWord() + "Requires") })
		for i, rule := range s.rules {
			restricted := unknown || (requires && rule[s.peerWord()+"Endpoints"] != nil)
			out.rules = append(out.rules, c.rules(spec, frame, s, closedRule{spec: path, section: s.name, index: i}, restricted)...)
		}
	}

	c.form.specs = append(c.form.specs, out)
	return true
}

// subject returns a policy with the subject and the isolation of a spec, or nil. frame has the
// fields that a single rule needs around it.
func (c *closer) subject(spec fields, sections []section) (p *types.Policy, frame fields) {
	has := func(d types.Direction) bool {
		return slices.ContainsFunc(sections, func(s section) bool { return s.direction() == d })
	}
	anyRule := []any{fields{}}

	if c.kind == KindNetworkPolicy {
		head := pick(spec, "podSelector", "policyTypes")
		if has(types.Egress) {
			head["egress"] = anyRule
		}
		_, p = c.try(head)
		return p, fields{}
	}

	if !isCilium(c.kind) {
		_, p = c.try(pick(spec, "subject", "tier", "priority"))
		return p, with(pick(spec, "tier", "priority"), "subject", fields{"namespaces": fields{}})
	}
	_, p = c.try(with(pick(spec, "endpointSelector", "nodeSelector"), "ingress", anyRule))
	if p == nil {
		return nil, nil
	}

	valid := func(name string) bool {
		_, p := c.try(fields{"endpointSelector": fields{}, "ingress": anyRule, name: spec[name]})
		return p != nil
	}
	given, _ := spec["enableDefaultDeny"].(fields)
	for _, d := range []types.Direction{types.Ingress, types.Egress} {
		on, isSet := given[d.String()].(bool)
		if !isSet {
			on = has(d) || len(sections) == 0 || !valid("enableDefaultDeny")
		}
		*isolation(p, d) = on
	}

	frame = fields{"endpointSelector": fields{}}
	if valid("log") {
		frame["log"] = spec["log"]
	}
	return p, frame
}

func isolation(p *types.Policy, d types.Direction) *bool {
	if d == types.Ingress {
		return &p.IsolatesIngress
	}
	return &p.IsolatesEgress
}

// sections returns the lists of a spec that have rules, and whether it has an unknown field. A
// list with a misspelt name or a wrong type counts as one unreadable rule.
func (c *closer) sections(spec fields) (out []section, unknown bool) {
	names := []string{types.SectionIngress, types.SectionEgress}
	others := []string{"subject", "tier", "priority"}
	if isCilium(c.kind) {
		names = append(names, types.SectionIngressDeny, types.SectionEgressDeny)
		others = append([]string{"endpointSelector", "nodeSelector", "enableDefaultDeny"}, descriptiveFields...)
	} else if c.kind == KindNetworkPolicy {
		others = []string{"podSelector", "policyTypes"}
	}

	unreadable := map[string]bool{}
	for name := range omit(spec, slices.Concat(names, others)...) {
		near := spell.Near(name, slices.Concat(names, descriptiveFields))
		unreadable[near] = true
		unknown = unknown || near == ""
	}

	for _, name := range names {
		s := section{name: name}
		list, isList := spec[name].([]any)
		for _, value := range list {
			rule, _ := value.(fields)
			s.rules = append(s.rules, rule)
		}
		if unreadable[name] || (!isList && spec[name] != nil) {
			s.rules = append(s.rules, nil)
		}
		if len(s.rules) > 0 {
			out = append(out, s)
		}
	}
	return out, unknown
}

// with returns a copy in which a field has the value.
func with(f fields, name string, value any) fields {
	out := fields{}
	maps.Copy(out, f)
	out[name] = value
	return out
}

// pick returns a copy with only the named fields. Like omit, it drops nulls.
func pick(f fields, names ...string) fields {
	out := fields{}
	for _, name := range names {
		if f[name] != nil {
			out[name] = f[name]
		}
	}
	return out
}

// omit returns a copy without the named fields.
func omit(f fields, names ...string) fields {
	out := maps.Clone(f)
	maps.DeleteFunc(out, func(name string, value any) bool { return value == nil || slices.Contains(names, name) })
	return out
}
