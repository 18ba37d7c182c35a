package allowall

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

const kind = "CiliumClusterwideNetworkPolicy"

// Name is that of the policy.
const Name = "weir-allow-all"

// EndCommand removes the switch.
const EndCommand = "kubectl delete ciliumclusterwidenetworkpolicy " + Name

// Is reports whether an object is the switch.
func Is(r types.Resource) bool { return r.Name == Name && r.Kind == kind }

// IsRuleText reports whether a rule, as types.RuleRef prints it, belongs to the switch.
func IsRuleText(rule string) bool { return strings.HasPrefix(rule, kind+" "+Name+" ") }

// Without returns a copy of the policies that lacks the switch.
func Without(policies []*types.Policy) []*types.Policy {
	return slices.DeleteFunc(slices.Clone(policies), func(p *types.Policy) bool { return Is(p.Resource) })
}
