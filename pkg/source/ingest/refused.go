package ingest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
)

// blocker is a policy of the API server that may restrict pods, but is not in force.
type blocker struct {
	object   string
	subjects []labels.Selector
	except   []labels.Selector // the pods that a former version restricts meanwhile
	reason   string
}

// Blocker returns why a policy of the API server keeps pods with these labels from starting, or
// nil. It never waits.
func (p *Pipeline) Blocker(ls labels.LabelArray) error {
	selects := func(s labels.Selector) bool { return s.Matches(ls) }
	if list := p.blockers.Load(); list != nil {
		for _, b := range *list {
			if slices.ContainsFunc(b.subjects, selects) && !slices.ContainsFunc(b.except, selects) {
				return fmt.Errorf("%s may restrict the pod, but %s", b.object, b.reason)
			}
		}
	}
	return nil
}

func (p *Pipeline) renewBlockers() {
	var list []blocker
	for path, s := range p.server.troubled {
		if kind, key := ObjectAt(path); s.stopsPods() {
			list = append(list, blocker{object: kind + " " + key, subjects: s.subjects, reason: "has a mistake"})
		}
	}

	// Only a kubelet repeats a refused ADD.
	if p.late != nil && p.HasMirror() {
		for id, v := range p.late.changes {
			list = append(list, blocker{
				object:   objectName(id),
				subjects: subjectsOf(v.now),
				except:   subjectsOf(v.old),
				reason:   "waits until the kernel has new CIDRs",
			})
		}
	}

	p.blockers.Store(&list)
}

func subjectsOf(policies []*policytypes.Policy) (out []labels.Selector) {
	for _, p := range policies {
		out = append(out, p.Subject)
	}
	return out
}

// intendedSubjects selects at least the pods for which a wrong policy was written, and none outside its namespace.
func intendedSubjects(path, text string, o objects.Options) (out []labels.Selector) {
	kind, key := ObjectAt(path)
	all := labels.NewSelector()
	if namespace, _, namespaced := strings.Cut(key, "/"); namespaced {
		all = ofNamespace(namespace)
	}

	for _, object := range withoutRules(kind, text) {
		text, _ := json.Marshal(object) // it came from JSON
		decoded, err := objects.DecodeStored(text, path, o)
		policy := valueOf[objects.Policy](decoded)
		if err != nil || policy == nil {
			return []labels.Selector{all}
		}

		for _, p := range policy.Policies {
			hidden := o.Labels.Hidden(p.Subject) // identities lack these keys, so any value may be meant
			isHidden := func(r labels.Requirement) bool { return slices.Contains(hidden, r.Key) }
			visible := slices.DeleteFunc(slices.Clone(p.Subject.Requirements()), isHidden)
			out = append(out, labels.NewSelector(visible...))
		}
	}
	return out
}

type jsonObject = map[string]any

// withoutRules returns a policy for each subject of a policy's text. It is valid unless the subject is wrong.
func withoutRules(kind, text string) (out []jsonObject) {
	var whole jsonObject
	_ = json.Unmarshal([]byte(text), &whole) // a failure gives one wrong policy
	if kind == egress.Kind {
		spec, _ := whole["spec"].(jsonObject)
		spec = jsonObject{"selectors": spec["selectors"], "destinationCIDRs": []string{}, "egressGateway": jsonObject{"nodeSelector": jsonObject{}}}
		return []jsonObject{{"apiVersion": whole["apiVersion"], "kind": kind, "metadata": jsonObject{"name": "any"}, "spec": spec}}
	}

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
		switch group := kinds.Named(kind).Group; {
		case group == kinds.NetworkingGroup:
			policy["spec"] = jsonObject{"podSelector": spec["podSelector"]}
		case group == kinds.PolicyGroup:
			policy["apiVersion"] = "policy.networking.k8s.io/v1alpha2"
			policy["kind"] = k8s.KindClusterNetworkPolicy
			policy["spec"] = jsonObject{"tier": "Admin", "priority": 0, "subject": spec["subject"]}
		case spec["nodeSelector"] != nil && spec["endpointSelector"] == nil:
			continue // a host policy selects no pod
		default:
			policy["spec"] = jsonObject{"endpointSelector": spec["endpointSelector"], "ingress": []jsonObject{{}}}
		}
		out = append(out, policy)
	}
	return out
}
