package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
)

// tunnelPortStep keeps the default of the node's firewall from dropping the tunnel's packets.
// If it cannot, the administrator may have opened the port. Only a packet that arrives afterwards shows that.
func (c *Cluster) tunnelPortStep() upkeep.Step {
	const code = "tunnel-port"
	var (
		opened   []netip.AddrPort
		isClean  bool   // a node without the tunnel reads its firewall only once
		isFailed bool   // the last attempt has left a chain without its rule
		received uint64 // by the tunnel, until the first such attempt
		isSilent bool   // none has arrived since
	)
	return upkeep.Step{Name: "Port of the tunnel", Topic: upkeep.TopicFilter, Codes: []string{code},
		Due: func() bool { return isSilent || !slices.Equal(opened, c.endsToOpen()) },
		Ensure: func(ctx context.Context) (r upkeep.Result, _ error) {
			opened = c.endsToOpen()
			if !c.planned || (isClean && len(opened) == 0) {
				return r, nil
			}

			failure := filter.OpenTunnel(ctx, opened)
			isClean = failure == nil && len(opened) == 0

			device, err := tunnel.Find()
			if !isFailed {
				received = device.Received()
			}
			isFailed = failure != nil && len(opened) > 0
			isSilent = isFailed && device.Received() == received

			if isSilent && slices.ContainsFunc(c.nodes, func(n Node) bool { return !n.Local }) {
				r.Warnings = []health.Warning{{
					Code: code,
					Text: "no packet has arrived through the tunnel, and the node's firewall may drop them: " + failure.Error(),
					Next: "open the tunnel's UDP port yourself, as in https://weirnet.github.io/weir/kubernetes/#firewall-ports",
				}}
			}
			return r, err
		},
		Undo: func(ctx context.Context) error { return filter.OpenTunnel(ctx, nil) },
		List: filter.TunnelRules,
	}
}

// endsToOpen returns none while another device has the port, because that may trust any sender.
func (c *Cluster) endsToOpen() (ends []netip.AddrPort) {
	t := c.cfg.Tunnel
	if !t.On || !t.OpenFirewall || errors.As(c.tunnelErr, &tunnel.OtherDeviceError{}) {
		return nil
	}
	for _, a := range c.kernel.local {
		ends = append(ends, netip.AddrPortFrom(a, t.Port))
	}
	return ends
}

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
