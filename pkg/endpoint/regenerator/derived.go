package regenerator

import (
	"sync"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy/types"
)

// derived holds the values that follow from a map state. Each is computed at its first use.
type derived struct {
	lines func() []policymap.Line // shared, not to be changed
	sets  func() []types.L7SetID
}

func (r Resolved) derive() *derived {
	d := &derived{
		lines: sync.OnceValue(func() []policymap.Line { return endpoint.KernelLines(r.Entries) }),
		sets:  sync.OnceValue(func() []types.L7SetID { return endpoint.L7Sets(r.Entries) }),
	}
	if r.Derived == nil || r.Derived.CompareAndSwap(nil, d) {
		return d
	}
	return r.Derived.Load().(*derived)
}
