package filesource

import (
	"github.com/weirnet/weir/pkg/source"
)

// Deprecated: Use source.Problem.
type Problem = source.Problem

// Deprecated: Use source.Errors.
func Errors(problems []source.Problem) []source.Problem { return source.Errors(problems) }
