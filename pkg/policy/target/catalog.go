package target

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// Catalog holds the objects from which backends follow. The zero value holds none.
type Catalog struct {
	Services  map[string]*workload.Service // by namespace/name
	Ingresses map[string]*workload.Ingress // by namespace/name
	Pods      map[string][]Pod             // by namespace, without those that have ended; see AddPod
	withLabel map[podLabel][]int           // positions in Pods

	// HasCopies says that the addresses in the slices which the operator has copied from peers are known as pods.
	HasCopies bool

	// In a mesh without such copies, each cluster has a catalog. The own cluster has the empty name.
	Cluster  string
	Clusters map[string]*Catalog
	Imports  map[string][]string // by Service: the other clusters whose backends it has too
}

type podLabel struct {
	namespace string
	workload.Label
}

// AddPod adds a pod that Services may select.
func (c *Catalog) AddPod(namespace string, pod Pod) {
	if c.Pods == nil {
		c.Pods, c.withLabel = map[string][]Pod{}, map[podLabel][]int{}
	}

	for _, l := range pod.Labels {
		key := podLabel{namespace, l}
		c.withLabel[key] = append(c.withLabel[key], len(c.Pods[namespace]))
	}
	c.Pods[namespace] = append(c.Pods[namespace], pod)
}

// candidates returns the positions of the pods that have the rarest label of a Service's selector.
func (c Catalog) candidates(s *workload.Service) (fewest []int) {
	for key, value := range s.Selector {
		with := c.withLabel[podLabel{s.Namespace, workload.Label{Key: key, Value: value}}]
		if with == nil {
			return nil
		}
		if fewest == nil || len(with) < len(fewest) {
			fewest = with
		}
	}
	return fewest
}

// exposedAt returns the Service that outside clients reach at an address and port, or "".
func (c Catalog) exposedAt(addr netip.Addr, port Port) string {
	isAsked := func(p workload.ServicePort) bool { return p.Port == port.Number && p.Proto == port.Proto }
	for _, key := range slices.Sorted(maps.Keys(c.Services)) {
		s := c.Services[key]
		if s.Exposure == nil || !slices.ContainsFunc(s.Ports, isAsked) {
			continue
		}
		if slices.Contains(slices.Concat(s.Exposure.LoadBalancers, s.Exposure.ProxyAddresses, s.Exposure.ExternalIPs), addr) {
			return key
		}
	}
	return ""
}

// Pod is a pod that a Service may select. It may use the network of its node.
type Pod struct {
	Name   string          // namespace/name
	Labels workload.Labels // all of them, not only those of its identity
	Ports  []workload.NamedPort
}

// Backend is the real destination of a connection to a Service. Exactly one of Pod, Addr
// and Host is set.
type Backend struct {
	Pod   string     // namespace/name
	Addr  netip.Addr // from an EndpointSlice
	Host  string     // the DNS name of an ExternalName Service
	Proto types.Proto
	Port  uint16 // host byte order; 0 for ICMP, which means a ping
}

// Resolved is a Service or an Ingress with its backends.
type Resolved struct {
	Name     string    // in full, with the port if one was given: "svc:shop/api:80"
	Backends []Backend // at least one, each once
	Notes    Notes
}

// ErrNoBackends is wrapped by the error for a Service or an Ingress that leads nowhere.
var ErrNoBackends = errors.New("has no backends")

// maxAliases limits a chain of ExternalName Services, which may be a loop.
const maxAliases = 8

