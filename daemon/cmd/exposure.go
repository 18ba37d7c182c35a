package cmd

import (
	"fmt"
	"math"
	"path/filepath"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

// exposure holds the settings for the outside clients of Services.
type exposure struct {
	nodePortAddresses, externalIPs []string
	permit                         loadbalancer.Permissions
	forwarding                     string
	healthPort                     uint16
	announceTable                  route.Table
	speaker                        bool
}

func (e *exposure) flags(fs *pflag.FlagSet) {
	const full = "with --kube-proxy-replacement=full, "
	fs.StringSliceVar(&e.nodePortAddresses, "nodeport-addresses", nil,
		full+"prefixes of further addresses of the node that serve node ports, beside those of its Node object")
	fs.BoolVar(&e.permit.OpenNodePorts, "nodeport-ignore-source-ranges", false,
		full+"do not apply loadBalancerSourceRanges to node ports; for load balancers that connect from their own addresses")
	fs.StringSliceVar(&e.externalIPs, "external-ips-on-nodes", nil,
		full+"prefixes of the addresses of nodes that Services may have as externalIPs; "+
			"their authors can then take over the ports of these addresses")
	fs.StringVar(&e.forwarding, "lb-forwarding", "snat",
		full+"how requests to a load balancer reach a pod on another node: snat, or direct, "+
			"which keeps the client's address (direct server return) and needs native routing on one link")
	fs.Uint16Var(&e.healthPort, "lb-health-port", 10256, full+"the port at which load balancers check the node, as with kube-proxy; 0: none")

	fs.IntVar((*int)(&e.announceTable), "announce-table", 0,
		"routing table that gets a route for each load balancer address that this node can serve, for a routing daemon to announce; 0: none")
	fs.BoolVar(&e.speaker, "speaker", false,
		"tell weir-speaker which addresses this node serves, and show its announcements; the chart value loadBalancer.enabled sets it")
}

func (e *exposure) validate() (err error) {
	e.permit.DirectForwarding = e.forwarding == "direct"
	if !e.permit.DirectForwarding && e.forwarding != "snat" {
		return fmt.Errorf("lb-forwarding: %q is not known; give snat or direct", e.forwarding)
	}
	if e.permit.NodePortAddresses, err = parsePrefixes("nodeport-addresses", e.nodePortAddresses); err != nil {
		return err
	}
	e.permit.ExternalIPsOnNodes, err = parsePrefixes("external-ips-on-nodes", e.externalIPs)
	return err
}

// speakerDir returns the folder that the agent shares with weir-speaker; empty: there is none.
func (c *Config) speakerDir() string {
	if !c.exposure.speaker {
		return ""
	}
	return filepath.Join(c.RunDir, "speaker")
}

// validateAnnounceTable refuses the tables by which packets are routed.
func (c *Config) validateAnnounceTable() error {
	var why string
	switch t := c.exposure.announceTable; {
	case t == 0:
		return nil
	case t < 0 || t > math.MaxUint32:
		why = "is not a table"
	case t >= unix.RT_TABLE_COMPAT && t <= unix.RT_TABLE_LOCAL:
		why = "is reserved by the kernel"
	case t == c.cluster.Table:
		why = "is the route-table"
	case t == c.cluster.Tunnel.Table:
		why = "is the tunnel-route-table"
	default:
		return nil
	}
	return fmt.Errorf("announce-table: %d %s; give an unused table, such as 179, or 0 for none", c.exposure.announceTable, why)
}

// balancerHealthPort is 0 if health-addr has the port, and so answers the load balancers too.
func (c *Config) balancerHealthPort() uint16 {
	if c.exposure.healthPort == c.kubernetes.healthAt.Port() {
		return 0
	}
	return c.exposure.healthPort
}
