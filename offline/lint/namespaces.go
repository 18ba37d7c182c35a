package lint

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// unknownNamespace reports a peer that matches no known namespace. Unless it resembles a known one,
// it is taken to belong to somebody else, as those for ingress and monitoring often do.
func (l *linter) unknownNamespace(p part, path string, s labels.Selector) {
	wanted := namespacePart(s)
	hint := l.meantNamespace(s)
	reason := "no namespace matches " + describe(wanted)
	for _, r := range wanted {
		if l.world.Partial && namesNamespace(r) && len(r.Values) == 1 && l.isMisspelt(r.Values[0]) {
			l.report(p, nearNamespace, path, "correct the name"+hint, "%s", reason)
			return
		}
	}

	l.outside[reason] = hint == "" && !slices.ContainsFunc(wanted, func(r labels.Requirement) bool {
		hasKey := labels.NewSelector(labels.Requirement{Key: r.Key, Operator: labels.Exists})
		return !namesNamespace(r) && l.known.namespace(hasKey)
	})
	l.report(p, NoNamespace, path, "add its Namespace object to the input, or correct the selector"+hint, "%s", reason)
}

func namesNamespace(r labels.Requirement) bool {
	return r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName
}

// isMisspelt allows a long name two wrong letters. Siblings such as shop-eu and shop-us differ on purpose.
func (l *linter) isMisspelt(name string) bool {
	stem := func(s string) string {
		if i := strings.LastIndexByte(s, '-'); i >= 0 && len(s)-i <= 4 {
			return s[:i]
		}
		return strings.TrimRight(s, "0123456789")
	}

	known := l.namespaceNames()
	if slices.Contains(known, name) {
		return false
	}
	isNear := func(k string) bool { return spell.Distance(name, k) <= 2 && stem(name) != stem(k) }
	return isTypo(name, known) || (len(name) >= 7 && slices.ContainsFunc(known, isNear))
}

// strayDashes finds a peer for a whole other namespace beside one for pods that the policy's own namespace lacks.
func (l *linter) strayDashes(p part) {
	for _, r := range p.rules {
		for i, pods := range r.Peers {
			if r.Verdict != types.Allow || len(r.Peers) < 2 || !selectsPods(pods) || !l.lacksOwnPods(p, *pods.Labels) {
				continue
			}

			for _, j := range []int{i - 1, i + 1} {
				if j < 0 || j == len(r.Peers) || !selectsWholeNamespaces(r.Peers[j]) {
					continue
				}

				namespace := *r.Peers[j].Labels
				joined := namespace.With(podPart(*pods.Labels)...)
				if l.known.pods.any(joined) || l.known.mayBeSystem(joined) ||
					(len(r.Peers) == 2 && len(l.world.Pods) > 0 && !l.known.pods.any(namespace)) {
					l.report(p, strayDash, p.peerPath(r, max(i, j)), "if one peer was meant, remove the dash between the two selectors",
						"these are two peers: every pod of %s, and the pods with %s in the namespace %s, where none is known",
						describe(namespacePart(namespace)), describe(podPart(*pods.Labels)), p.object.Namespace)
					break
				}
			}
		}
	}
}

// selectsWholeNamespaces reports whether a peer has a selector that asks for no labels of pods.
func selectsWholeNamespaces(p types.Peer) bool {
	return p.Labels != nil && p.Entity == "" && len(podPart(*p.Labels)) == 0
}

// selectsPods reports whether a peer asks for labels of pods.
func selectsPods(p types.Peer) bool {
	return p.Labels != nil && p.Name == "" && p.Entity == "" && !namesReserved(*p.Labels) && len(podPart(*p.Labels)) > 0
}

// lacksOwnPods reports whether a peer is limited to the policy's namespace, where neither a pod nor the subject of a policy has its labels.
func (l *linter) lacksOwnPods(p part, s labels.Selector) bool {
	where := namespacePart(s)
	if len(where) != 1 || !slices.Equal(where[0].Values, []string{p.object.Namespace}) || l.known.pods.any(s) {
		return false
	}
	return !slices.ContainsFunc(l.parts, func(o part) bool {
		return o.object.Namespace == p.object.Namespace && describe(podPart(o.policy.Subject)) == describe(podPart(s))
	})
}
