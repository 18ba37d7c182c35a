package cmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	cnitypes "github.com/containernetworking/cni/pkg/types"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/types"
)

// check compares the pod's interface with the result of its ADD, and asks the agent
// whether the endpoint works.
func (p *plugin) check(ctx context.Context, r *run) error {
	prev, err := readPrevResult(r.conf)
	if err != nil {
		return err
	}
	n, err := openNetns(r.args.Netns)
	if err != nil {
		return cnitypes.NewError(cnitypes.ErrInvalidNetNS, err.Error(), "check whether the container's sandbox still exists")
	}
	defer n.Close()
	want, err := r.expected(n, prev)
	if err != nil {
		return err
	}
	pair, found, err := r.links.leftover(ctx, n, r.hostName(), r.args.IfName)
	if err == nil && !found {
		err = fmt.Errorf("the node has no interface %s", r.hostName())
	}
	if err = errors.Join(err, link.CheckPod(ctx, want)); err != nil {
		return cnitypes.NewError(codeDiffers, r.args.IfName+" is not as ADD left it: "+err.Error(),
			"delete the pod, or find the program that changes its network namespace")
	}
	if err := r.checkEndpoint(ctx, pair); err != nil {
		return err
	}
	return r.checkHealth(ctx, r.attachment())
}

func (r *run) checkHealth(ctx context.Context, endpoint string) error {
	health, err := r.client.EndpointHealth(ctx, endpoint)
	if err != nil {
		return cnitypes.NewError(codeHealthQuery, err.Error(), "run weir endpoint list")
	}
	if health.Overall == gen.StateFailing || !health.Connected {
		return cnitypes.NewError(codeUnhealthy, fmt.Sprintf("the endpoint is %s (programs %s, policy %s, connected %t): %s",
			health.Overall, health.Bpf, health.Policy, health.Connected, health.Message), health.Next)
	}
	return nil
}

// checkEndpoint compares the pod's MAC address with the one to which the node delivers.
// If an older agent made the endpoint, its record does not name the CNI network, and GC
// skips it; checkEndpoint then tells the agent the network.
func (r *run) checkEndpoint(ctx context.Context, pair veth) error {
	e, err := r.client.Endpoint(ctx, r.attachment())
	if err == nil && e.Interface.Mac != pair.podMAC.String() {
		return cnitypes.NewError(codeDiffers, fmt.Sprintf("%s has the hardware address %s, but the node delivers to %s: the address was changed after ADD, and the pod has not sent a packet since",
			r.args.IfName, pair.podMAC, e.Interface.Mac), "let the pod send a packet from its own address, for example a ping to any address")
	}
	if err == nil && e.Network == "" {
		_, err = r.client.ChangeEndpoint(ctx, r.attachment(), gen.EndpointSettings{Network: r.conf.Name})
	}
	if err != nil {
		r.log.Warn("could not compare the attachment's endpoint, or could not record its network", "network", r.conf.Name, "error", err)
	}
	return nil
}

// expected is the pod's end as the result of ADD describes it.
func (r *run) expected(n *podNetns, prev *result) (link.Pod, error) {
	want := link.Pod{NetNS: n.fd(), IfName: r.args.IfName}
	listed := -1
	for i, f := range prev.Interfaces {
		if f.Name != r.args.IfName || f.Sandbox == "" {
			continue
		}
		mac, err := types.ParseMAC(f.Mac)
		if err != nil {
			return want, badConfig("field prevResult.interfaces[%d].mac: %v", i, err)
		}
		listed, want.MAC, want.MTU = i, mac, f.Mtu
	}
	if listed < 0 {
		return want, badConfig("field prevResult.interfaces: the container's interface %s is missing from the list", r.args.IfName)
	}
	for i, ip := range prev.IPs {
		if ip.Interface != nil && *ip.Interface != listed {
			continue
		}
		a, ok := netip.AddrFromSlice(ip.Address.IP)
		if !ok {
			return want, badConfig("field prevResult.ips[%d].address: is not an IP address", i)
		}
		want.Addrs = append(want.Addrs, a.Unmap())
	}
	return want, nil
}
