package inventory

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

// route is one backend of an Ingress, or of a route of the Gateway API.
type route struct {
	kind, namespace, name string

	class   string // equal for all routes that the same pods serve; each Gateway may have its own
	hosts   []string
	service string // namespace/name
	port    networkingv1.ServiceBackendPort
}

// reference is how the Gateway API names an object.
type reference struct {
	Kind, Namespace, Name string
	Port                  int32
}

type referenceGrant struct{ From, To []reference }

func (inv *Inventory) addRoutes(namespace string, o object) error {
	if o.Spec == nil {
		return nil
	}

	switch r := (route{kind: o.Kind, namespace: namespace, name: o.Metadata.Name}); o.Kind {
	case "Ingress":
		return inv.addIngress(r, o)
	case "ReferenceGrant":
		var grant referenceGrant
		err := json.Unmarshal(o.Spec, &grant)
		inv.grants[namespace] = append(inv.grants[namespace], grant)
		return err
	default:
		return inv.addGatewayRoute(r, o)
	}
}

func (inv *Inventory) addIngress(r route, o object) error {
	spec := networkingv1.IngressSpec{}
	err := json.Unmarshal(o.Spec, &spec)
	r.class = o.Metadata.Annotations["kubernetes.io/ingress.class"]
	if spec.IngressClassName != nil {
		r.class = cmp.Or(r.class, *spec.IngressClassName)
	}

	add := func(backend *networkingv1.IngressBackend, hosts ...string) {
		if backend != nil && backend.Service != nil {
			r.hosts = hosts
			r.service, r.port = r.namespace+"/"+backend.Service.Name, backend.Service.Port
			inv.routes = append(inv.routes, r)
		}
	}
	add(spec.DefaultBackend)
	for _, rule := range spec.Rules {
		for i := 0; rule.HTTP != nil && i < len(rule.HTTP.Paths); i++ {
			add(&rule.HTTP.Paths[i].Backend, rule.Host)
		}
	}
	return err
}

func (inv *Inventory) addGatewayRoute(r route, o object) error {
	var spec struct {
		ParentRefs []reference
		Hostnames  []string
		Rules      []struct{ BackendRefs []reference }
	}
	err := json.Unmarshal(o.Spec, &spec)
	r.hosts = spec.Hostnames

	var backends []reference
	for _, rule := range spec.Rules {
		backends = append(backends, rule.BackendRefs...)
	}
	for _, parent := range spec.ParentRefs {
		r.class = cmp.Or(parent.Namespace, r.namespace) + "/" + parent.Name
		for _, backend := range backends {
			isOfMesh := parent.Kind == "Service"
			if !isOfMesh && cmp.Or(backend.Kind, "Service") == "Service" {
				r.service, r.port.Number = cmp.Or(backend.Namespace, r.namespace)+"/"+backend.Name, backend.Port
				inv.routes = append(inv.routes, r)
			}
		}
	}
	return err
}

func (r route) staysInNamespace() bool { return strings.HasPrefix(r.service, r.namespace+"/") }

func (inv *Inventory) isGranted(r route) bool {
	namespace, name, _ := strings.Cut(r.service, "/")
	isRoute := func(from reference) bool { return from.Kind == r.kind && from.Namespace == r.namespace }
	isService := func(to reference) bool { return to.Kind == "Service" && cmp.Or(to.Name, name) == name }

	return r.staysInNamespace() || slices.ContainsFunc(inv.grants[namespace], func(g referenceGrant) bool {
		return slices.ContainsFunc(g.From, isRoute) && slices.ContainsFunc(g.To, isService)
	})
}

// callOf returns a call without targets if the route leads to no pod.
func (inv *Inventory) callOf(r route) Call {
	ports := inv.service(r.service).Spec.Ports
	i := slices.IndexFunc(ports, func(p corev1.ServicePort) bool {
		return p.Port == r.port.Number || (p.Name != "" && p.Name == r.port.Name)
	})
	if i < 0 || !inv.isGranted(r) {
		return Call{}
	}

	port := uint16(ports[i].Port)
	return Call{Service: r.service, Port: port, Place: r.kind + " " + r.name, targets: inv.targetsOf(r.service, port)}
}

// serverPort is a target, or the server of a connection.
type serverPort struct {
	history.Workload
	port uint16
}

