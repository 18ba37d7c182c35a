package regenerator

import (
	"reflect"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// The endpoints of a group get the same map state and are built at about the same time. So
// the values that follow from a large state are kept for a moment.
const (
	largeState = 256 // entries
	derivedFor = 100 * time.Millisecond
)

// derived holds the values that follow from a map state. Each is computed at its first use.
type derived struct {
	lines func() []policymap.Line // shared, not to be changed
	sets  func() []types.L7SetID
}

// derive returns the values of a map state. It knows a state by its address: states never
// change, and the address as a key keeps the state alive.
func (r *Regenerator) derive(state policy.MapState) derived {
	d := derived{
		lines: sync.OnceValue(func() []policymap.Line { return endpoint.KernelLines(state) }),
		sets:  sync.OnceValue(func() []types.L7SetID { return endpoint.L7Sets(state) }),
	}
	if len(state) < largeState {
		return d
	}
	key := reflect.ValueOf(state).UnsafePointer()
	kept, known := r.recent.LoadOrStore(key, d)
	if !known {
		time.AfterFunc(derivedFor, func() { r.recent.Delete(key) })
	}
	return kept.(derived)
}
