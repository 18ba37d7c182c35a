package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/ns"
	"github.com/containernetworking/cni/pkg/types"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/util/fault"
)

// add attaches a container. It prints the result when the endpoint is ready
// and undoes everything otherwise.
func (p *plugin) add(ctx context.Context, r *run) error {
	if r.conf.hasPrevResult() {
		return badConfig("field prevResult: weir-cni cannot run after another plugin; make it the first plugin of the list, or start the agent with --chained")
	}
	args, err := parseArgs(r.args.Args)
	if err == nil {
		err = r.conf.wish(args)
	}
	if err != nil {
		return err
	}
	// skel checks this too, but only after the ADD is done.
	if !isTrue(r.args.NetnsOverride) {
		if same, _ := ns.CheckNetNS(r.args.Netns); same {
			return types.NewError(types.ErrInvalidNetNS, "CNI_NETNS "+r.args.Netns+" is the node's own network namespace", "give the container's namespace")
		}
	}
	n, err := openNetns(r.args.Netns)
	if err != nil {
		return types.NewError(types.ErrInvalidNetNS, at(regeneration.StationCNIAdd, err).Error(), "check whether the container's sandbox still exists")
	}
	defer n.Close()
	a := &addition{run: r, netns: n, pod: args, agent: r.client.Patient(r.conf.RunDir, r.conf.wait())}
	var res []byte
	err = fault.Around(fault.Station, string(regeneration.StationCNIAdd), func() (err error) { res, err = a.attach(ctx); return err })
	if err != nil {
		a.undo(context.WithoutCancel(ctx))
		return err
	}
	_, err = r.stdout.Write(res)
	return err
}

// addition is an ADD under way, with the steps that undo it if it fails.
type addition struct {
	*run
	netns *podNetns
	pod   *podArgs
	agent *client.Client // waits for an agent that is starting; one call at a time
	steps []undoStep     // in the order they were done
}

// undoStep undoes one step of an ADD. It succeeds if there is nothing to undo.
type undoStep struct {
	what string
	do   func(context.Context) error
}

func (a *addition) onFailure(what string, do func(context.Context) error) {
	a.steps = append(a.steps, undoStep{what, do})
}

// undo undoes the steps, last first. It only logs errors, because the runtime calls DEL
// after a failed ADD, and DEL tries again.
func (a *addition) undo(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, undoTime)
	defer cancel()
	for i := len(a.steps) - 1; i >= 0; i-- {
		if err := a.steps[i].do(ctx); err != nil {
			a.log.Warn("could not undo a step of a failed ADD; DEL will try again", "what", a.steps[i].what, "error", err)
		}
	}
}

// attach does the steps of an ADD. If an earlier ADD of this attachment left a working
// endpoint, attach uses it again. undo removes only what this ADD made.
func (a *addition) attach(ctx context.Context) ([]byte, error) {
	mtu, routeMTU, err := a.mtu(ctx)
	if err != nil {
		return nil, at(regeneration.StationCNIAdd, err)
	}
	v, addrs, again, err := a.earlier(ctx)
	if err != nil {
		return nil, at(regeneration.StationCNIAdd, err)
	}
	if again {
		a.log.Info("the attachment exists", "link", v.hostName)
		v.routeMTU = routeMTU
		return a.finish(ctx, v, addrs, "")
	}
	v = veth{hostName: a.hostName(), podName: a.args.IfName, podMAC: a.conf.mac, mtu: mtu, routeMTU: routeMTU, mark: a.mark()}
	var lease gen.Lease
	leased := start(func() error {
		return pass(regeneration.StationIPAMLease, func() (err error) { lease, addrs, err = a.lease(ctx); return err })
	})
	made := false
	err = pass(regeneration.StationLinkBuild, func() (err error) {
		v, err = a.links.create(ctx, a.netns, v)
		made = err == nil
		return err
	})
	err = cmp.Or(err, leased())
	if made {
		a.onFailure("link", func(ctx context.Context) error { return a.links.remove(ctx, v.hostName, v.hostIndex) })
	}
	if err != nil {
		return nil, err
	}
	a.onFailure("endpoint", func(ctx context.Context) error {
		_, err := a.client.DeleteAttachment(ctx, a.args.ContainerID, a.args.IfName, v.hostIndex)
		return err
	})
	v.pools[0], _ = netip.ParsePrefix(lease.Prefix4) // empty if the family is off
	v.pools[1], _ = netip.ParsePrefix(lease.Prefix6)
	return a.finish(ctx, v, addrs, lease.ID)
}

