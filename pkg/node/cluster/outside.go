package cluster

import (
	"context"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/node/outside"
)

// outsideStep maintains the programs for outside traffic. bypassStep then attaches the one that jumps to them.
func (c *Cluster) outsideStep() upkeep.Step {
	ensure := func(ctx context.Context) (upkeep.Result, error) {
		b := c.bypass.Load()
		if b == nil || b.Exits == nil || !c.planned {
			return upkeep.Result{}, nil
		}

		var podPrefixes []netip.Prefix
		for _, p := range paths(c.nodes) {
			podPrefixes = append(podPrefixes, p.Prefix)
		}
		var masqueraded []netip.Prefix
		if c.cfg.Masquerade {
			masqueraded = c.cfg.Pools
		}

		return b.Exits.Ensure(ctx, outside.Settings{
			Mode:        c.cfg.OutsideTraffic,
			HostRouting: c.cfg.Bypass,
			Encrypted:   c.cfg.Encryption.Active(),
			Masqueraded: masqueraded,
			PodsReady:   c.cfg.OutsideTraffic == outside.Bypass && b.Ready(),
			PodPrefixes: podPrefixes,
		})
	}
	return upkeep.Step{Name: "Programs for outside traffic", Codes: []string{outside.Code}, Ensure: ensure}
}

// addOuterDevices adds the index of each Ethernet device with an address, by which outside traffic may arrive.
func addOuterDevices(uplinks map[int]bool) error {
	addresses, err := link.Addresses()
	for _, a := range addresses {
		if a.Device.Ethernet && !strings.HasPrefix(a.Device.Name, link.HostPrefix) {
			uplinks[a.Device.Index] = true
		}
	}
	return err
}
