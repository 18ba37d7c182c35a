// Package casefile has aliases for the names that moved to pkg/offline/casefile.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/casefile.
package casefile

import "github.com/weirnet/weir/pkg/offline/casefile"

type (
	Ask        = casefile.Ask
	Case       = casefile.Case
	Cell       = casefile.Cell
	External   = casefile.External
	Namespace  = casefile.Namespace
	Op         = casefile.Op
	Pod        = casefile.Pod
	PolicyName = casefile.PolicyName
	Port       = casefile.Port
	Probe      = casefile.Probe
	Set        = casefile.Set
	Step       = casefile.Step
	World      = casefile.World
	WorldData  = casefile.WorldData
	Wrong      = casefile.Wrong
)

const (
	Format   = casefile.Format
	ItSelf   = casefile.ItSelf
	NobodyIs = casefile.NobodyIs
)

var (
	ByMapState = casefile.ByMapState
	NewWorld   = casefile.NewWorld
	Read       = casefile.Read
)
