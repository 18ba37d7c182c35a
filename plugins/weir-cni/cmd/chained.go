package cmd

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/chained"
)

// optionalTime limits the calls whose failure the agent makes up for, so that a hung agent hardly delays pods.
const optionalTime = 10 * time.Second

// chainedConf repeats the agent's settings, because ADD must decide while no agent runs.
type chainedConf struct {
	Mode              chained.Mode `json:"mode"`
	EnforceNamespaces []string     `json:"enforceNamespaces"`
	// RemoveWithoutAgent is the path of the merged copy, while nothing is enforced.
	RemoveWithoutAgent string `json:"removeWithoutAgent"`
}

func (c *chainedConf) check() error {
	if c != nil && c.Mode != chained.Audit && c.Mode != chained.Enforce {
		return badConfig("field chained.mode: %q is neither audit nor enforce", c.Mode)
	}
	return nil
}

func (c *chainedConf) enforces(pod *podArgs) bool {
	return chained.Settings{On: true, Mode: c.Mode, Namespaces: c.EnforceNamespaces}.Enforces(pod.podRef().Namespace)
}

type verbFunc = func(context.Context, *run) error

// byMode chooses between the verb for Weir's own links and that for another plugin's.
func byMode(own, foreign verbFunc) verbFunc {
	return func(ctx context.Context, r *run) error {
		if r.conf.Chained != nil {
			r.removeOrphanedCopy()
			return foreign(ctx, r)
		}
		return own(ctx, r)
	}
}

// addChained passes the previous result on, when the pod's policy is in force. Only an enforced pod waits for an agent.
// A failure leaves nothing to undo, because an endpoint goes with its link.
func addChained(ctx context.Context, r *run) error {
	if !r.conf.hasPrevResult() {
		return badConfig("field prevResult: with the key chained, weir-cni must follow the plugin that connects the pod")
	}
	pod, err := parseArgs(r.args.Args)
	if err != nil {
		return err
	}

	agent := r.client
	limit := optionalTime
	if r.conf.Chained.enforces(pod) {
		agent = r.client.Patient(r.conf.RunDir, r.conf.wait())
		limit = r.conf.timeout()
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	if err := r.attachForeign(ctx, agent, pod); err != nil {
		return err
	}
	_, err = r.stdout.Write(r.conf.PrevResult)
	return err
}

// attachForeign returns when the pod's link has a working endpoint.
func (r *run) attachForeign(ctx context.Context, agent *client.Client, pod *podArgs) error {
	pair, err := r.foreignVeth()
	if err != nil {
		return err
	}
	addrs, err := previousAddrs(r.conf, r.args.IfName)
	if err != nil {
		return err
	}

	request := (&addition{run: r, pod: pod}).request(ctx, pair, addrs, "")
	request.Chained = true
	e, _, err := agent.PutEndpoint(ctx, request)
	if err != nil {
		return err
	}
	if hasEnded(e.State) || e.Interface.HostIndex != pair.hostIndex {
		return v1.Errorf(v1.CodeNotReady, fmt.Sprint("to see why, run: weir endpoint log ", e.ID),
			"endpoint %d is %s on link %d, not ready on link %d", e.ID, e.State, e.Interface.HostIndex, pair.hostIndex)
	}
	return nil
}

// foreignVeth asks the kernel for the pod's pair, because many plugins leave the node's end out of their result.
func (r *run) foreignVeth() (veth, error) {
	n, err := openNetns(r.args.Netns)
	if err != nil {
		return veth{}, types.NewError(types.ErrInvalidNetNS, err.Error(), "check whether the container's sandbox still exists")
	}
	defer n.Close()

	inner, err := n.nl.LinkByName(r.args.IfName)
	if err != nil {
		return veth{}, fmt.Errorf("look for %s in the pod: %w", r.args.IfName, err)
	}
	if inner.Type() != "veth" {
		return veth{}, badConfig("the pod's %s is of the type %s, but chained mode needs a veth", r.args.IfName, inner.Type())
	}

	outer, err := netlink.LinkByIndex(inner.Attrs().ParentIndex)
	if err != nil {
		return veth{}, fmt.Errorf("look for the peer of the pod's %s on the node: %w", r.args.IfName, err)
	}
	netnsID, err := netlink.GetNetNsIdByFd(n.fd())
	if err != nil {
		return veth{}, fmt.Errorf("read the id of the pod's network namespace: %w", err)
	}

	host, pod := outer.Attrs(), inner.Attrs()
	if outer.Type() != "veth" || host.ParentIndex != pod.Index || netnsID < 0 || host.NetNsID != netnsID {
		return veth{}, badConfig("the peer of the pod's %s is not in the node's network namespace", r.args.IfName)
	}

	return veth{
		hostName:  host.Name,
		hostIndex: host.Index,
		hostMAC:   [6]byte(host.HardwareAddr),
		podName:   pod.Name,
		podIndex:  pod.Index,
		podMAC:    [6]byte(pod.HardwareAddr),
		mtu:       pod.MTU,
	}, nil
}

// previousAddrs returns the first address of each family on the pod's interface, which are those that Kubernetes publishes.
func previousAddrs(conf *NetConf, ifName string) (addrs []netip.Addr, err error) {
	prev, err := readPrevResult(conf)
	if err != nil {
		return nil, err
	}

	for _, ip := range prev.IPs {
		if i := ip.Interface; i != nil && *i >= 0 && *i < len(prev.Interfaces) && prev.Interfaces[*i].Name != ifName {
			continue
		}
		addr, ok := netip.AddrFromSlice(ip.Address.IP)
		addr = addr.Unmap()
		if ok && !slices.ContainsFunc(addrs, func(other netip.Addr) bool { return other.Is4() == addr.Is4() }) {
			addrs = append(addrs, addr)
		}
	}

	if len(addrs) == 0 {
		return nil, badConfig("field prevResult.ips: the pod's %s has no address", ifName)
	}
	return addrs, nil
}

// delChained asks the agent to delete a pod's endpoint. It waits only briefly, because an endpoint also goes with its
// link.
func delChained(ctx context.Context, r *run) error {
	ctx, cancel := context.WithTimeout(ctx, optionalTime)
	defer cancel()
	_, err := r.client.DeleteContainer(ctx, r.args.ContainerID, r.args.IfName)
	return err
}

// checkChained demands a working endpoint of an enforced pod. It searches by the link, because an adopted pod has no container id.
func checkChained(ctx context.Context, r *run) error {
	pod, err := parseArgs(r.args.Args)
	if err != nil || !r.conf.Chained.enforces(pod) {
		return err
	}

	pair, err := r.foreignVeth()
	if err != nil {
		return err
	}
	endpoints, err := r.client.Endpoints(ctx, nil, nil)
	if err != nil {
		return types.NewError(codeHealthQuery, err.Error(), "run weir endpoint list")
	}

	i := slices.IndexFunc(endpoints, func(e gen.Endpoint) bool { return e.Interface.HostIndex == pair.hostIndex })
	if i < 0 {
		return types.NewError(codeUnhealthy, "no endpoint enforces the pod's policy on "+pair.hostName, "run weir status")
	}
	return r.checkHealth(ctx, client.AttachmentID(endpoints[i].ContainerID, endpoints[i].Interface.ContainerName))
}

// statusChained leaves the node's readiness to the other plugin. The kubelet repeats an ADD that fails.
func statusChained(context.Context, *run) error { return nil }

// gcChained removes nothing. An endpoint goes with its link, and a link that stays must keep its policy.
func gcChained(context.Context, *run) error { return nil }
