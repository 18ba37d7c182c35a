package lbipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// isManaged reports whether the pools are responsible for a Service. A host name comes from another load balancer.
func isManaged(s *lbconfig.Service) bool {
	return s.Spec.Type == corev1.ServiceTypeLoadBalancer &&
		slices.Contains([]string{"", lbconfig.ClassL2, lbconfig.ClassBGP}, s.Spec.Class) &&
		!slices.ContainsFunc(s.Status.LoadBalancer.Ingress, func(i corev1.LoadBalancerIngress) bool { return i.Hostname != "" })
}

// annotation reads an annotation under its present or its former name.
func annotation(s *lbconfig.Service, name string) string {
	return cmp.Or(s.Annotations["lbipam.cilium.io/"+name], s.Annotations["io.cilium/lb-ipam-"+name])
}

func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// requestedAddresses returns the addresses that a Service asks for.
func requestedAddresses(s *lbconfig.Service) (out []netip.Addr, err error) {
	for _, text := range splitList(s.Spec.LoadBalancerIP + "," + annotation(s, "ips")) {
		a, err := netip.ParseAddr(text)
		if err != nil || a.Zone() != "" {
			return nil, fmt.Errorf("the requested address %.60q is malformed; correct lbipam.cilium.io/ips or loadBalancerIP", text)
		}
		if !slices.Contains(out, a.Unmap()) {
			out = append(out, a.Unmap())
		}
	}
	return out, nil
}

// metalLBAnnotation returns an annotation of MetalLB, which has a present and a former name too.
func metalLBAnnotation(s *lbconfig.Service, name string) (key, value string) {
	for _, domain := range []string{"metallb.io/", "metallb.universe.tf/"} {
		if value := s.Annotations[domain+name]; value != "" {
			return domain + name, value
		}
	}
	return "", ""
}

// ignoredAnnotation returns a wish to MetalLB that lacks its counterpart; empty: there is none.
// Obeying it would move the addresses of Services on which it was forgotten.
func ignoredAnnotation(s *lbconfig.Service) (theirs, ours string) {
	if key, _ := metalLBAnnotation(s, "allow-shared-ip"); key != "" && annotation(s, "sharing-key") == "" {
		return key, "lbipam.cilium.io/sharing-key"
	}
	if key, _ := metalLBAnnotation(s, "loadBalancerIPs"); key != "" && annotation(s, "ips")+s.Spec.LoadBalancerIP == "" {
		return key, "lbipam.cilium.io/ips"
	}
	return "", ""
}
