package chartalone

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// DefaultDeny stands for a policy that isolates all pods of a namespace in one direction.
type DefaultDeny struct {
	File      string
	Direction string
	Namespace string // empty if the release or a value chooses it, or the policy is for all
}

// DefaultDenies returns those of Kubernetes, Cilium and Calico, also if the values switch them off.
func (c *Chart) DefaultDenies() (all []DefaultDeny) {
	for _, t := range c.Policies() {
		for _, p := range t.Policies {
			for _, direction := range directions {
				if p.isolatesAll(direction) {
					namespace := p.fixedNamespace(c.input.Release.Namespace)
					all = append(all, DefaultDeny{File: t.File, Direction: direction, Namespace: namespace})
				}
			}
		}
	}
	return all
}

func (p Policy) isolatesAll(direction string) bool {
	spec := p.spec()
	isEmpty := func(selector any) bool {
		return slices.Contains([]string{"null", "{}", `{"matchLabels":{}}`}, compact(selector))
	}
	rules, _ := spec[direction].([]any)

	if strings.HasPrefix(p.Kind(), "Cilium") {
		denies, _ := spec["enableDefaultDeny"].(map[string]any)
		return spec["endpointSelector"] != nil && isEmpty(spec["endpointSelector"]) && len(rules) > 0 && denies[direction] != false
	}

	if strings.Contains(fmt.Sprint(p["apiVersion"]), "projectcalico.org/") {
		return p.isolatesAllInCalico(direction)
	}

	allowsAll := slices.ContainsFunc(rules, isEmpty)
	if !p.isKubernetes() || spec == nil || !isEmpty(spec["podSelector"]) || allowsAll {
		return false
	}
	if types, _ := spec["policyTypes"].([]any); len(types) > 0 {
		return slices.Contains(types, policyType(direction))
	}
	return direction == "ingress" || len(rules) > 0
}

// wholeNamespaces matches a selector of Calico that asks for nothing but the namespace.
var wholeNamespaces = regexp.MustCompile(`^(\s*(all\(\)|(has\()?projectcalico\.org/namespace\b[^&|]*|&&|\|\|))*\s*$`)

func (p Policy) isolatesAllInCalico(direction string) bool {
	spec := p.spec()
	selector, _ := spec["selector"].(string)
	rules, _ := spec[direction].([]any)

	isEnforced := p.Kind() == "NetworkPolicy" || p.Kind() == "GlobalNetworkPolicy"
	allowsAll := slices.ContainsFunc(rules, func(rule any) bool { return compact(rule) == `{"action":"Allow"}` })
	if !isEnforced || spec == nil || allowsAll || !wholeNamespaces.MatchString(selector) {
		return false
	}

	if types, _ := spec["types"].([]any); len(types) > 0 {
		return slices.Contains(types, policyType(direction))
	}
	if len(rules) > 0 || p["apiVersion"] == "crd.projectcalico.org/v1" {
		return true
	}
	egress, _ := spec["egress"].([]any)
	return direction == "ingress" && len(egress) == 0
}

// fixedNamespace is empty unless the policy has its namespace wherever the chart is installed.
func (p Policy) fixedNamespace(ofRelease string) string {
	metadata, _ := p["metadata"].(map[string]any)
	namespace, _ := metadata["namespace"].(string)
	if namespace == ofRelease || strings.Contains(namespace, standInPrefix) {
		return ""
	}
	return namespace
}

// Deployed returns all policies that the values of the release give, and the first template whose
// policies are new or differ. That is "" if there is none.
func (r Release) Deployed() (all Rendering, changed string) {
	for _, pair := range r.pairs() {
		var old []Policy
		if was := pair[before]; was != nil && was.member.enabled && len(was.pieces) > 0 {
			old = was.unforced().policies
		}
		all.Old = append(all.Old, old...)

		if is := pair[after]; is != nil && len(is.pieces) > 0 {
			now := is.deployedResult().allPolicies()
			all.Now = append(all.Now, now...)
			if len(now) > 0 && !reflect.DeepEqual(old, now) {
				changed = cmp.Or(changed, is.file)
			}
		}
	}
	return all, changed
}

// Under adds a default deny to both sides, in each namespace of a policy to which it may apply.
func (r Rendering) Under(deny DefaultDeny, namespaceOfRelease string) (_ Rendering, applies bool) {
	var added []Policy
	for _, p := range r.Now {
		fixed := p.fixedNamespace(namespaceOfRelease)
		if fixed != "" && deny.Namespace != "" && fixed != deny.Namespace {
			continue
		}

		metadata, _ := p["metadata"].(map[string]any)
		namespace, _ := metadata["namespace"].(string)
		isolation := Policy{
			"apiVersion": "networking.k8s.io/v1",
			"kind":       "NetworkPolicy",
			"metadata":   map[string]any{"name": "assumed-default-deny", "namespace": cmp.Or(namespace, namespaceOfRelease)},
			"spec":       map[string]any{"podSelector": map[string]any{}, "policyTypes": []any{policyType(deny.Direction)}},
		}
		if findPolicy(added, isolation) == nil {
			added = append(added, isolation)
		}
	}

	assumed := fmt.Sprintf("%s isolates the %s of these pods", deny.File, deny.Direction)
	return Rendering{Assumed: []string{assumed}, Old: slices.Concat(r.Old, added), Now: slices.Concat(r.Now, added)}, len(added) > 0
}
