package pernamespace

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Prefix begins the name of each suggested policy.
const Prefix = "suggested-"

// The policy of a namespace has this name, and its file this stem.
const (
	Stem = "namespace"
	Name = Prefix + Stem
)

// repairName is that of a policy with the rules that a repair could not put into the namespace's own.
var repairName = regexp.MustCompile(`^(` + Name + `-[0-9]+|allow-` + Stem + `-[0-9a-f]{6})$`)

// placeAndName returns the namespace of a policy and its name. A group counts as a namespace that has its name.
func placeAndName(p *types.Policy) (place, name string) {
	if group, isGroup := GroupOf(p); isGroup {
		return group.Name(), strings.TrimSuffix(p.Resource.Name, group.PolicyName(""))
	}
	return p.Resource.Namespace, p.Resource.Name
}

// IsPolicy reports whether Weir has written a policy for the ingress of a whole namespace: its own, a repair's, or one that
// opens a Service to all pods. None of them may reach a pod that the user has closed.
func IsPolicy(p *types.Policy) bool {
	if p.Resource.Kind != api.KindNamespaced && p.Resource.Kind != api.KindClusterwide {
		return false
	}

	_, name := placeAndName(p)
	if name != Name {
		return repairName.MatchString(name) || OpenedService(p.Resource) != ""
	}

	// Former releases gave this name to the policy of a workload that is called "namespace".
	selectsWorkload := slices.ContainsFunc(podRequirements(p.Subject), func(r labels.Requirement) bool { return r.Operator == labels.In })
	return !selectsWorkload || slices.ContainsFunc(p.Rules, admitsNodes)
}

// IsCoarse reports whether a namespace's policy still lets all its pods reach each other.
func IsCoarse(p *types.Policy) bool {
	return IsPolicy(p) && slices.ContainsFunc(p.Rules, func(r types.Rule) bool { return admitsOwnPods(p, r) })
}

// IsFixedRule reports whether a rule exists for future calls, whatever was recorded: that for the own pods, for the nodes,
// for a trusted client, or for a Service that is open to all.
func IsFixedRule(p *types.Policy, r types.Rule) bool {
	return IsPolicy(p) && (admitsOwnPods(p, r) || admitsNodes(r) || isTrust(p, r) || OpenedService(p.Resource) != "")
}

func admitsOwnPods(p *types.Policy, r types.Rule) bool {
	isOfCluster := func(r labels.Requirement) bool { return r.Key == labels.KeyCluster }
	return admitsOnAllPorts(r, func(peer labels.Selector) bool {
		return clauses.Implies(p.Subject, labels.NewSelector(slices.DeleteFunc(peer.Requirements(), isOfCluster)...))
	})
}

func admitsNodes(r types.Rule) bool {
	node := labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))
	return admitsOnAllPorts(r, func(peer labels.Selector) bool { return peer.Matches(node) })
}

func admitsOnAllPorts(r types.Rule, isWanted func(peer labels.Selector) bool) bool {
	if r.Direction != types.Ingress || r.Verdict != types.Allow || r.Ports != nil {
		return false
	}
	return slices.ContainsFunc(r.Peers, func(peer types.Peer) bool { return peer.Labels != nil && isWanted(*peer.Labels) })
}

// Level says how finely the suggestions protect a namespace.
type Level int

// The values of Level.
const (
	Open   Level = iota // no suggestion isolates a pod of it
	Tight               // its workloads have their own policies
	Coarse              // it has one policy, which admits all its pods
)

// Levels has the level of each namespace and each group, by name.
type Levels map[string]Level

// LevelsOf takes all policies of a directory or a cluster.
func LevelsOf(policies []*types.Policy) Levels {
	levels := Levels{}
	for _, p := range policies {
		place, _ := placeAndName(p)
		switch {
		case IsCoarse(p):
			levels[place] = Coarse
		case levels[place] == Open && isSuggested(p) && !p.IsSupplement() && isolatesByItself(p, policies):
			levels[place] = Tight
		}
	}
	return levels
}

// Has reports whether any namespace has a level.
func (l Levels) Has(level Level) bool {
	for _, own := range l {
		if own == level {
			return true
		}
	}
	return false
}

func isSuggested(p *types.Policy) bool { return strings.HasPrefix(p.Resource.Name, Prefix) }

// isolatesByItself reports whether a policy isolates pods in its own right. The NetworkPolicy of a repair does not,
// because it selects only pods that one of the user's isolates.
func isolatesByItself(p *types.Policy, all []*types.Policy) bool {
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		isolatedAnyway := func(own *types.Policy) bool {
			return !isSuggested(own) && own.Isolates(dir) && clauses.Implies(p.Subject, own.Subject)
		}
		if p.Isolates(dir) && (!otherengine.IsNetworkPolicy(p.Resource) || !slices.ContainsFunc(all, isolatedAnyway)) {
			return true
		}
	}
	return false
}
