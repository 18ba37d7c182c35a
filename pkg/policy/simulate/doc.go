// Package simulate has aliases for the names that moved to pkg/offline/simulate.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/simulate.
package simulate

import "github.com/weirnet/weir/pkg/offline/simulate"

type (
	Cluster         = simulate.Cluster
	Difference      = simulate.Difference
	End             = simulate.End
	Host            = simulate.Host
	IsolationChange = simulate.IsolationChange
	Numbers         = simulate.Numbers
	Outcome         = simulate.Outcome
	Pod             = simulate.Pod
	Port            = simulate.Port
	Row             = simulate.Row
	Side            = simulate.Side
	Sketch          = simulate.Sketch
	SketchedHost    = simulate.SketchedHost
	SketchedPod     = simulate.SketchedPod
	Table           = simulate.Table
	World           = simulate.World
)

const (
	Allowed  = simulate.Allowed
	Both     = simulate.Both
	Egress   = simulate.Egress
	Ingress  = simulate.Ingress
	NodeName = simulate.NodeName
	Nothing  = simulate.Nothing
)

var (
	Diff   = simulate.Diff
	Letter = simulate.Letter
	New    = simulate.New
)
