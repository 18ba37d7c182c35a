package cmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/types"
)

// errNotOurs means that the name of the interface is taken by one that this plugin did not
// make.
var errNotOurs = errors.New("an interface with this name exists already, and weir-cni did not make it for this attachment")

// podNetns is an open network namespace of a pod.
type podNetns struct {
	file *os.File
	nl   *netlink.Handle
}

// openNetns opens the namespace that a runtime named. It fails if the path does not
// exist or is not a network namespace.
func openNetns(path string) (*podNetns, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace: %w", err)
	}
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil || int64(fs.Type) != unix.NSFS_MAGIC {
		f.Close()
		return nil, fmt.Errorf("open the network namespace: %s is not a namespace", path)
	}
	kind, err := unix.IoctlRetInt(int(f.Fd()), unix.NS_GET_NSTYPE)
	if err != nil || kind != unix.CLONE_NEWNET {
		f.Close()
		return nil, fmt.Errorf("open the network namespace: %s is a namespace of another kind", path)
	}
	nl, err := netlink.NewHandleAt(netns.NsHandle(f.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("open netlink in the network namespace %s: %w", path, err)
	}
	return &podNetns{f, nl}, nil
}

func (n *podNetns) Close() {
	n.nl.Close()
	n.file.Close()
}

func (n *podNetns) fd() int { return int(n.file.Fd()) }

// veth is the pair of an attachment.
type veth struct {
	hostName, podName   string
	hostIndex, podIndex int
	hostMAC, podMAC     types.MAC
	mtu                 int // bytes
	routeMTU            int // of the default routes; 0: that of the link
	mark                link.Mark
	pools               [2]netip.Prefix // of the lease; zero: not known
}

// kernel builds and takes down links.
type kernel struct{}

// create makes the pair. The pod's end is already in the pod's namespace, with its
// final name and the requested hardware address. Both ends are down.
func (kernel) create(ctx context.Context, n *podNetns, v veth) (veth, error) {
	v.hostMAC = link.NewMAC()
	if v.podMAC.IsZero() {
		v.podMAC = link.NewMAC()
	}
	v.mark.PodMAC = v.podMAC
	h, err := link.CreateVeth(ctx, link.Pair{HostName: v.hostName, PodName: v.podName, NetNS: n.fd(), HostMAC: v.hostMAC, PodMAC: v.podMAC, MTU: v.mtu, Mark: v.mark})
	v.hostIndex, v.podIndex = h.Index, h.PeerIndex
	return v, err
}

// configure gives the pod's end its addresses and routes, and brings it up. It has no
// carrier until the agent brings the node's end up.
func (kernel) configure(ctx context.Context, n *podNetns, v veth, addrs []netip.Addr) error {
	return link.ConfigurePod(ctx, n.nl, v.podIndex, link.Pod{NetNS: n.fd(), IfName: v.podName, Addrs: addrs, RouteMTU: v.routeMTU, Pools: v.pools})
}

// leftover looks for the pair of an earlier ADD of the attachment. found means that
// there is one. The error is errNotOurs if the pod has an interface of this name that
// does not belong to the pair.
func (kernel) leftover(_ context.Context, n *podNetns, hostName, podName string) (v veth, found bool, err error) {
	host, err := link.ByName(hostName)
	switch {
	case err == nil:
		v = veth{hostName: hostName, podName: podName, hostIndex: host.Index, podIndex: host.PeerIndex, hostMAC: host.MAC, mtu: host.MTU}
		found = true
	case !errors.Is(err, link.ErrNotFound):
		return v, false, err
	}
	pod, err := n.nl.LinkByName(podName)
	var none netlink.LinkNotFoundError
	switch {
	case errors.As(err, &none):
		return v, found, nil
	case err != nil:
		return v, found, fmt.Errorf("look for %s in the pod: %w", podName, err)
	case !found || pod.Type() != "veth" || pod.Attrs().Index != v.podIndex || pod.Attrs().ParentIndex != v.hostIndex:
		return v, found, fmt.Errorf("%s: %w", podName, errNotOurs)
	}
	v.podMAC, err = types.ParseMAC(pod.Attrs().HardwareAddr.String())
	return v, true, err
}

// remove deletes the pair with this name on the node. If index is not 0, the link must
// also have this index. It succeeds if there is no such link.
func (kernel) remove(_ context.Context, hostName string, index int) error {
	if index != 0 {
		h, err := link.ByName(hostName)
		if errors.Is(err, link.ErrNotFound) || err == nil && h.Index != index {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return link.Delete(hostName)
}