// finish configures the pod's end, and returns the encoded result when the agent reports
// that the endpoint of exactly this link is ready.
func (a *addition) finish(ctx context.Context, v veth, addrs []netip.Addr, lease string) ([]byte, error) {
	var res []byte
	configured := start(func() (err error) {
		if err := a.links.configure(ctx, a.netns, v, addrs); err != nil {
			return at(regeneration.StationLinkBuild, err)
		}
		res, err = a.encode(newResult(a.args.Netns, v, addrs)) // while the agent is still busy
		return err
	})
	e, _, err := a.agent.PutEndpoint(ctx, a.request(ctx, v, addrs, lease))
	if err := cmp.Or(configured(), at(regeneration.StationCNIReply, err)); err != nil {
		return nil, err
	}
	if hasEnded(e.State) { // it was ready once, which is enough: it may already be building again
		return nil, at(regeneration.StationCNIReply, v1.Errorf(v1.CodeNotReady, "to see why, run: weir endpoint log "+fmt.Sprint(e.ID),
			"endpoint %d is %s, not ready", e.ID, e.State))
	}
	if have, err := parseAddrs(e.Addressing.Ipv4, e.Addressing.Ipv6); err != nil || e.Interface.HostIndex != v.hostIndex || !slices.Equal(have, addrs) {
		return nil, at(regeneration.StationCNIReply, v1.Errorf(v1.CodeConflict, "delete the pod; to see the agent's endpoint, run: weir endpoint get "+fmt.Sprint(e.ID),
			"endpoint %d has link %d and the addresses %v, but the pod has link %d and %v", e.ID, e.Interface.HostIndex, have, v.hostIndex, addrs))
	}
	if err := link.AwaitCarrier(ctx, v.hostIndex, a.netns.nl, v.podIndex); err != nil {
		return nil, at(regeneration.StationCNIReply, err)
	}
	a.log.Debug("endpoint ready", "endpoint", e.ID)
	return res, nil
}

func hasEnded(s gen.EndpointState) bool {
	return s == gen.EndpointDisconnecting || s == gen.EndpointDisconnected || s == gen.EndpointInvalid
}

// pass runs the work of a station between its fault points. The error names the station.
func pass(station regeneration.Station, work func() error) error {
	return at(station, fault.Around(fault.Station, string(station), work))
}

// start runs work on another goroutine, which often begins late: the caller should keep the longer
// of two tasks. It must call wait even if its own task fails, because undo must know what was made.
func start(work func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() {
		growStack(false)
		done <- work()
	}()
	return func() error { return <-done }
}

// mtu returns the MTUs of the link and of the default routes in bytes. They come from the
// network configuration, or from the agent if
// a person wrote the configuration without them.
func (a *addition) mtu(ctx context.Context) (link, routes int, err error) {
	if a.conf.MTU != 0 {
		return a.conf.MTU, a.conf.RouteMTU, nil
	}
	conf, err := a.agent.Config(ctx)
	return conf.Mtu, conf.RouteMtu, err
}

// earlier looks for the veth pair of an earlier ADD of this attachment. again means
// that the pair is complete in this namespace and has an endpoint, so the same request
// was repeated. If the pair has an endpoint but its other end is not in this namespace
// or has another name, earlier returns an error and changes nothing; it does the same
// if somebody else's interface has the name. A pair that never got an endpoint is
// removed. If the pair is gone but its endpoint is not, the agent replaces the endpoint
// later.
func (a *addition) earlier(ctx context.Context) (v veth, addrs []netip.Addr, again bool, err error) {
	v, found, err := a.links.leftover(ctx, a.netns, a.hostName(), a.args.IfName)
	if err != nil && !errors.Is(err, errNotOurs) {
		return v, nil, false, err
	}
	whole := found && err == nil && !v.podMAC.IsZero()
	if found {
		e, failed := a.agent.Endpoint(ctx, a.attachment())
		if failed != nil && v1.CodeOf(failed) != v1.CodeNotFound {
			return v, nil, false, failed
		}
		lives := failed == nil && e.Interface.HostIndex == v.hostIndex
		switch {
		case lives && !whole:
			return v, nil, false, v1.Errorf(v1.CodeConflict, "call DEL for the container first",
				"the interface %s of container %s is in use, but not in %s (endpoint %d, attached in %s); nothing was changed", a.args.IfName, a.args.ContainerID, a.args.Netns, e.ID, e.Netns)
		case lives:
			addrs, err = a.sameWishes(v, e)
			return v, addrs, true, err
		case err == nil:
			a.log.Warn("removing the link that an earlier ADD left", "link", v.hostName)
			return veth{}, nil, false, a.links.remove(ctx, v.hostName, v.hostIndex)
		}
	}
	if err != nil {
		err = types.NewError(types.ErrInvalidEnvironmentVariables, "station cni.add: "+err.Error(), "choose another CNI_IFNAME, or remove the interface")
	}
	return v, nil, false, err
}

