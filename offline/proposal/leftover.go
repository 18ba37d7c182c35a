package proposal

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Note returns what the user must know about a new NetworkPolicy for the target.
func (t Target) Note(supplement types.Resource) string {
	return fmt.Sprintf("%s only adds rules to the NetworkPolicy %s; if you delete that, delete both, because each isolates the pods", supplement, t.Supplements)
}

// Leftover is a supplement that isolates a pod which no other NetworkPolicy isolates any more.
type Leftover struct {
	*types.Policy
	Direction types.Direction
	// HasNeededRules says that another policy isolates some of its pods too, so its deletion may cut their calls.
	HasNeededRules bool
}

// Leftovers needs all policies of a cluster, with its pods. It goes by those, because the supplemented policy may have been
// renamed, split or narrowed.
func Leftovers(cluster simulate.Sketch) (found []Leftover) {
	cluster.Filter = cluster.IdentityFilter()
	for _, p := range cluster.Policies {
		// A supplement has one direction. If the user has added the other, the policy isolates on purpose.
		if !p.IsSupplement() || p.IsolatesIngress == p.IsolatesEgress {
			continue
		}

		leftover := Leftover{Policy: p, Direction: types.Ingress}
		if p.IsolatesEgress {
			leftover.Direction = types.Egress
		}

		isAlone := false
		for _, pod := range podsOf(p, cluster) {
			others := slices.DeleteFunc(slices.Clone(cluster.Policies), func(other *types.Policy) bool {
				return other.IsSupplement() || !other.Isolates(leftover.Direction) || !other.Selects(pod)
			})
			isAlone = isAlone || len(otherengine.Engine{}.Policies(others)) == 0
			leftover.HasNeededRules = leftover.HasNeededRules || len(others) > 0
		}
		if isAlone {
			found = append(found, leftover)
		}
	}
	return found
}

func podsOf(p *types.Policy, cluster simulate.Sketch) (pods []labels.LabelArray) {
	for _, pod := range cluster.Pods {
		if pod.Namespace == p.Resource.Namespace {
			pods = append(pods, cluster.Pod(pod).Labels)
		}
	}
	return slices.DeleteFunc(pods, func(pod labels.LabelArray) bool { return !p.Selects(pod) })
}

// Problem says what is wrong with the policy.
func (l Leftover) Problem() string {
	return fmt.Sprintf("%s is left over: it only added rules to the NetworkPolicy %s, but now isolates the %s of pods without it",
		l.Resource.Placed(), l.Supplements, l.Direction)
}

// Command returns the one that deletes the policy from the cluster.
func (l Leftover) Command() string {
	return fmt.Sprintf("kubectl delete networkpolicy %s -n %s --ignore-not-found", l.Resource.Name, l.Resource.Namespace)
}

// Warning returns the problem with advice for a user who mends it by hand.
func (l Leftover) Warning() string {
	advice := "delete it from your files"
	if l.HasNeededRules {
		advice = "other policies need its rules, so move those there, delete it from your files"
	}
	return fmt.Sprintf("%s; %s, and run: %s", l.Problem(), advice, l.Command())
}
