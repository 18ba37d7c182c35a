package workload

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// APIServerService is the key of the Service whose endpoints are the cluster's API servers.
const APIServerService = "default/kubernetes"

// Service is a Service with its endpoint slices.
type Service struct {
	Namespace, Name string
	Labels          map[string]string
	Selector        map[string]string // selects pods in its namespace; empty: Addresses are the backends
	Addresses       []netip.Addr      // of all its endpoint slices but those of the mesh, and those that still drain; sorted
	Slices          []*EndpointSlice
	Ports           []ServicePort
	Headless        bool             // it has no address of its own: clients connect to the backends directly
	ExternalName    string           // the DNS name for which it is an alias; empty: it is no alias
	Problem         string           // why its ports are not known, with file, line and field; empty: they are
	ProblemParts    *diagnosis.Parts `json:"-"` // Problem as fields; may be nil
	UID             string           // empty: the source gave none
	FromAPIServer   bool             // its cluster IPs were allocated by the server, and kube-proxy sees it too
	Balancing
}

// Balancing holds the fields of a Service that only the load balancer needs.
type Balancing struct {
	ClusterIPs      []netip.Addr // at most one of each family
	AffinitySeconds uint32       // how long a client keeps its backend; 0: it does not
	LocalOnly       bool         // internalTrafficPolicy is Local
	PreferZone      bool         // by trafficDistribution
	PreferNode      bool
	PublishNotReady bool      // all selected pods count as ready
	Exposure        *Exposure // nil: it has only cluster IPs
	Unsupported     []string  // names of fields that are set but have no effect
	Invalid         string    // a mistake in these fields, with file, line and field; empty: none
}

// Exposure holds the fields that make a Service reachable from outside the cluster.
type Exposure struct {
	NodePorts     []uint16     // for each of the Service's ports; 0: it has none
	LoadBalancers []netip.Addr // that send their packets to the nodes unchanged
	ExternalIPs   []netip.Addr
	SourceRanges  []netip.Prefix // of the clients that may connect; empty: all may
	LocalOnly     bool           // externalTrafficPolicy is Local
	HealthPort    uint16         // healthCheckNodePort; 0: none
	Proxied       bool           // a load balancer may connect to the node ports from its own addresses

	ProxyAddresses []netip.Addr // of the load balancers with ipMode Proxy
	ForwardingMode string       // the value of Cilium's annotation, such as dsr or snat

	SourceRangesPolicy string // the value of SourceRangesAnnotation
}

// SourceRangesAnnotation with the value deny makes loadBalancerSourceRanges a list of blocked clients.
const SourceRangesAnnotation = "service.cilium.io/src-ranges-policy"

// Key is namespace/name.
func (s *Service) Key() string { return s.Namespace + "/" + s.Name }

// Selects reports whether a pod of the Service's namespace with these labels is selected.
func (s *Service) Selects(labels Labels) bool {
	for key, value := range s.Selector {
		if !slices.Contains(labels, Label{key, value}) {
			return false
		}
	}
	return len(s.Selector) > 0
}

// TableHeader names the columns of TableRow.
func (s *Service) TableHeader() []string {
	return []string{"Namespace", "Name", "ClusterIPs", "Selector"}
}

// TableRow prints the row for people.
func (s *Service) TableRow() []string {
	return []string{s.Namespace, s.Name, join(s.ClusterIPs), joinLabels(s.Selector)}
}

// ServicePort is a port of a Service, with the port of the backends that serves it.
type ServicePort struct {
	NamedPort
	Target PortRef
}

// TargetIn returns the number of the target port in a pod with these ports; false: it has none.
func (p ServicePort) TargetIn(ports []NamedPort) (uint16, bool) {
	if p.Target.Name == "" {
		return p.Target.Number, true
	}
	return PortNumber(ports, p.Target.Name, p.Proto)
}

// PortNumber returns the first port with a name, as Kubernetes does for Services.
func PortNumber(ports []NamedPort, name string, proto types.Proto) (uint16, bool) {
	for _, p := range ports {
		if p.Name == name && p.Proto == proto {
			return p.Port, true
		}
	}
	return 0, false
}

// PortRef refers to a port by number or by name; at most one field is set.
type PortRef struct {
	Name   string
	Number uint16
}

// EndpointSlice is a part of the addresses of a service.
type EndpointSlice struct {
	Namespace, Name string
	Service         string            // name of a service in its namespace; empty: none
	Addresses       []netip.Addr      // for policies: all that a host can have, ready or not
	Endpoints       []ServiceEndpoint // for the load balancer
	Ports           []NamedPort       // of the backends, under the names of the service's ports
	Problem         string            // why its ports are not known, with file, line and field; empty: they are
	ProblemParts    *diagnosis.Parts  `json:"-"` // Problem as fields; may be nil
	OfMesh          bool              // the operator has copied it, usually from a peer; toServices does not cover it
	Peer            string            `json:",omitempty"` // from which it was copied; empty: its backends are in this cluster
}

// ServiceEndpoint is an endpoint of an EndpointSlice. All fields but Addr may be empty.
type ServiceEndpoint struct {
	Addr               netip.Addr
	Pod                string // namespace/name
	Node               string
	ForZones, ForNodes []string // hints: whose clients should use it
	Condition          Condition
	Preferred          bool // while such an endpoint is ready, the others are not used
	Standby            bool `json:",omitempty"` // it is NotReady here only because the operator knew better ones
}

// Condition says whether a backend takes new connections.
type Condition uint8

// The conditions, the best first.
const (
	Ready       Condition = iota
	Terminating           // it still serves, but is used only if no backend is ready
	NotReady
)

// Ingress is an Ingress object, reduced to the Services that it routes to.
type Ingress struct {
	Namespace, Name string
	Backends        []IngressBackend // of all rules and the default, each once
	Problem         string           // why its backends are not known, with file, line and field; empty: they are
	ProblemParts    *diagnosis.Parts `json:"-"` // Problem as fields; may be nil
}

// IngressBackend is a TCP port of a Service in the namespace of the Ingress.
type IngressBackend struct {
	Service string
	Port    PortRef
}
