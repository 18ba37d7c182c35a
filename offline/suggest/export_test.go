package suggest

import (
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
)

// From sums events up, and suggests policies for them.
func From(events []gen.Event, cluster *inventory.Inventory, o Options) (Result, error) {
	var sums traffic.Events
	for i := range events {
		sums.Add(&events[i])
	}
	return FromEvents(sums.Series(), cluster, o)
}
