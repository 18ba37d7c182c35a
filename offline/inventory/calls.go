package inventory

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// Call is one that the objects of a cluster lead one to expect.
type Call struct {
	Client  history.Workload // zero: a gateway or a scraper that is not known
	Service string           // namespace/name; empty: it goes to Host, or straight to a pod
	Host    string           // outside the cluster
	Port    uint16           // as the client gives it; 0: not known
	Place   string           // where it is written
	IsWeak  bool             // it is in a ConfigMap that several workloads share, or leads to the client itself

	// Controller is the recorded end of the Client of a route, or of a scrape by annotations.
	Controller *history.End

	client  Member
	targets []target
}

// target is a port of a pod.
type target struct {
	Member
	namespace string
	protocol  types.Proto
	port      uint16
}

func (t target) workload() history.Workload { return t.Workload(t.namespace) }

// Destination returns the Service, the host or the workload.
func (c Call) Destination() string {
	if c.Service+c.Host == "" {
		return c.targets[0].workload().String()
	}
	return c.Service + c.Host
}

// String describes the call and its place for people. Of the configured value, it shows only host and port.
func (c Call) String() string { return c.From(c.Client.String()) }

// From is String with another name for the client.
func (c Call) From(client string) string {
	text := c.Destination()
	if c.Port != 0 {
		text += fmt.Sprint(" ", c.Port)
	}
	if c.HasClient() {
		text = client + " -> " + text
	}
	return text + " (" + c.Place + ")"
}

func (inv *Inventory) addConfigMap(namespace string, o object) error {
	var configMap struct{ Data map[string]string }
	err := json.Unmarshal(o.text, &configMap)
	if inv.configMaps[namespace] == nil {
		inv.configMaps[namespace] = ConfigMaps{}
	}
	inv.configMaps[namespace][o.Metadata.Name] = configMap.Data
	return err
}

// ConfiguredCalls returns those that the variables, arguments and ConfigMaps of all workloads name.
func (inv *Inventory) ConfiguredCalls() (calls []Call) {
	for _, namespace := range inv.Namespaces() {
		clients := inv.configuredMembers(namespace)
		mentions := make([][]Mention, len(clients))

		type setting struct{ configMap, place string }
		firstReader := map[setting]int{}
		isShared := map[setting]bool{}
		for i, client := range clients {
			mentions[i] = FindMentions(namespace, client.spec, inv.configMaps[namespace])
			for _, m := range mentions[i] {
				s := setting{m.ConfigMap, m.Place}
				if first, isRead := firstReader[s]; !isRead {
					firstReader[s] = i
				} else if first != i && m.ConfigMap != "" {
					isShared[s] = true
				}
			}
		}

		for i, client := range clients {
			var own []Call
			for _, m := range mentions[i] {
				call := Call{Client: client.Workload(namespace), client: client, Place: m.Place, IsWeak: isShared[setting{m.ConfigMap, m.Place}]}
				if inv.resolve(&call, m) {
					own = append(own, call)
				}
			}
			calls = append(calls, withoutRepeats(own)...)
		}
	}
	return calls
}

// configuredMembers returns one member of each workload that runs or may run again, with the configuration of its next pod.
func (inv *Inventory) configuredMembers(namespace string) (members []Member) {
	isListed := map[history.Workload]bool{}
	for _, m := range inv.members[namespace] {
		o, hasTemplate := inv.owners[name{namespace, m.Owner}]
		if hasTemplate {
			m.spec = &o.pod
		}
		if w := m.Workload(namespace); !isListed[w] && (hasTemplate || m.runs()) {
			isListed[w] = true
			members = append(members, m)
		}
	}
	return members
}

// withoutRepeats keeps the firmest call to each port. One without a port stays only if no other says as much.
func withoutRepeats(calls []Call) (kept []Call) {
	vagueness := func(c Call) (sum int) {
		if c.IsWeak {
			sum += 2
		}
		if c.Port == 0 {
			sum++
		}
		return sum
	}
	slices.SortStableFunc(calls, func(a, b Call) int { return vagueness(a) - vagueness(b) })

	ports := map[string][]uint16{}
	for _, c := range calls {
		if listed := ports[c.Destination()]; listed == nil || (c.Port != 0 && !slices.Contains(listed, c.Port)) {
			ports[c.Destination()] = append(listed, c.Port)
			kept = append(kept, c)
		}
	}
	return kept
}

