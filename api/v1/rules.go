package v1

import (
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
)

var ruleKinds = map[types.RuleKind]gen.RuleKind{
	types.KindPolicy: gen.RulePolicy, types.KindDefaultDeny: gen.RuleDefaultDeny, types.KindNotIsolated: gen.RuleNotIsolated,
	types.KindModeNever: gen.RuleModeNever, types.KindModeAlways: gen.RuleModeAlways, types.KindLocalNode: gen.RuleLocalNode, types.KindInit: gen.RuleInit,
	types.KindEndpointNever: gen.RuleEndpointNever, types.KindEndpointAlways: gen.RuleEndpointAlways, types.KindUnknownPod: gen.RuleUnknownPod,
	types.KindParserConflict: gen.RuleParserConflict, types.KindHostBuiltIn: gen.RuleHostBuiltIn,
}

// RuleModel is the wire form of a rule and its number.
func RuleModel(id types.RuleID, ref types.RuleRef) gen.Rule {
	kind, ok := ruleKinds[ref.Kind]
	if !ok {
		kind = gen.RuleUnknown
	}
	out := gen.Rule{ID: uint32(id), Kind: kind, Text: ref.String()}
	switch ref.Kind {
	case types.KindPolicy:
		index := ref.Index
		out.Policy, out.Section, out.Index, out.Line = RefModel(ref.Resource), ref.Section, &index, ref.Line
		out.Log = ref.Log
		out.Service = ref.Service
	case types.KindDefaultDeny:
		out.Isolating = RefModels(ref.Isolated)
	}
	return out
}

// RefModel is the wire form of an object of policy.
func RefModel(r types.Resource) gen.PolicyRef {
	return gen.PolicyRef{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name, File: r.File, Line: r.Line}
}

// RefModels are the wire forms of objects of policy.
func RefModels(rs []types.Resource) []gen.PolicyRef {
	out := make([]gen.PolicyRef, len(rs))
	for i, r := range rs {
		out[i] = RefModel(r)
	}
	return out
}
