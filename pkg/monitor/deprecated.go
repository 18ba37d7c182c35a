package monitor

import (
	"github.com/weirnet/weir/pkg/flow"
)

// Deprecated: Use flow.Type.
type Type = flow.Type

// Deprecated: Use the constants of package flow.
const (
	Drop    = flow.Drop
	Verdict = flow.Verdict
	Audit   = flow.Audit
	Lost    = flow.Lost
)

// Deprecated: Use flow.TCPFlags.String.
func FlagNames(flags uint8) string { return flow.TCPFlags(flags).String() }
