package filesource

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// refusedObject is a policy or CIDR group of the API server that has a mistake, no closed form and no good version on this node. Other nodes
// may enforce an earlier version, so a pod must not escape it by starting here.
type refusedObject struct {
	object   string
	subjects []labels.Selector
}

// Refused returns the kind and name of an object of the API server that may restrict pods with these labels, but has a
// mistake, no closed form and no good version on this node. It never waits.
func (s *Source) Refused(ls labels.LabelArray) (object string, found bool) {
	if list := s.refused.Load(); list != nil {
		for _, r := range *list {
			if slices.ContainsFunc(r.subjects, func(s labels.Selector) bool { return s.Matches(ls) }) {
				return r.object, true
			}
		}
	}
	return "", false
}

// noteRefused renews the answers of Refused.
func (s *Source) noteRefused(f *folder) {
	var list []refusedObject
	for path, one := range f.files {
		if !one.refused() {
			continue
		}
		kind, key := objectAt(path)
		r := refusedObject{kind + " " + key, one.subjects}
		if kind == api.KindCIDRGroup {
			r.subjects = s.current.subjectsUsing(kind, key)
		}
		list = append(list, r)
	}
	s.refused.Store(&list)
}

func (f *file) refused() bool {
	return len(f.problems) > 0 && !f.hasGoodVersion() && f.read.contents == nil
}

// subjectsUsing returns the subjects of the policies that may refer to an object.
func (s *Snapshot) subjectsUsing(kind, name string) (out []labels.Selector) {
	for id, uses := range s.uses {
		if slices.Contains(uses, k8s.Use{Kind: kind, Name: name}) || slices.Contains(uses, k8s.Use{Kind: kind}) {
			for _, p := range s.Policies[id] {
				out = append(out, p.Subject)
			}
		}
	}
	return out
}

// intendedSubjects selects at least the pods for which a wrong policy was written, and none outside its namespace.
func intendedSubjects(path, text string, o Options) (out []labels.Selector) {
	kind, key := objectAt(path)
	all := labels.NewSelector()
	if namespace, _, namespaced := strings.Cut(key, "/"); namespaced {
		all = ofNamespace(namespace)
	}
	for _, object := range withoutRules(kind, text) {
		text, _ := json.Marshal(object) // it came from JSON
		c, err := parseObject(text, path, o)
		if err != nil {
			return []labels.Selector{all}
		}
		for _, translated := range c.policies {
			for _, p := range translated.Policies {
				hidden := o.Labels.Hidden(p.Subject) // identities lack these keys, so any value may be meant
				out = append(out, labels.NewSelector(filter(p.Subject.Requirements(), func(r labels.Requirement) bool { return !slices.Contains(hidden, r.Key) })...))
			}
		}
	}
	return out
}

type jsonObject = map[string]any

// withoutRules returns a policy for each subject of a policy's text. It is valid unless the subject is wrong.
func withoutRules(kind, text string) (out []jsonObject) {
	var whole jsonObject
	_ = json.Unmarshal([]byte(text), &whole) // a failure gives one wrong policy
	specs, isList := whole["specs"].([]any)
	if whole["spec"] != nil || len(specs) == 0 {
		specs = append(specs, whole["spec"])
	}
	if whole["specs"] != nil && !isList {
		specs = append(specs, whole["specs"])
	}
	for _, one := range specs {
		spec, _ := one.(jsonObject)
		policy := jsonObject{"apiVersion": whole["apiVersion"], "kind": kind, "metadata": whole["metadata"]}
		switch {
		case kind == "NetworkPolicy":
			policy["spec"] = jsonObject{"podSelector": spec["podSelector"]}
		case !strings.HasPrefix(kind, "Cilium"):
			maps.Copy(policy, jsonObject{"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": k8s.KindClusterNetworkPolicy,
				"spec": jsonObject{"tier": "Admin", "priority": 0, "subject": spec["subject"]}})
		case spec["nodeSelector"] != nil && spec["endpointSelector"] == nil:
			continue // a host policy selects no pod
		default:
			policy["spec"] = jsonObject{"endpointSelector": spec["endpointSelector"], "ingress": []jsonObject{{}}}
		}
		out = append(out, policy)
	}
	return out
}