// RouteCalls returns those of Ingresses and routes to their backends. A call has a Controller if the record shows
// who serves its class, and it stays in the namespace of its route.
func (inv *Inventory) RouteCalls(recorded []*traffic.Connection) (calls []Call) {
	if inv == nil || len(inv.routes) == 0 {
		return nil
	}

	classes := map[serverPort][]string{}
	for _, r := range inv.routes {
		call := inv.callOf(r)
		calls = append(calls, call)
		for _, t := range call.targets {
			if at := (serverPort{t.workload(), t.port}); !slices.Contains(classes[at], r.class) {
				classes[at] = append(classes[at], r.class)
			}
		}
	}

	controllers := inv.findControllers(recorded, classes)
	for i, r := range inv.routes {
		found := slices.DeleteFunc(slices.Clone(controllers[r.class]), func(c controller) bool { return !c.mayServe(r.namespace) })
		if len(found) == 1 && r.staysInNamespace() {
			calls[i].Client, calls[i].Controller = found[0].Client(), found[0].From
		}
	}
	return slices.DeleteFunc(calls, func(c Call) bool { return len(c.targets) == 0 })
}

// controller is a workload that may serve a class, as the client of one of its connections.
type controller struct {
	*traffic.Connection
	leavesNamespace bool // it has called a backend of another namespace
}

// mayServe reports whether the controller may serve the routes of a namespace. If all its recorded backends are in its
// own, as those of a team's frontend are, it serves no other.
func (c controller) mayServe(namespace string) bool {
	return c.leavesNamespace || c.Client().Namespace == namespace
}

// findControllers returns each workload that may serve a class. A wrong guess would open all backends
// to an application. So a controller must take calls from outside, and call the pods of backends by their own addresses.
// Unlike a scraper, it calls little else in that way.
func (inv *Inventory) findControllers(recorded []*traffic.Connection, classes map[serverPort][]string) map[string][]controller {
	isPublic := map[history.Workload]bool{}
	directCalls := map[history.Workload]map[serverPort]*traffic.Connection{}
	for _, c := range recorded {
		client, server := c.Client(), c.Server()
		switch {
		case !c.Passed() || server.Namespace == "":
		case client.Namespace == "":
			isPublic[server] = isPublic[server] || c.From.IsOutside() || inv.IsPublic(c.To, c.Port)
		case !c.ViaService && client != server && c.Port != 53:
			if directCalls[client] == nil {
				directCalls[client] = map[serverPort]*traffic.Connection{}
			}
			directCalls[client][serverPort{server, c.Port}] = c
		}
	}

	controllers := map[string][]controller{}
	for client, calls := range directCalls {
		leavesNamespace := false
		for at := range calls {
			leavesNamespace = leavesNamespace || (len(classes[at]) > 0 && at.Namespace != client.Namespace)
		}

		if (isPublic[client] || inv.hasPublicService(client)) && inv.MayRun(client) {
			for class, example := range inv.classesServedBy(calls, classes) {
				controllers[class] = append(controllers[class], controller{example, leavesNamespace})
			}
		}
	}
	return controllers
}

func (inv *Inventory) classesServedBy(calls map[serverPort]*traffic.Connection, classes map[serverPort][]string) map[string]*traffic.Connection {
	served := map[string]*traffic.Connection{}
	backends, others := 0, 0
	for at, c := range calls {
		if len(classes[at]) > 0 {
			backends++
		} else if inv.MayRun(at.Workload) { // the route of a deleted one is gone too
			others++
		}

		// Anybody calls the pods of a headless Service directly, and a backend of two classes does not tell them apart.
		isHeadless := inv.serves(at.Workload, func(p ServedPort) bool { return p.IsHeadless && p.Port == at.port })
		if len(classes[at]) == 1 && !isHeadless {
			class := classes[at][0]
			if served[class] == nil || c.Last.After(served[class].Last) {
				served[class] = c
			}
		}
	}

	if others >= backends {
		return nil
	}
	return served
}

func (inv *Inventory) hasPublicService(w history.Workload) bool {
	return inv.serves(w, func(p ServedPort) bool { return slices.Contains(p.Clients, labels.NameWorld) })
}

func (inv *Inventory) serves(w history.Workload, meets func(ServedPort) bool) bool {
	return slices.ContainsFunc(inv.members[w.Namespace], func(m Member) bool {
		return m.Workload(w.Namespace) == w && slices.ContainsFunc(m.Ports, meets)
	})
}
