package endpoint

import (
	"context"
	"slices"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Redirector does the work of the station redirect.
type Redirector interface {
	// Prepare tells the proxy of L7 sets before the kernel redirects flows with them. It needs
	// no undoing: a set that no policy uses is released later.
	Prepare(ctx context.Context, sets []policytypes.L7SetID) error
}

// L7Sets returns the sets of the entries that redirect, sorted.
func L7Sets(entries map[policytypes.Key]policytypes.Entry) (sets []policytypes.L7SetID) {
	for _, e := range entries {
		if e.L7 != 0 {
			sets = append(sets, e.L7)
		}
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}
