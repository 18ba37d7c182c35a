package api

import (
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/types"
)

// Request asks for the endpoint of one CNI attachment. Its values are already checked.
type Request struct {
	creator.Request
	MTU            int    // inside the pod, bytes; 0: not known
	InfraContainer string // sandbox of the pod; empty: none
}

// newRequest reads a body. The error names the field.
func newRequest(ref id.Ref, b *gen.EndpointRequest) (r Request, err error) {
	r = Request{MTU: b.Interface.Mtu, InfraContainer: b.InfraContainerID, Request: creator.Request{
		ContainerID: b.ContainerID, ContainerInterface: b.Interface.ContainerName, HostInterface: b.Interface.HostName, HostIfIndex: b.Interface.HostIndex,
		LeaseID: b.LeaseID, PodNamespace: b.Pod.Namespace, PodName: b.Pod.Name, PodUID: b.Pod.UID, Labels: b.Labels, NetNS: b.Netns, Wait: b.Sync,
		Network: b.Network, Chained: b.Chained, Standalone: b.Pod.Namespace == "" || b.Pod.UID == "" && b.InfraContainerID == "",
		Bandwidth: types.Bandwidth{
			Ingress: types.Limit{Rate: b.Bandwidth.IngressRate, Burst: b.Bandwidth.IngressBurst},
			Egress:  types.Limit{Rate: b.Bandwidth.EgressRate, Burst: b.Bandwidth.EgressBurst},
		},
	}}
	if r.MAC, err = types.ParseMAC(b.Interface.Mac); err != nil && b.Interface.Mac != "" {
		return r, creator.Invalid("interface.mac", "%w", err)
	}
	if r.HostMAC, err = types.ParseMAC(b.Interface.HostMac); err != nil && b.Interface.HostMac != "" {
		return r, creator.Invalid("interface.hostMac", "%w", err)
	}
	if r.IPv4, err = parseAddr(b.Addressing.Ipv4); err != nil {
		return r, creator.Invalid("addressing.ipv4", "%w", err)
	}
	if r.IPv6, err = parseAddr(b.Addressing.Ipv6); err != nil {
		return r, creator.Invalid("addressing.ipv6", "%w", err)
	}
	if err := r.Validate(); err != nil {
		return r, err
	}
	if ref.Kind != id.KindCNIAttachment || ref.Text != r.Attachment() {
		return r, creator.Invalid("id", "%s does not fit the body; with this body it must be %s:%s", ref, id.KindCNIAttachment, r.Attachment())
	}
	return r, nil
}

// parseAddr reads an address; empty text is none.
func parseAddr(s string) (netip.Addr, error) {
	if s == "" {
		return netip.Addr{}, nil
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return a, fmt.Errorf("%q is not an IP address", s)
	}
	return a, nil
}
