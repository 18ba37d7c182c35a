package cmd

import (
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/loadbalancer"
)

// exposure holds the settings for the outside clients of Services.
type exposure struct {
	nodePortAddresses, externalIPs []string
	permit                         loadbalancer.Permissions
	healthPort                     uint16
	snatForwarded                  bool
}

func (e *exposure) flags(fs *pflag.FlagSet) {
	const full = "with --kube-proxy-replacement=full, "
	fs.StringSliceVar(&e.nodePortAddresses, "nodeport-addresses", nil, full+"prefixes of further addresses of the node that serve node ports, beside those of its Node object")
	fs.BoolVar(&e.permit.OpenNodePorts, "nodeport-ignore-source-ranges", false, full+"do not apply loadBalancerSourceRanges to node ports; for load balancers that connect from their own addresses")
	fs.StringSliceVar(&e.externalIPs, "external-ips-on-nodes", nil, full+"prefixes of the addresses of nodes that Services may have as externalIPs; their authors can then take over the ports of these addresses")
	fs.Uint16Var(&e.healthPort, "lb-health-port", 10256, full+"the port at which load balancers check the node, as with kube-proxy; 0: none")
	fs.BoolVar(&e.snatForwarded, "snat-forwarded-clients", false, "with an API server and kube-proxy, give the clients that kube-proxy masquerades a source that policies take for world, instead of the node's address; all nodes must know this setting; it is ignored where keep-local-store takes effect")
}

func (e *exposure) validate() (err error) {
	if e.permit.NodePortAddresses, err = parsePrefixes("nodeport-addresses", e.nodePortAddresses); err != nil {
		return err
	}
	e.permit.ExternalIPsOnNodes, err = parsePrefixes("external-ips-on-nodes", e.externalIPs)
	return err
}

// balancerHealthPort is 0 if health-addr has the port, and so answers the load balancers too.
func (c *Config) balancerHealthPort() uint16 {
	if c.exposure.healthPort == c.kubernetes.healthAt.Port() {
		return 0
	}
	return c.exposure.healthPort
}
