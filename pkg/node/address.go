package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/util/wait"
)

// kernelAddresses reads the addresses of one network namespace.
type kernelAddresses struct {
	ns     netns.NsHandle
	handle *netlink.Handle
}

// openKernel opens the namespace of the calling thread.
func openKernel() (*kernelAddresses, error) {
	ns, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("open the node's network namespace: %w", err)
	}
	handle, err := netlink.NewHandleAt(ns)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open rtnetlink: %w", err), ns.Close())
	}
	return &kernelAddresses{ns: ns, handle: handle}, nil
}

func (k *kernelAddresses) close() {
	k.handle.Close()
	_ = k.ns.Close() // a descriptor for reading
}

// ipvsDevice holds the addresses of Services if kube-proxy runs in the mode IPVS.
const ipvsDevice = "kube-ipvs0"

// list returns all addresses except loopback ones and those of ipvsDevice, sorted.
func (k *kernelAddresses) list() ([]netip.Addr, error) {
	found, err := nldump.Retry(func() ([]netlink.Addr, error) { return k.handle.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	ipvs := 0
	if link, err := k.handle.LinkByName(ipvsDevice); err == nil {
		ipvs = link.Attrs().Index
	} else if !nldump.IsLinkGone(err) {
		return nil, fmt.Errorf("look for the device %s: %w", ipvsDevice, err)
	}
	var out []netip.Addr
	for _, f := range found {
		if f.IPNet == nil || f.LinkIndex == ipvs {
			continue
		}
		a, ok := netip.AddrFromSlice(f.IP)
		if a = a.Unmap(); ok && !a.IsLoopback() && !a.IsUnspecified() && !a.IsMulticast() {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out), nil
}

// changes returns a channel that gets a token after a change of addresses. The channel is
// closed when ctx ends, or when the kernel's messages can no longer be read.
func (k *kernelAddresses) changes(ctx context.Context) (<-chan struct{}, error) {
	updates := make(chan netlink.AddrUpdate, 64)
	done := make(chan struct{})
	err := netlink.AddrSubscribeWithOptions(updates, done, netlink.AddrSubscribeOptions{Namespace: &k.ns, ErrorCallback: func(error) {}})
	if err != nil {
		return nil, fmt.Errorf("follow the node's addresses: %w", err)
	}
	out := make(chan struct{}, 1)
	go func() {
		defer close(out)
		stop := context.AfterFunc(ctx, func() { close(done) })
		defer func() {
			if stop() {
				close(done)
			}
		}()
		for range updates { // closed by the library on an error and after done
			wait.Signal(out)
		}
	}()
	return out, nil
}

func routable(all []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() })
}