// Resolve returns the backends of "svc:[NAMESPACE/]NAME[:PORT]" or "ing:[NAMESPACE/]NAME".
// The namespace may be left out if the name is unique. PORT is a port of the Service, as
// ParsePort reads it; a port's name needs no protocol. Without PORT all ports count.
// NAME@CLUSTER is the object of a peer.
//
// It fails if the object or the port is unknown, if an object on the way has a mistake, or
// if there are no backends (ErrNoBackends). The errors are written for people.
func (c Catalog) Resolve(name string) (Resolved, error) {
	kind, rest := cutKind(name)
	key, port, hasPort := strings.Cut(rest, ":")
	key, cluster := CutCluster(key)
	if cluster != "" {
		if c.Clusters[cluster] == nil {
			cause := fmt.Errorf("%s: the Services of the cluster %s are not known here", name, cluster)
			return Resolved{}, diagnosis.WithFix(cause, "leave out @"+cluster+" for the Service that local pods use")
		}
		c = *c.Clusters[cluster]
	}

	r := &resolver{Catalog: c, seen: map[Backend]bool{}}
	var err error
	switch {
	case kind == "" || key == "" || hasPort && port == "":
		err = diagnosis.WithFix(fmt.Errorf("%q names no Service or Ingress", name), "write svc:NAMESPACE/NAME:PORT or ing:NAMESPACE/NAME")
	case kind == IngressPrefix && hasPort:
		err = diagnosis.WithFix(fmt.Errorf("%s: the rules of an Ingress choose the ports of its backends", name), "leave out the port")
	case kind == IngressPrefix:
		err = r.ingress(key)
	default:
		err = r.service(key, port)
	}
	if err != nil {
		return Resolved{}, err
	}
	return r.Resolved, nil
}

// find returns the full key of an object, of which the namespace may be left out.
func find[T any](kind string, objects map[string]*T, name string) (string, error) {
	if objects[name] != nil {
		return name, nil
	}
	all := slices.Sorted(maps.Keys(objects))
	fit := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !strings.HasSuffix(key, "/"+name) })
	switch {
	case len(fit) == 1:
		return fit[0], nil
	case len(fit) > 1:
		return "", diagnosis.WithFix(fmt.Errorf("%s %q can mean %s", kind, name, strings.Join(fit, " or ")), "write NAMESPACE/NAME")
	case len(all) == 0:
		return "", diagnosis.WithFix(fmt.Errorf("there is no %s %q", kind, name), "add its object to the folder")
	}
	return "", diagnosis.WithFix(fmt.Errorf("there is no %s %q", kind, name), "choose one of "+Some(all))
}

// notKnown returns the error for an object with a Problem.
func notKnown(what, problem string, parts *diagnosis.Parts) error {
	if parts == nil {
		parts = &diagnosis.Parts{Cause: problem}
	}
	return diagnosis.WithFix(fmt.Errorf("%s are not known: %s", what, parts.Cause), parts.Advice())
}

// resolver collects the result of one call of Resolve.
type resolver struct {
	Catalog
	Resolved
	seen    map[Backend]bool
	aliases int // length of the chain of ExternalName Services that is being followed
}

func (r *resolver) add(b Backend) {
	if !r.seen[b] {
		r.seen[b] = true
		r.Backends = append(r.Backends, b)
	}
}

// ingress fails if a single route cannot be followed, because the answer would be incomplete.
func (r *resolver) ingress(name string) error {
	key, err := find("Ingress", r.Ingresses, name)
	if err != nil {
		return err
	}
	in := r.Ingresses[key]
	switch {
	case in.Problem != "":
		return notKnown("the backends of Ingress "+key, in.Problem, in.ProblemParts)
	case len(in.Backends) == 0:
		return fmt.Errorf("Ingress %s %w: none of its rules names a Service; add one", key, ErrNoBackends)
	}
	r.Name = IngressPrefix + InCluster(key, r.Cluster)
	r.Notes.add("the backends of an Ingress see its controller as the source, not the client; ask from the controller's pod or addresses")
	for _, b := range in.Backends {
		s, err := r.usable(in.Namespace + "/" + b.Service)
		if err == nil {
			err = r.port(s, Port{Name: b.Port.Name, Number: b.Port.Number, Proto: types.ProtoTCP}, false)
		}
		if err != nil {
			return diagnosis.Wrap("Ingress "+key, err)
		}
	}
	return nil
}

