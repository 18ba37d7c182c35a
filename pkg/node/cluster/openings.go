package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// portStep keeps the default of the node's firewall from dropping the tunnel's packets, and the calls of pods to the API server.
// If it cannot, the administrator may have opened the tunnel's port. Only a packet that arrives afterwards shows that.
func (c *Cluster) portStep() upkeep.Step {
	const code = "tunnel-port"
	var (
		opened   []filter.Opening
		isClean  bool   // a node without openings reads its firewall only once
		isFailed bool   // the last attempt has left a chain without its rule
		received uint64 // by the tunnel, until the first such attempt
		isSilent bool   // none has arrived since
	)
	return upkeep.Step{Name: "Ports of the node", Topic: upkeep.TopicFilter, Codes: []string{code},
		Due: func() bool { return isSilent || !slices.Equal(opened, c.openings()) },
		Ensure: func(ctx context.Context) (r upkeep.Result, _ error) {
			opened = c.openings()
			if !c.planned || (isClean && len(opened) == 0) {
				return r, nil
			}

			failure := filter.OpenPorts(ctx, opened)
			isClean = failure == nil && len(opened) == 0

			device, err := tunnel.Find()
			if !isFailed {
				received = device.Received()
			}
			isFailed = failure != nil && len(c.tunnelOpenings()) > 0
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
		Undo: func(ctx context.Context) error { return filter.OpenPorts(ctx, nil) },
		List: filter.InputRules,
	}
}

func (c *Cluster) openings() []filter.Opening {
	return append(c.tunnelOpenings(), c.apiServerOpenings()...)
}

// tunnelOpenings returns none while another device has the port, because that may trust any sender.
func (c *Cluster) tunnelOpenings() (out []filter.Opening) {
	t := c.cfg.Tunnel
	if !t.On || !c.cfg.OpenFirewall || errors.As(c.tunnelErr, &tunnel.OtherDeviceError{}) {
		return nil
	}
	for _, a := range c.kernel.local {
		out = append(out, filter.Opening{To: netip.AddrPortFrom(a, t.Port)})
	}
	return out
}

// apiServerOpenings admits the pods that call an API server on this node with their own addresses.
// Those that come with the address of their node pass where its kubelet does.
func (c *Cluster) apiServerOpenings() (out []filter.Opening) {
	if !c.cfg.OpenFirewall || !c.planned {
		return nil
	}
	service, _, found := c.tables.Services.Get(c.tables.DB.ReadTxn(), tables.ServiceByKey.Query("default/kubernetes"))
	if !found {
		return nil
	}

	links := []string{link.HostPrefix}
	if c.cfg.Tunnel.On && c.cfg.tunnelsNodeCalls() {
		links = append(links, tunnel.Name)
	}
	for _, slice := range service.Slices {
		for _, a := range slice.Addresses {
			if !c.kernel.has(a) {
				continue
			}
			for _, port := range slice.Ports {
				for _, name := range links {
					out = append(out, filter.Opening{To: netip.AddrPortFrom(a, port.Port), Links: name})
				}
			}
		}
	}
	return out
}
