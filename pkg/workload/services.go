package workload

import "net/netip"

// Service is a Service with its endpoint slices.
type Service struct {
	Namespace, Name string
	Labels          map[string]string
	Selector        map[string]string // selects pods in its namespace; empty: Addresses are the backends
	Addresses       []netip.Addr      // of all its endpoint slices, sorted
	Slices          []*EndpointSlice
	Ports           []ServicePort
	Headless        bool   // it has no address of its own: clients connect to the backends directly
	ExternalName    string // the DNS name for which it is an alias; empty: it is no alias
	Problem         string // why its ports are not known, with file, line and field; empty: they are
}

// ServicePort is a port of a Service, with the port of the backends that serves it.
type ServicePort struct {
	NamedPort
	Target PortRef
}

// PortRef refers to a port by number or by name; at most one field is set.
type PortRef struct {
	Name   string
	Number uint16
}

// EndpointSlice is a part of the addresses of a service.
type EndpointSlice struct {
	Namespace, Name string
	Service         string // name of a service in its namespace; empty: none
	Addresses       []netip.Addr
	Ports           []NamedPort // of the backends, under the names of the service's ports
	Problem         string      // why its ports are not known, with file, line and field; empty: they are
}

// Ingress is an Ingress object, reduced to the Services that it routes to.
type Ingress struct {
	Namespace, Name string
	Backends        []IngressBackend // of all rules and the default, each once
	Problem         string           // why its backends are not known, with file, line and field; empty: they are
}

// IngressBackend is a TCP port of a Service in the namespace of the Ingress.
type IngressBackend struct {
	Service string
	Port    PortRef
}
