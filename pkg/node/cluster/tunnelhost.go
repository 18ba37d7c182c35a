package cluster

import (
	"errors"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
)

// showMarksToFilter lets a strict reverse path filter of the uplinks see route.MainMark. The filter stays strict.
func (c *Cluster) showMarksToFilter() error {
	var settings []sysctl.Setting
	for _, name := range c.kernel.uplinks(c.nodes, c.kernel.local) {
		if sysctl.StrictRPFilter(name) && c.cfg.hasPool(false) {
			settings = append(settings, sysctl.Setting{Name: "net/ipv4/conf/" + name + "/src_valid_mark", Value: "1"})
		}
	}
	return sysctl.Set(settings)
}

// removeLeftover removes the device by which a replaced plugin holds the tunnel's port until the next boot.
// It waits until that plugin's last pod on this node has ended, and reports whether the device is gone.
func (c *Cluster) removeLeftover() bool {
	other, ok := errors.AsType[tunnel.OtherDeviceError](c.tunnelErr)
	if !ok || !other.OfPlugin() || !c.cfg.Tunnel.ReplacesPlugins || c.partial {
		return false
	}

	// After a failure, the warning for the tunnel asks the administrator to remove it.
	ours, err := c.cfg.Table.List()
	return err == nil && !c.hasForeignPod(ours) && other.Remove() == nil
}

// hasForeignPod reports whether a pod of this node has an address to which none of Weir's routes leads.
func (c *Cluster) hasForeignPod(ours []route.Route) bool {
	i := slices.IndexFunc(c.nodes, func(n Node) bool { return n.Local })
	if i < 0 {
		return true // its pods are not known either
	}

	for pod := range c.tables.Pods.All(c.tables.DB.ReadTxn()) {
		if pod.Node != c.nodes[i].Name || pod.HostNetwork || pod.Ended() || len(pod.IPs) == 0 {
			continue
		}
		if !slices.ContainsFunc(ours, func(r route.Route) bool { return r.Addr == pod.IPs[0] }) {
			return true
		}
	}
	return false
}