// usable finds a Service whose ports are known.
func (r *resolver) usable(name string) (*workload.Service, error) {
	key, err := find("Service", r.Services, name)
	if err != nil {
		return nil, err
	}
	s := r.Services[key]
	if s.Problem != "" {
		return nil, notKnown("the ports of Service "+key, s.Problem, s.ProblemParts)
	}
	return s, nil
}

// service adds the backends of one port, or of all if port is empty.
func (r *resolver) service(name, port string) error {
	s, err := r.usable(name)
	if err != nil {
		return err
	}
	r.Name = ServicePrefix + InCluster(s.Key(), r.Cluster)
	if port == "" {
		if len(s.Ports) == 0 {
			return diagnosis.WithFix(fmt.Errorf("Service %s declares no ports", s.Key()), "write "+r.Name+":PORT")
		}
		for _, p := range s.Ports {
			if err := r.backends(s, p, false); err != nil {
				return err
			}
		}
		return nil
	}
	r.Name += ":" + port
	p, err := ParsePort(port)
	if err != nil {
		return err
	}
	for _, declared := range s.Ports {
		if declared.Name == port { // names are unique among all protocols
			p = Port{Name: port, Proto: declared.Proto}
		}
	}
	return r.port(s, p, s.Headless)
}

// port adds the backends of one port. direct means that the client gets their addresses
// from DNS, so that nothing translates the number that it connects to.
func (r *resolver) port(s *workload.Service, p Port, direct bool) error {
	i := slices.IndexFunc(s.Ports, func(d workload.ServicePort) bool {
		return d.Proto == p.Proto && (d.Port == p.Number || p.Name != "" && d.Name == p.Name)
	})
	switch {
	case p.Name == "" && (direct || s.ExternalName != ""):
		same := workload.ServicePort{NamedPort: workload.NamedPort{Proto: p.Proto, Port: p.Number}, Target: workload.PortRef{Number: p.Number}}
		if direct && i >= 0 && s.Ports[i].Target != same.Target {
			r.Notes.add("Service %s is headless, so port %s is not translated to its targetPort", s.Key(), p)
		}
		return r.backends(s, same, true)
	case i >= 0:
		return r.backends(s, s.Ports[i], false)
	case len(s.Ports) == 0:
		return diagnosis.WithFix(fmt.Errorf("Service %s has no port %s", s.Key(), p), "add it to spec.ports")
	}
	var known []string
	for _, d := range s.Ports {
		text := Port{Number: d.Port, Proto: d.Proto}.String()
		if d.Name != "" {
			text += " (" + d.Name + ")"
		}
		known = append(known, text)
	}
	return diagnosis.WithFix(fmt.Errorf("Service %s has no port %s", s.Key(), p), "give one of "+Some(known))
}

// backends adds those of the Service's own cluster, and then the imported ones, which go by the name of the port.
func (r *resolver) backends(s *workload.Service, p workload.ServicePort, direct bool) error {
	err := r.ownBackends(s, p, direct)
	for _, cluster := range r.Imports[s.Key()] {
		other := &resolver{Catalog: *r.Clusters[cluster], seen: map[Backend]bool{}}
		namesake, theirs := other.Services[s.Key()], p
		if namesake == nil {
			continue
		}
		if !direct {
			i := slices.IndexFunc(namesake.Ports, func(o workload.ServicePort) bool { return o.Name == p.Name && o.Proto == p.Proto })
			if i < 0 {
				continue
			}
			theirs = namesake.Ports[i]
		}

		if other.ownBackends(namesake, theirs, direct) == nil && errors.Is(err, ErrNoBackends) {
			err = nil
		}
		for _, b := range other.Backends {
			r.add(b)
		}
	}
	return err
}

