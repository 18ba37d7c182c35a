package lint

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	emptyPeerMeaning = "in a clusterwide policy, {} matches the pods of all namespaces"
	emptyPeerFix     = "to allow only the same namespace, give each namespace a CiliumNetworkPolicy with this rule"
)

// placedRule is a rule with its policy.
type placedRule struct {
	part
	rule *types.Rule
}

// idleRule decides no packet.
type idleRule struct {
	placedRule
	*fate
}

// reportIdle blames a broad rule once for the rules that it covers, and reports each other idle rule itself.
func (l *linter) reportIdle(idle []idleRule) {
	if len(idle) == 0 {
		return
	}

	allows := l.allowsByName()
	covered := map[string][]string{}
	decidesAlone := map[string]bool{} // one of the covered rules does
	for _, r := range idle {
		for _, name := range r.by {
			if wide, found := allows[name]; found && r.isNarrowerThan(wide) {
				covered[name] = append(covered[name], r.rule.Ref.String())
				decidesAlone[name] = decidesAlone[name] || r.decidesAlone
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(covered)) {
		narrow := slices.Compact(slices.Sorted(slices.Values(covered[name])))

		// With one rule against one, nothing tells which of them is the mistake.
		if wide := allows[name]; !l.broad[name] && (len(narrow) > 1 || wide.emptyPeerPath() != "") {
			l.broad[name] = true
			l.reportBroad(wide, narrow, conditionOfRemoval(decidesAlone[name]))
		}
	}

	for _, r := range idle {
		isBlamed := func(name string) bool { return l.broad[name] && r.isNarrowerThan(allows[name]) }
		if !slices.ContainsFunc(r.by, isBlamed) {
			l.shadowed(r.part, r.rule, r.fate)
		}
	}
}

// allowsByName has the keys of fate.by.
func (l *linter) allowsByName() map[string]placedRule {
	all := map[string]placedRule{}
	for _, p := range l.parts {
		for _, r := range p.rules {
			if r.Verdict == types.Allow {
				all[r.Ref.String()] = placedRule{p, r}
			}
		}
	}
	return all
}

// isNarrowerThan reports whether a rule that decides in its place is of another policy, and more than a copy.
func (r idleRule) isNarrowerThan(wide placedRule) bool {
	if r.rule.Verdict != types.Allow || r.object == wide.object || slices.Contains(ignored(r.object), Shadowed.ID) {
		return false
	}
	if len(r.by) > 1 && wide.emptyPeerPath() == "" {
		return false // each of them may be narrow
	}

	sameTraffic := reflect.DeepEqual(r.rule.Peers, wide.rule.Peers) && slices.Equal(r.rule.Ports, wide.rule.Ports)
	return !sameTraffic || r.policy.Subject.Key() != wide.policy.Subject.Key()
}

func (l *linter) reportBroad(r placedRule, narrow []string, condition string) {
	reason := fmt.Sprintf("this rule leaves %s without effect: %s", spell.Count(len(narrow), "narrower rule"), spell.FirstFew(narrow, 2))
	fix := "narrow this rule; if it is intended, the others are not needed" + condition
	if r.emptyPeerPath() != "" {
		reason = emptyPeerMeaning + ", so " + reason
		fix = emptyPeerFix
	}
	l.report(r.part, broadRule, r.rulePath(r.rule)+r.rule.Ref.PartPath(), fix, "%s", reason)
}

func (l *linter) emptyClusterwidePeers(p part) {
	for _, r := range p.rules {
		if path := (placedRule{p, r}).emptyPeerPath(); path != "" && !l.broad[r.Ref.String()] {
			l.report(p, everyNamespace, path, emptyPeerFix, emptyPeerMeaning)
		}
	}
}

// emptyPeerPath returns the field of a selector {} that was probably meant for the same namespace, or "".
func (r placedRule) emptyPeerPath() string {
	spec, isCilium := r.spec.(*api.Rule)
	_, isClusterwide := r.object.Value.(*api.CiliumClusterwideNetworkPolicy)
	if !isCilium || !isClusterwide || r.policy.Nodes || r.rule.Verdict != types.Allow {
		return ""
	}
	if len(podPart(r.policy.Subject)) > 0 && len(r.rule.Ports) > 0 {
		return "" // a service for the whole cluster, such as DNS
	}

	var list string
	var selectors []metav1.LabelSelector
	if index := r.rule.Ref.Index; r.rule.Direction == types.Ingress {
		list, selectors = "fromEndpoints", spec.Ingress[index].FromEndpoints
	} else {
		list, selectors = "toEndpoints", spec.Egress[index].ToEndpoints
	}

	for i, s := range selectors {
		if len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
			return fmt.Sprintf("%s.%s[%d]", r.rulePath(r.rule), list, i)
		}
	}
	return ""
}
