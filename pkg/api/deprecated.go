package api

import (
	v1 "github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/why"
)

// Deprecated: Use source.Problem.
type Problem = source.Problem

// Deprecated: Use why.Question.
type Question = why.Question

// Deprecated: Use why.Side.
type Side = why.Side

// Deprecated: Use v1.RuleModel.
func RuleModel(id types.RuleID, ref types.RuleRef) gen.Rule { return v1.RuleModel(id, ref) }