func (r *resolver) ownBackends(s *workload.Service, p workload.ServicePort, direct bool) error {
	switch {
	case s.ExternalName != "":
		return r.alias(s, Port{Number: p.Port, Proto: p.Proto})
	case len(s.Selector) == 0:
		return r.listed(s, p, direct)
	}

	err := r.selected(s, p)
	if r.HasCopies {
		copies := *s
		copies.Slices = slices.DeleteFunc(slices.Clone(s.Slices), func(slice *workload.EndpointSlice) bool { return !slice.OfMesh })
		if r.listed(&copies, p, direct) == nil && errors.Is(err, ErrNoBackends) {
			return nil
		}
	}
	return err
}

// alias follows an ExternalName, to another Service or to the outside.
func (r *resolver) alias(s *workload.Service, p Port) error {
	host := strings.TrimSuffix(s.ExternalName, ".")
	r.Notes.add("Service %s is an alias of %s", s.Key(), host)
	name := workload.ParseServiceName(host)
	isService := name.Service != "" && name.Pod == "" && !name.IsShort // no search list completes an alias
	isInside := !name.HasOtherDomain || r.Services[name.Key()] != nil
	if !isService || !isInside {
		if strings.HasSuffix(host, "."+workload.ClusterDomain) {
			return diagnosis.WithFix(fmt.Errorf("Service %s is an alias of %s, which is in the cluster but is not a Service", s.Key(), host), "ask about the pod instead")
		}
		r.add(Backend{Host: host, Proto: p.Proto, Port: p.Number})
		return nil
	}
	if r.aliases++; r.aliases > maxAliases {
		return diagnosis.WithFix(fmt.Errorf("Service %s is part of a loop of aliases", s.Key()), "correct its spec.externalName")
	}
	defer func() { r.aliases-- }()
	next, err := r.usable(name.Key())
	if err != nil {
		return diagnosis.Wrap("Service "+s.Key()+" is an alias of "+host, err)
	}
	return r.port(next, p, next.Headless)
}

// selected adds the pods that the selector selects and that have the target port.
func (r *resolver) selected(s *workload.Service, p workload.ServicePort) error {
	var without []string
	found := false
	for _, i := range r.candidates(s) {
		pod := r.Pods[s.Namespace][i]
		if !s.Selects(pod.Labels) {
			continue
		}
		number, ok := p.TargetIn(pod.Ports)
		if !ok {
			without = append(without, pod.Name)
			continue
		}
		found = true
		r.add(Backend{Pod: pod.Name, Proto: p.Proto, Port: number})
	}
	switch {
	case !found && without == nil:
		return fmt.Errorf("Service %s %w: its selector selects no pod; correct spec.selector, or add the workload to the folder", s.Key(), ErrNoBackends)
	case !found:
		return fmt.Errorf("Service %s %w: none of its pods (%s) has a %s port named %q; correct the targetPort", s.Key(), ErrNoBackends, Some(without), p.Proto, p.Target.Name)
	case without != nil:
		r.Notes.add("Service %s leaves out pods without a %s port named %q: %s", s.Key(), p.Proto, p.Target.Name, Some(without))
	}
	return nil
}

// listed adds the addresses of the EndpointSlices. Their ports count, not the targetPort.
func (r *resolver) listed(s *workload.Service, p workload.ServicePort, direct bool) error {
	found := false
	for _, slice := range s.Slices {
		if slice.Problem != "" {
			return notKnown("the backends of Service "+s.Key(), slice.Problem, slice.ProblemParts)
		}
		number, ok := p.Port, true
		if !direct {
			number, ok = workload.PortNumber(slice.Ports, p.Name, p.Proto)
		}
		if !ok {
			continue
		}
		for _, a := range slice.Addresses {
			found = true
			r.add(Backend{Addr: a, Proto: p.Proto, Port: number})
		}
	}
	if !found {
		return fmt.Errorf("Service %s %w: it has no selector, and no EndpointSlice has addresses for its port %s; add one whose port has the same name",
			s.Key(), ErrNoBackends, Port{Name: p.Name, Number: p.Port, Proto: p.Proto})
	}
	return nil
}
