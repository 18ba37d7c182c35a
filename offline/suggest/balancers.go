package suggest

import (
	"cmp"
	"fmt"

	"github.com/weirnet/weir/offline/warnings"
	pkgworkload "github.com/weirnet/weir/pkg/workload"
)

// The default range of node ports.
const firstNodePort, lastNodePort = 30000, 32767

// warnIfExposed warns of a pod's call that may lead to pods which only the cluster's Services would show.
// Before 0.8.0, the backend of a load balancer or node port may have recorded a node in place of the pod.
func (m *maker) warnIfExposed(s *sighting) {
	if m.inventory != nil || !s.from.isPod() || s.to.isPod() || s.port.isDNS() || s.service == pkgworkload.APIServerService {
		return
	}

	isNodePort := s.to.node && firstNodePort <= s.port.number && s.port.number <= lastNodePort
	if s.service != "" || isNodePort {
		called := cmp.Or(s.service, fmt.Sprint("the node port ", s.port))
		m.warn(warnings.UnknownBackends, called, "%s is allowed by its address; if it leads to pods, "+
			"their ingress rules must admit the calling pods; --live adds those rules", called)
	}
}
