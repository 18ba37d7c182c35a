package pernamespace

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
)

// OpeningPrefix stands before the name of a Service in that of the policy which opens it to all pods.
// No policy of a workload has a dot in its name.
const OpeningPrefix = Prefix + "open-to-all."

// OpenedService returns namespace/name of the Service that a policy was written to open, or "".
func OpenedService(policy types.Resource) string {
	service, isOpening := strings.CutPrefix(policy.Name, OpeningPrefix)
	if !isOpening || policy.Kind != api.KindNamespaced {
		return ""
	}
	return policy.Namespace + "/" + service
}

// isTrust reports whether a rule lets the pods of one namespace, or some of them, call every port of a coarse one.
func isTrust(p *types.Policy, r types.Rule) bool {
	if r.Direction != types.Ingress || r.Verdict != types.Allow || r.Ports != nil || len(r.Peers) != 1 {
		return false
	}
	return r.Peers[0].Labels != nil && clauses.Namespace(*r.Peers[0].Labels) != "" && !admitsOwnPods(p, r) && IsCoarse(p)
}

// IsTrusted reports whether one of some policies trusts a pod.
func IsTrusted(client labels.LabelArray, policies []*types.Policy) bool {
	return slices.ContainsFunc(policies, func(p *types.Policy) bool {
		return slices.ContainsFunc(p.Rules, func(r types.Rule) bool { return isTrust(p, r) && r.Peers[0].Labels.Matches(client) })
	})
}
