package history

import (
	"regexp"
	"strings"

	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/learning"
)

// A row keeps only the text of its rule, as types.RuleRef prints it. So these beginnings belong to the stored format.
var (
	policyRule  = regexp.MustCompile(`^\w+Policy \S+ \S+\[\d+\]`)
	defaultDeny = regexp.MustCompile(`^default deny`)
)

// IsPolicyRule reports whether the rule of an example is one that a policy spells out, other than the emergency switch.
func IsPolicyRule(rule string) bool {
	return policyRule.MatchString(rule) && !allowall.IsRuleText(rule)
}

// IsDefaultDeny reports whether the rule of an example is the default of an isolated pod, or the emergency switch in its place.
func IsDefaultDeny(rule string) bool {
	return defaultDeny.MatchString(rule) || allowall.IsRuleText(rule)
}

// BySwitch reports whether the last attempt of a denied row has passed its end by the emergency switch.
func (r *Row) BySwitch() bool { return r.Outcome == Denied && allowall.IsRuleText(r.Example.Rule) }

// IsLearningRule reports whether the rule of an example belongs to the policy of "weir policy learn".
func IsLearningRule(rule string) bool {
	return strings.HasPrefix(rule, learning.Kind+" "+learning.Name+" ")
}
