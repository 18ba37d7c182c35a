package denials

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/runtime"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

var directions = []types.Direction{types.Ingress, types.Egress}

// Policy is a new object.
type Policy struct {
	Object k8s.Object
	Text   string // with comments
	Rules  []proposal.Rule
	Notes  []string // for the user who gets it
}

// ByPolicy groups the additions that can share a new policy.
func ByPolicy(additions []Addition) (groups [][]Addition) {
	for _, a := range additions {
		i := slices.IndexFunc(groups, func(g []Addition) bool { return g[0].sharesPolicy(a) })
		if i < 0 {
			groups = append(groups, []Addition{a})
		} else {
			groups[i] = append(groups[i], a)
		}
	}
	return groups
}

// Policies returns the additions as new objects. Each name has a checksum, so that the next round replaces none.
func (p Plan) Policies() (all []Policy, err error) {
	for _, group := range ByPolicy(p.Additions) {
		plain := group[0].Target.IsNetworkPolicy
		unnamed, err := NewPolicy("unnamed", plain, group...)
		if err != nil {
			return nil, err
		}

		sum := crc32.ChecksumIEEE([]byte(unnamed.Text))
		prefix := "allow-"
		if group[0].Denies {
			prefix = DismissalPrefix
		}
		policy, err := NewPolicy(fmt.Sprintf("%s%.200s-%06x", prefix, group[0].Name, sum>>8), plain, group...)
		if err != nil {
			return nil, err
		}
		all = append(all, policy)
	}
	return all, nil
}

// NewPolicy writes additions as a NetworkPolicy if plain is set, and otherwise as a CiliumNetworkPolicy that isolates
// only where an addition says so. It has the selector of the first addition.
func NewPolicy(name string, plain bool, additions ...Addition) (p Policy, err error) {
	if p.Object, err = newObject(name, plain, additions...); err != nil {
		return p, err
	}
	if target := additions[0].Target; target.IsNetworkPolicy {
		p.Notes = []string{target.Note(p.Object.Resource)}
	}

	text, err := kubeyaml.Marshal(p.Object.Value)
	if err == nil {
		text, err = yamltext.Format(text)
	}
	if err != nil {
		return p, err
	}
	documents, err := yamltext.Parse(text)
	if err != nil {
		return p, err
	}

	for _, direction := range directions {
		list := yamltext.Child(yamltext.Child(documents[0], "spec"), additions[0].section(direction))
		_, comments := mergedRules(additions, direction, plain)
		for i, comment := range comments {
			list.Content[i].HeadComment = comment
			p.Rules = append(p.Rules, proposal.Rule{Direction: direction, Node: list.Content[i]})
		}
	}

	if text, err = yaml.Marshal(documents[0]); err == nil {
		text, err = yamltext.Format(text)
	}
	p.Text = string(text)
	return p, err
}

func newObject(name string, plain bool, additions ...Addition) (k8s.Object, error) {
	spec := map[string]any{}
	var policyTypes []string
	for _, direction := range directions {
		if hasDirection(additions, direction) {
			word := direction.String()
			spec[additions[0].section(direction)], _ = mergedRules(additions, direction, plain)
			policyTypes = append(policyTypes, strings.ToUpper(word[:1])+word[1:])
		}
	}

	namespace, name := additions[0].PolicyNamed(name)
	annotations := map[string]string{}
	metadata := map[string]any{"name": name, "namespace": namespace}
	if ignored := additions[0].ignored; len(ignored) > 0 {
		annotations[proposal.IgnoredLabels] = strings.Join(ignored, ",")
	}
	if target := additions[0].Target; target.IsNetworkPolicy {
		annotations[otherengine.Supplements] = target.Supplements
	}
	if len(annotations) > 0 {
		metadata["annotations"] = annotations
	}

	whole := map[string]any{"metadata": metadata, "spec": spec}
	if plain {
		whole["apiVersion"], whole["kind"] = "networking.k8s.io/v1", k8s.KindNetworkPolicy
		spec["podSelector"] = additions[0].Target.Selector(additions[0].selector)
		spec["policyTypes"] = policyTypes
	} else {
		whole["apiVersion"], whole["kind"] = api.APIVersion, api.KindNamespaced
		spec["endpointSelector"] = additions[0].selector
		spec["enableDefaultDeny"] = isolatedDirections(additions)
	}
	if additions[0].IsClusterwide() {
		whole["kind"] = api.KindClusterwide
	}

	text, err := json.Marshal(whole)
	if err != nil {
		return k8s.Object{}, err
	}
	objects, err := k8s.Decode(text, "")
	if err != nil {
		return k8s.Object{}, fmt.Errorf("the policy for %s/%s is not valid: %w", additions[0].Namespace, additions[0].Name, err)
	}
	return objects[0], nil
}

func isolatedDirections(additions []Addition) map[string]bool {
	isolated := map[string]bool{"ingress": false, "egress": false}
	for _, a := range additions {
		if a.Isolates {
			isolated[a.Direction.String()] = true
		}
	}
	return isolated
}

// mergedRules returns the rules of a direction with their comments. Those that differ only in their ports become one.
func mergedRules(additions []Addition, direction types.Direction, plain bool) (rules []rule, comments []string) {
	for _, a := range additions {
		// An addition that isolates comes last, and its empty rule is needed only if there is no other.
		if a.Direction != direction || (a.Isolates && len(rules) > 0) {
			continue
		}

		r := a.cilium
		if plain {
			r = a.plain
		}
		if !slices.ContainsFunc(rules, func(into rule) bool { return mergeInto(into, r) }) {
			rules = append(rules, runtime.DeepCopyJSON(r))
			comments = append(comments, a.Comment)
		}
	}
	return rules, comments
}

// mergeInto adds the ports of a rule to another one, if that is all in which they differ.
func mergeInto(into, r rule) bool {
	own, other := holderOfPorts(into), holderOfPorts(r)
	if own == nil || other == nil {
		return reflect.DeepEqual(into, r)
	}

	ports, _ := own["ports"].([]any)
	more, _ := other["ports"].([]any)
	own["ports"] = more
	mergeable := reflect.DeepEqual(into, r) && len(ports)+len(more) <= api.MaxPorts

	for _, port := range more {
		if mergeable && !slices.ContainsFunc(ports, func(listed any) bool { return reflect.DeepEqual(listed, port) }) {
			ports = append(ports, port)
		}
	}
	own["ports"] = ports
	return mergeable
}
