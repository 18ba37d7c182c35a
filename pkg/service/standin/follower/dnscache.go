package follower

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
)

// linger is how long an address stays after it has left the node. A cache removes its device while it
// restarts, and the first queries after its return must not wait for the agent.
const linger = time.Minute

// dnsCache finds the addresses of the node's DNS cache.
type dnsCache struct {
	devices map[string][]netip.Addr
	present []netip.Addr
	gone    map[netip.Addr]time.Time // until when each still counts
}

// CacheAddresses returns the cluster IPs of DNS that the node has, the link-local addresses beside them, and all
// addresses of a cache's own device: nodelocaldns, or localdns on AKS.
func CacheAddresses(devices map[string][]netip.Addr, services []*workload.Service) []netip.Addr {
	isClusterDNS := func(a netip.Addr) bool {
		return slices.ContainsFunc(services, func(s *workload.Service) bool { return standin.ServesDNS(s) && slices.Contains(s.ClusterIPs, a) })
	}

	var now []netip.Addr
	for device, addrs := range devices {
		ofCache := strings.HasSuffix(device, "localdns")
		if !ofCache && !slices.ContainsFunc(addrs, isClusterDNS) {
			continue
		}
		for _, a := range addrs {
			if ofCache || isClusterDNS(a) || a.IsLinkLocalUnicast() {
				now = append(now, a)
			}
		}
	}
	slices.SortFunc(now, netip.Addr.Compare)
	return now
}

// addresses includes those that linger.
func (c *dnsCache) addresses(services []*workload.Service) []netip.Addr {
	now := CacheAddresses(c.devices, services)
	if c.gone == nil {
		c.gone = map[netip.Addr]time.Time{}
	}
	for _, a := range c.present {
		c.gone[a] = time.Now().Add(linger)
	}
	maps.DeleteFunc(c.gone, func(a netip.Addr, until time.Time) bool { return slices.Contains(now, a) || time.Now().After(until) })
	c.present = now

	all := slices.AppendSeq(slices.Clone(now), maps.Keys(c.gone))
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

func (c *dnsCache) lingers() bool { return len(c.gone) > 0 }

func (c *dnsCache) hasExpired() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.gone)), time.Now().After)
}

// ReadDevices fits Config.Devices. It leaves out the link-local addresses of IPv6, which every device has, and
// the Services that kube-proxy puts on a device in the mode IPVS.
func ReadDevices() (map[string][]netip.Addr, error) {
	found, err := nldump.Retry(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}

	byIndex := map[int][]netip.Addr{}
	for _, entry := range found {
		a, _ := netip.AddrFromSlice(entry.IP)
		if a.Unmap().Is4() || a.IsGlobalUnicast() {
			byIndex[entry.LinkIndex] = append(byIndex[entry.LinkIndex], a.Unmap())
		}
	}

	devices := map[string][]netip.Addr{}
	for index, addrs := range byIndex {
		link, err := netlink.LinkByIndex(index)
		switch {
		case nldump.IsLinkGone(err):
		case err != nil:
			return nil, fmt.Errorf("look for the device of the address %s: %w", addrs[0], err)
		case link.Attrs().Name != "kube-ipvs0":
			devices[link.Attrs().Name] = addrs
		}
	}
	return devices, nil
}
