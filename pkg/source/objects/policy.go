package objects

import (
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// Policy is a policy object with its translation.
type Policy struct {
	Object k8s.Object // without Uses, an agent may keep only its Resource
	k8s.Translation
	Keys []string // filtered label keys that it names
}

// Translate translates a policy with the objects that it may refer to, or with nil.
func Translate(object k8s.Object, references *k8s.References, o Options) (*Policy, error) {
	tr, err := k8s.Translate(object, k8s.Options{ClusterName: o.ClusterName, References: references, IngressPods: o.IngressPods})
	if err != nil {
		return nil, err
	}
	tr.RefuseHiddenPeerLabels(&object, o.ClusterName, o.Labels)
	return &Policy{object, tr, policytypes.HiddenKeys(o.Labels, tr.Policies)}, nil
}

// Resolve returns the policy as these references make it, and its warnings about unknown objects.
func (p *Policy) Resolve(references *k8s.References, o Options) (_ *Policy, warnings []source.Problem) {
	if len(p.Uses) > 0 {
		resolved, err := Translate(p.Object, references, o)
		if err != nil { // cannot happen: the policy was valid without references, so it is with them
			return p, ProblemsOf(err, p.Object.File)
		}
		p = resolved
	}
	for _, m := range p.Missing {
		warning := problemOf(m, m.File)
		warning.Warning = true
		warnings = append(warnings, warning)
	}
	return p, warnings
}

// DecodeStored reads a policy or CIDR group of the API server strictly.
func DecodeStored(text []byte, path string, o Options) (*Object, error) {
	d, err := k8s.FromJSON(text, path)
	if err != nil {
		return nil, err
	}

	if d.Kind == kinds.CIDRGroup {
		group, err := d.CIDRGroup()
		if err != nil {
			return nil, err
		}
		return &Object{ID: kinds.CIDRGroup + "/" + group.Name, Value: group, File: path}, nil
	}

	object, err := d.Policy()
	if err != nil {
		return nil, err
	}
	return FromPolicy(object, o)
}

// DecodeClosed returns the closed form of a policy or CIDR group that DecodeStored has refused.
// Both results are nil if it has none.
func DecodeClosed(text []byte, path string, o Options) (*Object, *k8s.ClosedForm) {
	form, policy := k8s.FailClosed(text, path)
	if form == nil {
		return nil, nil
	}
	if form.Group != nil {
		return &Object{ID: kinds.CIDRGroup + "/" + form.Group.Name, Value: form.Group, File: path}, form
	}

	object, err := FromPolicy(policy, o)
	if err != nil {
		return nil, nil
	}
	return object, form
}

// FromPolicy translates a policy without references.
func FromPolicy(object k8s.Object, o Options) (*Object, error) {
	p, err := Translate(object, nil, o)
	if err != nil {
		return nil, err
	}
	return &Object{ID: object.ID(), Value: p, File: object.File}, nil
}