// resolve gives a call its destination, and reports whether it has one.
func (inv *Inventory) resolve(call *Call, m Mention) bool {
	isClient := func(t target) bool { return t.workload() == call.Client }

	name := inv.serviceNamed(call.Client.Namespace, m.Host)
	if service := inv.service(name); service.Spec.Type == corev1.ServiceTypeExternalName {
		m.Host = strings.ToLower(service.Spec.ExternalName)
		name = inv.serviceNamed("", m.Host)
	}
	if name != "" {
		call.Service = name
		call.Port = cmp.Or(m.Port, impliedPort(inv.service(name), m.SchemePort))
		call.targets = inv.targetsOf(name, call.Port)
		call.IsWeak = call.IsWeak || slices.ContainsFunc(call.targets, isClient)
		return len(call.targets) > 0
	}

	if !m.MayBeOutside() {
		return false
	}
	call.Host = strings.TrimSuffix(m.Host, ".")
	call.Port = cmp.Or(m.Port, m.SchemePort)

	// A workload that is told its own public name does not call it.
	isOwnPublicName := func(r route) bool {
		return slices.Contains(r.hosts, call.Host) && slices.ContainsFunc(inv.targetsOf(r.service, 0), isClient)
	}
	return !slices.ContainsFunc(inv.routes, isOwnPublicName)
}

// serviceNamed returns the Service that the cluster's DNS finds for a pod of a namespace, or "".
// A name under svc is never outside, so its Service need not exist.
func (inv *Inventory) serviceNamed(namespace, host string) string {
	if _, err := netip.ParseAddr(host); err == nil {
		return inv.serviceAt(host)
	}

	parts := strings.Split(host, ".")
	exists := func(name string) bool { return inv.service(name).Name != "" }
	isHeadless := func(name string) bool { return inv.service(name).Spec.ClusterIP == corev1.ClusterIPNone }

	switch i := slices.Index(parts, "svc"); {
	case i >= 2:
		return parts[i-1] + "/" + parts[i-2]
	case len(parts) == 1 && exists(namespace+"/"+host):
		return namespace + "/" + host
	case len(parts) == 2 && exists(parts[1]+"/"+parts[0]):
		return parts[1] + "/" + parts[0]
	case len(parts) == 2 && isHeadless(namespace+"/"+parts[1]) && ordinal.MatchString(parts[0]):
		return namespace + "/" + parts[1]
	case len(parts) == 3 && isHeadless(parts[2]+"/"+parts[1]):
		return parts[2] + "/" + parts[1]
	}
	return ""
}

var ordinal = regexp.MustCompile(`-\d+$`)

func (inv *Inventory) serviceAt(clusterIP string) string {
	for namespace, services := range inv.services {
		for i := range services {
			if services[i].Spec.ClusterIP == clusterIP || slices.Contains(services[i].Spec.ClusterIPs, clusterIP) {
				return namespace + "/" + services[i].Name
			}
		}
	}
	return ""
}

// impliedPort returns that of the scheme if the Service has it, or else its only one, or else 0.
func impliedPort(s corev1.Service, ofScheme uint16) uint16 {
	var ports []uint16
	for _, p := range s.Spec.Ports {
		ports = append(ports, uint16(p.Port))
	}

	if slices.Contains(ports, ofScheme) {
		return ofScheme
	}
	if len(slices.Compact(ports)) == 1 {
		return ports[0]
	}
	return 0
}

// targetsOf returns one pod of each workload behind a port of a Service; 0: behind any.
func (inv *Inventory) targetsOf(service string, port uint16) (targets []target) {
	namespace, _, _ := strings.Cut(service, "/")
	for _, m := range inv.members[namespace] {
		for _, p := range m.Ports {
			isCalled := port == 0 || p.ServicePort == int32(port) || (p.IsHeadless && p.Port == port)
			if p.Service == service && isCalled {
				targets = withTarget(targets, target{m, namespace, p.Protocol, p.Port})
			}
		}
	}
	return targets
}

func withTarget(targets []target, t target) []target {
	isSame := func(o target) bool {
		return o.workload() == t.workload() && o.protocol == t.protocol && o.port == t.port
	}
	if slices.ContainsFunc(targets, isSame) {
		return targets
	}
	return append(targets, t)
}
