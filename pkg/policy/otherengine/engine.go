package otherengine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Supplements is the annotation of a NetworkPolicy that was written only to add rules to another, whose name it has.
const Supplements = "weir.dev/supplements"

// Engine is what is known about the second engine of a cluster. The zero value says that there may be one.
type Engine struct {
	Name     string // empty: none was found
	IsAbsent bool   // the cluster's plugin is known, and enforces nothing
	// Kinds are those of the Admin and Baseline tiers that it enforces besides NetworkPolicies.
	Kinds []string
	// HasCalicoPolicies says that the cluster has, or may have, Calico's own kinds.
	HasCalicoPolicies bool
	// HasEKSPolicies says the same of the kinds of EKS.
	HasEKSPolicies bool
	// Doubts are sentences on why its verdicts may differ from the computed ones.
	Doubts []string
}

// IsNetworkPolicy reports whether an object is of the kind of Kubernetes.
func IsNetworkPolicy(r types.Resource) bool { return r.Kind == "NetworkPolicy" }

// Reads reports whether the engine may know the kind of an object. Calico has two kinds of its own.
func (e Engine) Reads(r types.Resource) bool {
	return IsNetworkPolicy(r) || slices.Contains(e.Kinds, r.Kind) || r.Kind == "CalicoNetworkPolicy" || r.Kind == "GlobalNetworkPolicy"
}

// Policies returns those that the engine reads.
func (e Engine) Policies(all []*types.Policy) (read []*types.Policy) {
	for _, p := range all {
		if e.Reads(p.Resource) {
			read = append(read, p)
		}
	}
	return read
}

// KindsText names the standard kinds that the engine enforces, in the plural.
func (e Engine) KindsText() string {
	names := []string{"NetworkPolicies"}
	for _, kind := range e.Kinds {
		names = append(names, strings.TrimSuffix(kind, "y")+"ies")
	}
	return strings.Join(names, " and ")
}

// InTheWay returns the warning about a call whose rule no NetworkPolicy can hold, although some isolate its pods.
func (e Engine) InTheWay(call string, direction types.Direction, isolating []types.Resource) string {
	var names []string
	for _, r := range isolating {
		names = append(names, r.String())
	}
	slices.Sort(names)

	result := e.Name + " still blocks " + call
	if e.Name == "" {
		result = "if your CNI plugin enforces NetworkPolicies, it blocks " + call
	}
	return fmt.Sprintf("%s: the %s is isolated by %s, and that kind cannot express the rule; allow the call there by address and port",
		result, direction, strings.Join(slices.Compact(names), ", "))
}
