package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"

	"github.com/weirnet/weir/daemon/preflight"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node/routingmode"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (c *Config) preflight() preflight.Node {
	n := preflight.Node{
		BPFRoot: c.BPFRoot, RunDir: c.RunDir, StateDir: c.StateDir, DataDir: c.DataDir, Socket: c.SocketPath, Services: c.services, MTU: c.MTU,
		Listen:     map[string]netip.AddrPort{"prometheus-serve-addr": c.metrics, "flow-metrics-addr": c.flowsAt, "hubble-listen-address": c.Observer.addr, "health-addr": c.kubernetes.healthAt},
		Nftables:   c.cluster.Masquerade || c.cluster.Tunnel.On || c.cluster.MultiNode && c.cluster.StrictSources,
		Kubernetes: c.kubernetes.on(), AllowOverlap: c.AllowPoolOverlap, AcceptForward: c.AcceptForward, Chained: c.chained.On,
		OtherCNI: func() (string, error) {
			if c.CNIExclusive {
				return "", nil
			}
			return api.Conflist{Dir: cmp.Or(c.CNIConfDir, "/etc/cni/net.d")}.ShadowedBy()
		},
	}
	for _, p := range []upkeep.Pool{c.node("").IPv4, c.node("").IPv6} {
		if p.Prefix.IsValid() {
			n.Pools = append(n.Pools, p)
		}
	}
	if !c.cluster.MultiNode {
		n.MTU = cmp.Or(c.MTU, 1500)
	}
	if c.SocketLB {
		n.CgroupRoot = c.CgroupRoot
	}
	return n
}

// runPreflight prints a line for each check, and returns an error if one failed.
func runPreflight(c *Config, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("preflight tries features of the kernel: run it as root")
	}
	const line = "%-5s %-17s %s\n"
	failed := 0
	if c.Routing == routingmode.Auto {
		if err := c.assumeRouting(newLogger(c, out)); err != nil {
			return err
		}
	}
	n := c.preflight()
	n.Tunnel = c.cluster.Tunnel.On // a running agent does not repeat this warning, because most nodes can ignore it
	n.TunnelPort = c.cluster.Tunnel.Port
	n.Encryption = c.cluster.Encryption.Mode.On()
	n.NeedsLooseFilter = n.Encryption || (n.Tunnel && !c.cluster.KubeProxy)
	for _, r := range n.Check(context.Background()) {
		if len(r.Problems) == 0 {
			fmt.Fprintf(out, line, "ok", r.Name, r.Seen)
		}
		for _, p := range r.Problems {
			verdict := "warn"
			if p.Breaks != health.BreaksNothing {
				verdict = "FAIL"
				failed++
			}
			fmt.Fprintf(out, line+line, verdict, r.Name, p.Text, "", "", "next: "+p.Next)
		}
	}
	refusals := errors.Join(c.checkVersions(), c.checkOtherPlugin(), c.checkPodCIDRs())
	if failed > 0 {
		return errors.Join(fmt.Errorf("preflight: %s must be solved; see the lines with FAIL", spell.Count(failed, "problem")), refusals)
	}
	return refusals
}
