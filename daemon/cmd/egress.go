package cmd

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/pflag"

	egresscell "github.com/weirnet/weir/pkg/egress/cell"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/router"
	"github.com/weirnet/weir/pkg/util/startup"
)

// egressSettings are those of the egress gateway.
type egressSettings struct {
	on   bool
	port uint16
}

func (e *egressSettings) flags(fs *pflag.FlagSet) {
	fs.BoolVar(&e.on, "enable-egress-gateway", false,
		"enforce CiliumEgressGatewayPolicies, by which selected pods leave the cluster with a fixed address; the same on all nodes")
	fs.Uint16Var(&e.port, "egress-gateway-port", 8473,
		"with --enable-egress-gateway, the UDP port of the tunnel to the gateways, the same on all nodes")
}

// usedPort is 0 while the gateway is off.
func (e *egressSettings) usedPort() uint16 {
	if !e.on {
		return 0
	}
	return e.port
}

// validateEgress completes c.cluster.
func (c *Config) validateEgress() error {
	port, encryption := c.egress.port, c.encryptionPort()
	switch {
	case !c.egress.on:
		return nil
	case port == 0:
		return errors.New("egress-gateway-port: 0 is no port; give one such as 8473")
	case (c.cluster.Tunnel.On || c.Routing == "auto") && port == c.cluster.Tunnel.Port:
		return fmt.Errorf("egress-gateway-port: %d is the tunnel-port; give another one", port)
	case encryption != 0 && (port == encryption || port == encryption+1):
		return fmt.Errorf("egress-gateway-port: encryption uses %d; give another port", port)
	}
	c.cluster.Egress = kernel.Rules(port)
	return nil
}

func (c *Config) egressModule() startup.Module {
	inside := slices.Clone(c.cluster.PodCIDRs)
	for _, g := range c.routers.Grants {
		inside = append(inside, g.Prefix)
	}
	unmasqueraded := c.cluster.NonMasquerade
	if !c.cluster.Masquerade {
		unmasqueraded = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	}

	server := c.kubernetes.client
	if c.chained.On { // the other plugin may obey the policies
		server = nil
	}
	return egresscell.Config{On: c.egress.on, Kubernetes: server, Settings: router.Settings{
		Node:          c.NodeName,
		Port:          c.egress.port,
		Pools:         c.cluster.Pools,
		Inside:        inside,
		Unmasqueraded: unmasqueraded,
		UnderlayIPv6:  c.cluster.Tunnel.IPv6,
		StateDir:      c.StateDir,
	}}.Module()
}
