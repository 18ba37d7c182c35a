package chartalone

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

var directions = []string{"ingress", "egress"}

func (p Policy) spec() map[string]any {
	spec, _ := p["spec"].(map[string]any)
	return spec
}

func (p Policy) isKubernetes() bool {
	return strings.HasPrefix(fmt.Sprint(p["apiVersion"]), "networking.k8s.io/")
}

// policyType returns a direction as an entry of policyTypes.
func policyType(direction string) any { return strings.ToUpper(direction[:1]) + direction[1:] }

func findPolicy(all []Policy, like Policy) Policy {
	if i := slices.IndexFunc(all, func(p Policy) bool { return p.ID() == like.ID() }); i >= 0 {
		return all[i]
	}
	return nil
}

// onlyIn returns the entries of a list that another lacks.
func onlyIn(list, other any) []any {
	own, _ := list.([]any)
	theirs, _ := other.([]any)
	return slices.DeleteFunc(slices.Clone(own), func(entry any) bool {
		return slices.ContainsFunc(theirs, func(t any) bool { return reflect.DeepEqual(entry, t) })
	})
}

// ChangedRules returns each changed direction of a policy without the rules that both sides share, so that none of
// these can hide a change. It keeps only kinds whose rules have no order.
func (r Rendering) ChangedRules() (changed []Rendering) {
	for _, is := range r.Now {
		was := findPolicy(r.Old, is)
		isKubernetes := is.isKubernetes()
		if was.spec() == nil || is.spec() == nil || (!isKubernetes && !strings.HasPrefix(is.Kind(), "Cilium")) {
			continue
		}

		for _, direction := range directions {
			removed := onlyIn(was.spec()[direction], is.spec()[direction])
			added := onlyIn(is.spec()[direction], was.spec()[direction])
			if len(removed)+len(added) > 0 && was.spec()[direction] != nil { // otherwise no rule is unchanged
				changed = append(changed, Rendering{
					Old: []Policy{was.withRules(direction, removed, isKubernetes)},
					Now: []Policy{is.withRules(direction, added, isKubernetes)},
				})
			}
		}
	}
	return changed
}

// widensSubject reports whether a policy asks less of the pods that it selects, so that those of others may match.
func (r Rendering) widensSubject() bool {
	return slices.ContainsFunc(r.Now, func(is Policy) bool { return is.requirements() < findPolicy(r.Old, is).requirements() })
}

// requirements counts the labels and expressions by which a policy selects its pods.
func (p Policy) requirements() (count int) {
	for _, field := range p.spec() {
		selector, _ := field.(map[string]any)
		labels, _ := selector["matchLabels"].(map[string]any)
		expressions, _ := selector["matchExpressions"].([]any)
		count += len(labels) + len(expressions)
	}
	return count
}

// withRules returns a policy that isolates the same pods in one direction only.
func (p Policy) withRules(direction string, rules []any, isKubernetes bool) Policy {
	spec := maps.Clone(p.spec())
	maps.DeleteFunc(spec, func(key string, _ any) bool { return !strings.HasSuffix(key, "Selector") })
	spec[direction] = rules
	if isKubernetes {
		spec["policyTypes"] = []any{policyType(direction)}
	} else if len(rules) == 0 {
		spec[direction] = []any{map[string]any{}}
	}

	out := maps.Clone(p)
	out["spec"] = spec
	return out
}

// fields returns those of the spec, together with the other parts that count.
func (p Policy) fields() map[string]any {
	metadata, _ := p["metadata"].(map[string]any)
	fields := map[string]any{"specs": p["specs"], "labels": metadata["labels"]}
	maps.Copy(fields, p.spec())
	return fields
}

func compact(v any) string {
	text, _ := json.Marshal(v) // it came from JSON
	return string(text)
}
