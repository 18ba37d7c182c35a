package suggest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// addRoutes lets the controller of each Ingress and route call its backends, although nobody has visited them.
func (m *maker) addRoutes(sightings []sighting) {
	if m.inventory == nil {
		return
	}

	var recorded []*traffic.Connection
	clients := map[*history.End]*end{}
	for i := range sightings {
		if s := &sightings[i]; s.row != nil {
			recorded = append(recorded, s.row)
			clients[s.row.From] = s.from
		}
	}

	for _, call := range inventory.Unrecorded(m.inventory.RouteCalls(recorded), recorded) {
		controller := clients[call.Controller]
		if controller == nil || controller.unselectable {
			continue
		}
		for _, b := range m.backends[call.Service] {
			if b.ServicePort == int32(call.Port) && b.Protocol == wtypes.ProtoTCP {
				m.addRoute(controller, b, call.Place)
			}
		}
	}
}

// addRoute leaves an end alone if a policy of the user isolates it. The warnings then say whether that allows the call.
func (m *maker) addRoute(controller *end, b backend, place string) {
	why := &evidence{notes: []string{"the " + place + " leads to the Service " + b.Service}}
	f := flow{from: controller, to: m.endFor(b.pod.workload), port: portOf(b.ServedPort), seen: why}

	for dir, w := range [2]*workload{types.Ingress: b.pod.workload, types.Egress: controller.pod.workload} {
		if m.isolatedBy(w, types.Direction(dir)) == nil {
			m.addFlow(w.id, types.Direction(dir), f)
			if m.covers(w.namespace) {
				m.routed[controller.workload()] = append(m.routed[controller.workload()], b.Service)
			}
		}
	}
	m.growth.noteLacking(&sighting{flow: f}, f)
}

// listControllers names each workload that is taken for a controller, with the Services that it may call by that guess alone.
func (m *maker) listControllers() (lines []string) {
	for controller, services := range m.routed {
		slices.Sort(services)
		lines = append(lines, fmt.Sprintf("the backends of %s, for %s, which is taken for the controller of their routes",
			strings.Join(slices.Compact(services), ", "), controller))
	}
	slices.Sort(lines)
	return lines
}
