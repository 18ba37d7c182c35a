package suggest

import (
	"github.com/weirnet/weir/internal/offline/warnings"
	"github.com/weirnet/weir/internal/service/standin"
	pkgworkload "github.com/weirnet/weir/pkg/workload"
)

// behindBalancer repeats a pod's call of a load balancer for its backends. With externalTrafficPolicy: Local,
// the pod needs a rule for them as soon as it shares a node with one.
func (m *maker) behindBalancer(f flow, service string) (flows []flow) {
	isLocal := m.inventory.IsLocalBalancer(service, f.to.addr)
	for _, b := range m.backends[service] {
		if isLocal && b.ServicePort == int32(f.port.number) && b.Protocol == f.port.proto {
			behind := f
			behind.to, behind.port = m.endFor(b.pod.workload), portOf(b.ServedPort)
			behind.onlyEgress = true
			flows = append(flows, behind)
		}
	}

	mayBeLocal := m.inventory == nil && service != pkgworkload.APIServerService && f.port.number != standin.DNSPort
	if len(flows) == 0 && (isLocal || mayBeLocal) {
		m.warn(warnings.UnknownBackends, service, "the Service %s is allowed by its address; if that is a load balancer with "+
			"externalTrafficPolicy: Local, calls fail on the nodes of its backends; allow these too, as --live does while they run", service)
	}
	return flows
}
