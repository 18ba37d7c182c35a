package objects

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Service returns the row of a Service without its slices, and its tolerated mistake or nil.
func Service(d k8s.Document, v *corev1.Service) (*workload.Service, *source.Problem, error) {
	if err := CheckName(d, &v.ObjectMeta); err != nil {
		return nil, nil, err
	}

	s := &workload.Service{Namespace: v.Namespace, Name: v.Name, UID: string(v.UID), Labels: v.Labels, Selector: v.Spec.Selector}
	if v.Spec.Type == corev1.ServiceTypeExternalName {
		s.Selector = nil // ignored, as the Kubernetes API says
		s.ExternalName = v.Spec.ExternalName
	}
	s.Headless = v.Spec.ClusterIP == corev1.ClusterIPNone || slices.Contains(v.Spec.ClusterIPs, corev1.ClusterIPNone)

	var wrongBalancing, wrongPorts *source.Problem
	balancing, err := balancingOf(d, v)
	wrongBalancing, balancing.Invalid = Tolerate(d, err)
	s.Balancing = balancing
	s.Ports, err = servicePorts(d, v.Spec.Ports)
	wrongPorts, s.Problem = Tolerate(d, err)
	s.ProblemParts = PartsOf(wrongPorts)
	return s, cmp.Or(wrongPorts, wrongBalancing), nil
}

// Slice is like Service. It takes every address, ready or not, so that the policy of a connection
// does not change while its backend terminates.
func Slice(d k8s.Document, v *discoveryv1.EndpointSlice) (*workload.EndpointSlice, *source.Problem, error) {
	if err := CheckName(d, &v.ObjectMeta); err != nil {
		return nil, nil, err
	}

	s := &workload.EndpointSlice{Namespace: v.Namespace, Name: v.Name, Service: v.Labels[discoveryv1.LabelServiceName]}
	var standby map[string]bool
	if v.Labels[servicemark.Label] != "" {
		s.OfMesh = true
		s.Peer = v.Labels[servicemark.PeerLabel]
		standby = servicemark.Listed(v.Annotations, servicemark.StandbyAnnotation)
	}

	switch v.AddressType {
	case discoveryv1.AddressTypeFQDN:
		v.Endpoints = nil
	case discoveryv1.AddressTypeIPv4, discoveryv1.AddressTypeIPv6:
	default:
		return nil, nil, Mistake(d, "addressType", fmt.Sprintf("%q is not known", v.AddressType), "give IPv4, IPv6 or FQDN")
	}

	_, headless := v.Labels[corev1.IsHeadlessService]
	s.Addresses = slices.Grow(s.Addresses, len(v.Endpoints))
	if !headless {
		s.Endpoints = slices.Grow(s.Endpoints, len(v.Endpoints))
	}
	for i, e := range v.Endpoints {
		for j, text := range e.Addresses {
			a, err := netip.ParseAddr(text)
			if err != nil || a.Zone() != "" || a.Is4() != (v.AddressType == discoveryv1.AddressTypeIPv4) {
				field := fmt.Sprintf("endpoints[%d].addresses[%d]", i, j)
				return nil, nil, Problem(d, field, fmt.Sprintf("%q is not an %s address", text, v.AddressType))
			}
			s.Addresses = append(s.Addresses, a.Unmap())
			if j == 0 && !headless { // kube-proxy ignores such slices too
				endpoint := endpointOf(e, v.Namespace, a.Unmap())
				endpoint.Preferred = v.Labels[servicemark.PreferredLabel] == "true"
				if s.Peer != "" && endpoint.Condition == workload.NotReady {
					endpoint.Standby = standby[text] || ptr.Deref(e.Conditions.Serving, false) // as an operator of 0.5.0 marks it
				}
				s.Endpoints = append(s.Endpoints, endpoint)
			}
		}
	}

	var tolerated *source.Problem
	var err error
	s.Ports, err = slicePorts(d, v.Ports)
	tolerated, s.Problem = Tolerate(d, err)
	s.ProblemParts = PartsOf(tolerated)
	return s, tolerated, nil
}

// PortNumber checks the number in a field.
func PortNumber(d k8s.Document, path string, n int32) (uint16, error) {
	if n < 1 || n > 65535 {
		return 0, Mistake(d, path, fmt.Sprintf("%d is not a port", n), "give 1 to 65535")
	}
	return uint16(n), nil
}

// namedPort reads a member of the ports of a Service or an EndpointSlice.
func namedPort(d k8s.Document, path, name string, protocol corev1.Protocol, number int32) (p workload.NamedPort, err error) {
	p = workload.NamedPort{Name: name, Proto: types.ProtoTCP}
	if protocol != "" {
		if p.Proto, err = types.ParseProto(string(protocol)); err != nil || !p.Proto.HasPorts() {
			return p, Mistake(d, path+".protocol", fmt.Sprintf("%q is not known", protocol), "give TCP, UDP or SCTP")
		}
	}
	p.Port, err = PortNumber(d, path+".port", number)
	return p, err
}

func servicePorts(d k8s.Document, ports []corev1.ServicePort) (out []workload.ServicePort, err error) {
	for i, p := range ports {
		path := fmt.Sprintf("spec.ports[%d]", i)
		var port workload.ServicePort
		if port.NamedPort, err = namedPort(d, path, p.Name, p.Protocol, p.Port); err != nil {
			return nil, err
		}

		switch {
		case p.TargetPort.StrVal != "":
			port.Target.Name = p.TargetPort.StrVal
		case p.TargetPort.IntVal == 0:
			port.Target.Number = port.Port
		default:
			if port.Target.Number, err = PortNumber(d, path+".targetPort", p.TargetPort.IntVal); err != nil {
				return nil, err
			}
		}
		out = append(out, port)
	}
	return out, nil
}

// slicePorts leaves out ports without a number, to which no Service forwards.
func slicePorts(d k8s.Document, ports []discoveryv1.EndpointPort) (out []workload.NamedPort, err error) {
	for i, p := range ports {
		if p.Port == nil {
			continue
		}
		port, err := namedPort(d, fmt.Sprintf("ports[%d]", i), ptr.Deref(p.Name, ""), ptr.Deref(p.Protocol, ""), *p.Port)
		if err != nil {
			return nil, err
		}
		out = append(out, port)
	}
	return out, nil
}
