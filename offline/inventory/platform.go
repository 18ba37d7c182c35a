package inventory

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

// Role is why a workload calls many namespaces.
type Role string

// The values of Role.
const (
	IngressController Role = "ingress controller"
	Scraper           Role = "scraper"
)

// Where no route and no monitor shows a role, a client must call the pods of so many other namespaces.
const (
	namespacesOfAController = 2
	namespacesOfAScraper    = 3
)

// namespacesOfASharedService is the least number of other namespaces that call a Service which is meant for all.
const namespacesOfASharedService = 3

// directCalls has the newest call of one client to each port, of those that went to the address of a pod in another namespace.
type directCalls map[serverPort]*traffic.Connection

// namespaces counts those of the servers, without the ports that meet a condition.
func (calls directCalls) namespaces(isLeftOut func(serverPort) bool) int {
	found := map[string]bool{}
	for at := range calls {
		if !isLeftOut(at) {
			found[at.Namespace] = true
		}
	}
	return len(found)
}

// crossesNamespaces reports whether a call has passed between two namespaces of this cluster. Lookups do not count.
func crossesNamespaces(c *traffic.Connection) bool {
	from, to := c.From.Namespace(), c.To.Namespace()
	isLocal := mesh.PeerOf(c.Example.FromPod) == "" && mesh.PeerOf(c.Example.ToPod) == ""
	return c.Passed() && isLocal && from != "" && to != "" && from != to && c.Port != 53
}

// directCallers returns the calls of each lasting workload. Anybody calls the pods of a headless Service directly, so those do not count.
func (inv *Inventory) directCallers(recorded []*traffic.Connection) map[history.Workload]directCalls {
	callers := map[history.Workload]directCalls{}
	for _, c := range recorded {
		client, at := c.Client(), serverPort{c.Server(), c.Port}
		isLasting := !slices.Contains([]string{"Pod", "Job", "CronJob"}, client.Kind)
		if c.ViaService || !isLasting || !crossesNamespaces(c) || inv.isHeadless(at) {
			continue
		}

		if callers[client] == nil {
			callers[client] = directCalls{}
		}
		if former := callers[client][at]; former == nil || c.Last.After(former.Last) {
			callers[client][at] = c
		}
	}

	maps.DeleteFunc(callers, func(client history.Workload, _ directCalls) bool { return !inv.MayRun(client) })
	return callers
}

// isHeadless reports whether a headless Service leads to a port that is not named as one for metrics.
func (inv *Inventory) isHeadless(at serverPort) bool {
	return inv != nil && inv.serves(at.Workload, func(p ServedPort) bool {
		return p.IsHeadless && p.Port == at.port && !strings.Contains(p.Name, "metrics")
	})
}

// portsOf returns the targets of some calls.
func portsOf(calls []Call) map[serverPort]bool {
	ports := map[serverPort]bool{}
	for _, call := range calls {
		for _, t := range call.targets {
			ports[serverPort{t.workload(), t.port}] = true
		}
	}
	return ports
}

// Roles returns the workloads that look like the ingress controller or the scraper of several namespaces.
// A tenant can imitate both, so the result is only good for a proposal. The inventory may be nil.
func (inv *Inventory) Roles(recorded []*traffic.Connection) map[history.Workload]Role {
	roles := map[history.Workload]Role{}
	for _, call := range inv.RouteCalls(recorded) {
		if call.Controller != nil && !strings.HasPrefix(call.Service, call.Client.Namespace+"/") {
			roles[call.Client] = IngressController
		}
	}

	isPublic := map[history.Workload]bool{}
	isOfApplication := map[serverPort]bool{}
	for _, c := range recorded {
		isPublic[c.Server()] = isPublic[c.Server()] || (c.Passed() && (c.From.IsOutside() || c.From.Forwarded))
		if c.ViaService {
			isOfApplication[serverPort{c.Server(), c.Port}] = true
		}
	}

	isScraped := inv.scrapedPorts()
	for client, calls := range inv.directCallers(recorded) {
		isEntrance := isPublic[client] || (inv != nil && inv.hasPublicService(client))
		switch {
		case roles[client] != "":
		case calls.areMostly(isScraped):
			roles[client] = Scraper
		case isEntrance && calls.namespaces(func(serverPort) bool { return false }) >= namespacesOfAController:
			roles[client] = IngressController
		case calls.namespaces(func(at serverPort) bool { return isOfApplication[at] }) >= namespacesOfAScraper:
			roles[client] = Scraper
		}
	}
	return roles
}

// areMostly reports whether more than half of the calls go to some ports.
func (calls directCalls) areMostly(ports map[serverPort]bool) bool {
	count := 0
	for at := range calls {
		if ports[at] {
			count++
		}
	}
	return 2*count > len(calls)
}

// SharedServices returns those that a third of the recorded namespaces call, sorted. A numbered series of namespaces counts as one.
func SharedServices(recorded []*traffic.Connection) (services []string) {
	stem := func(e *history.End) string { return strings.TrimRight(e.Namespace(), "0123456789") }

	all := map[string]bool{}
	callers := map[string]map[string]bool{}
	for _, c := range recorded {
		all[stem(c.From)], all[stem(c.To)] = true, true
		if service := c.Example.Service; service != "" && crossesNamespaces(c) {
			if callers[service] == nil {
				callers[service] = map[string]bool{}
			}
			callers[service][stem(c.From)] = true
		}
	}
	delete(all, "")

	for service, namespaces := range callers {
		if len(namespaces) >= namespacesOfASharedService && 3*len(namespaces) >= len(all) {
			services = append(services, service)
		}
	}
	slices.Sort(services)
	return services
}