// mark is the description of the attachment that is stored on its link.
func (a *addition) mark() link.Mark {
	pod := a.pod.podRef()
	return link.Mark{Container: a.args.ContainerID, Interface: a.args.IfName, Network: a.conf.Name, Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID}
}

// sameWishes returns the addresses of an existing endpoint, if they match this request.
func (a *addition) sameWishes(v veth, e gen.Endpoint) ([]netip.Addr, error) {
	addrs, err := parseAddrs(e.Addressing.Ipv4, e.Addressing.Ipv6)
	if err != nil {
		return nil, err
	}
	const next = "call DEL for the container first"
	for _, want := range a.conf.requested {
		if !slices.Contains(addrs, want) {
			return nil, v1.Errorf(v1.CodeConflict, next, "container %s has the addresses %v, not %s", a.args.ContainerID, addrs, want)
		}
	}
	if !a.conf.mac.IsZero() && a.conf.mac != v.podMAC {
		return nil, v1.Errorf(v1.CodeConflict, next, "the interface of container %s has the MAC address %s, not %s", a.args.ContainerID, v.podMAC, a.conf.mac)
	}
	return addrs, nil
}

// lease leases addresses. The lease ends by itself if the ADD does not finish.
func (a *addition) lease(ctx context.Context) (gen.Lease, []netip.Addr, error) {
	req := gen.IPAMRequest{Owner: a.owner(), Pod: a.pod.podRef(), Pool: a.conf.Pool, Expires: true}
	for _, want := range a.conf.requested {
		req.Requested = append(req.Requested, want.String())
	}
	lease, err := a.agent.Lease(ctx, req)
	if err != nil {
		return lease, nil, err
	}
	addrs, err := parseAddrs(lease.Ipv4, lease.Ipv6)
	if err != nil {
		return lease, nil, fmt.Errorf("the agent's lease %s: %w", lease.ID, err)
	}
	a.onFailure("lease", func(ctx context.Context) error { return a.client.Release(ctx, addrs[0], lease.ID) })
	return lease, addrs, nil
}

// request describes the attachment to the agent.
func (a *addition) request(ctx context.Context, v veth, addrs []netip.Addr, lease string) gen.EndpointRequest {
	left := a.conf.timeout()
	if end, ok := ctx.Deadline(); ok {
		left = time.Until(end)
	}
	r := gen.EndpointRequest{
		ContainerID: a.args.ContainerID,
		Network:     a.conf.Name,
		Netns:       a.args.Netns,
		Interface: gen.Interface{HostName: v.hostName, HostIndex: v.hostIndex, ContainerName: v.podName, ContainerIndex: v.podIndex,
			Mac: v.podMAC.String(), HostMac: v.hostMAC.String(), Mtu: v.mtu},
		LeaseID:          lease,
		Pod:              a.pod.podRef(),
		InfraContainerID: string(a.pod.K8S_POD_INFRA_CONTAINER_ID),
		Labels:           a.conf.Args.CNI.Labels,
		Sync:             true,
		TimeoutSeconds:   max(1, int(left.Seconds())-1),
	}
	r.Bandwidth = gen.Bandwidth{
		IngressRate: a.conf.bandwidth.Ingress.Rate, IngressBurst: a.conf.bandwidth.Ingress.Burst,
		EgressRate: a.conf.bandwidth.Egress.Rate, EgressBurst: a.conf.bandwidth.Egress.Burst,
	}
	for _, addr := range addrs {
		if addr.Is4() {
			r.Addressing.Ipv4 = addr.String()
		} else {
			r.Addressing.Ipv6 = addr.String()
		}
	}
	return r
}

// parseAddrs parses the texts that are not empty. It fails if all are empty.
func parseAddrs(texts ...string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, t := range texts {
		if t == "" {
			continue
		}
		a, err := netip.ParseAddr(t)
		if err != nil {
			return nil, err
		}
		out = append(out, a.Unmap())
	}
	if len(out) == 0 {
		return nil, errors.New("there is no address")
	}
	return out, nil
}
