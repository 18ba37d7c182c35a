package cmd

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/node/routingmode"
	"github.com/weirnet/weir/pkg/util/settings"
)

// clusterFlags declares the settings for traffic that leaves the node or goes to a Service.
func (c *Config) clusterFlags(fs *pflag.FlagSet) {
	fs.StringVar(&c.Routing, "routing", "off", "how pods reach the pods of other nodes: native (routed as they are, by spec.podCIDRs of the Node objects), vxlan (through a tunnel between the nodes), auto (as the other nodes; needs the chart) or off (a single node)")
	fs.Uint16Var(&c.cluster.Tunnel.Port, "tunnel-port", 8472, "with --routing=vxlan, the UDP port of the tunnel, the same on all nodes")
	fs.StringVar(&c.TunnelUnderlay, "tunnel-underlay", "ipv4", "with --routing=vxlan, the outer family between nodes that both have addresses of both: ipv4 or ipv6")
	fs.IntVar((*int)(&c.cluster.Tunnel.Table), "tunnel-route-table", 87, "with --routing=vxlan, the routing table for packets from pods to the addresses of other nodes")
	fs.BoolVar(&c.cluster.DirectRoutes, "auto-direct-node-routes", true, "with --routing=native, keep routes to the pods of the nodes that share a link with this one; false: the network or a routing daemon has the routes")
	fs.BoolVar(&c.cluster.StrictSources, "strict-sources", true, "with --routing=native, drop packets from the pod prefix of a node on the same link unless they come from that node's MAC, or from one by which it answers pings; with vxlan, drop them unless they come through the tunnel")
	fs.StringVar(&c.HostRouting, "host-routing", "bpf", "with strict sources and direct routes or a tunnel, the way of TCP and UDP between pods of two nodes: bpf (around netfilter and routing rules, which is faster; not while the node has IPsec policies) or stack (through them)")
	fs.StringVar((*string)(&c.cluster.OutsideTraffic), "outside-traffic", "stack", "the way of TCP and UDP between pods and hosts outside the cluster: stack (the node's firewall sees every packet), shortcut (it judges each new connection, and the other packets take a faster way) or bypass (like shortcut, but with --kube-proxy-replacement=full, TCP to the local backend of a Service skips the firewall)")
	fs.DurationVar(&c.NodeProbe, "node-probe", 0, "with --routing, how often the paths to other nodes are probed by ICMP and TCP, such as 1m; 0: never")
	fs.StringVar(&c.Masquerade, "masquerade", "off", "nftables (packets from pods to the outside of the cluster get the node's address) or off")
	fs.BoolVar(&c.cluster.Persistent, "masquerade-persistent", false, "masquerade with the nftables flag persistent")
	fs.StringSliceVar(&c.NonMasquerade, "non-masquerade-cidrs", nil, "prefixes outside the cluster that see the addresses of pods in spite of --masquerade")
	fs.StringSliceVar(&c.podCIDRs, "pod-cidrs", nil, "prefixes of all pods of the cluster, beside spec.podCIDRs of the Node objects; an address in them that no known pod has is unknown-pod, not world")
	fs.StringSliceVar(&c.routerPods, "router-pods", nil, "prefixes that a pod may send from and that are routed to it, each as NAMESPACE/POD=PREFIX or NAMESPACE/KIND/NAME=PREFIX, such as vpn/deployment/gateway=10.8.0.0/24; the same on all nodes")
	fs.StringSliceVar(&c.ServiceCIDRs, "service-cidrs", nil, "prefixes of the cluster IPs that Weir balances for pods, such as 10.96.0.0/12; those of an API server are added; empty: Weir balances no Services; weir config set changes it at run time")
	fs.StringVar(&c.Replacement, "kube-proxy-replacement", "pods", "the clients for which Weir balances Services: pods (kube-proxy may serve the others) or full (also outside clients, and host ports; it turns --socket-lb on)")
	c.exposure.flags(fs)
	c.egress.flags(fs)
	fs.BoolVar(&c.SocketLB, "socket-lb", false, "balance Services for the node's own processes and hostNetwork pods too, by hooks on their sockets; not needed beside kube-proxy")
	fs.StringVar(&c.CgroupRoot, "cgroup-root", "/sys/fs/cgroup", "with --socket-lb, the root of the host's cgroup v2 hierarchy, or the directory that has it as unified")
}

// validateCluster completes c.cluster and c.services. The pools must have been parsed.
func (c *Config) validateCluster() (err error) {
	s := &c.cluster
	s.MultiNode = c.Routing == routingmode.Native || c.Routing == routingmode.VXLAN || c.Routing == routingmode.Auto
	s.Masquerade, s.Table, s.MTU = c.Masquerade == "nftables", route.Table(c.RouteTable), c.MTU
	// An unquoted off in the configuration file is read as false.
	if !s.MultiNode && c.Routing != "off" && c.Routing != "false" {
		return fmt.Errorf("routing: %q is not supported; give auto, native, vxlan or off", c.Routing)
	}
	if c.Routing == routingmode.Auto && !c.kubernetes.on() {
		return errors.New("routing: auto reads the cluster's mode from the API server; give kubeconfig or in-cluster too, or give native or vxlan")
	}
	if err := c.validateTunnel(); err != nil {
		return err
	}
	if c.NodeProbe != 0 && c.NodeProbe < 100*time.Millisecond {
		return fmt.Errorf("node-probe: %s is shorter than 100ms; give 0 for no probes", c.NodeProbe)
	}
	if !s.Masquerade && c.Masquerade != "off" && c.Masquerade != "false" {
		return fmt.Errorf("masquerade: %q is not known; give nftables or off", c.Masquerade)
	}
	if s.Bypass = c.HostRouting == "bpf"; !s.Bypass && c.HostRouting != "stack" {
		return fmt.Errorf("host-routing: %q is not known; give bpf or stack", c.HostRouting)
	}
	if err := s.OutsideTraffic.Check(); err != nil {
		return err
	}
	if s.NodePorts = c.Replacement == "full"; !s.NodePorts && c.Replacement != "pods" {
		return fmt.Errorf("kube-proxy-replacement: %q is not known; give pods or full", c.Replacement)
	}
	c.SocketLB = c.SocketLB || s.NodePorts
	s.KubeProxy = !s.NodePorts && c.kubernetes.on()
	s.Chained = c.chained
	s.OpenFirewall = c.AcceptForward
	s.Pools = nil // the settings are validated again when the API server has completed them
	for _, p := range []netip.Prefix{c.pool.v4, c.pool.v6} {
		if p.IsValid() {
			s.Pools = append(s.Pools, p)
		}
	}
	if s.NonMasquerade, err = parsePrefixes("non-masquerade-cidrs", c.NonMasquerade); err != nil {
		return err
	}
	if s.PodCIDRs, err = parsePrefixes("pod-cidrs", c.podCIDRs); err != nil {
		return err
	}
	if c.routers.Grants, err = routerpod.Parse(c.routerPods); err != nil {
		return fmt.Errorf("router-pods: %w", err)
	}
	c.services, err = parsePrefixes("service-cidrs", c.ServiceCIDRs)
	c.routers.Ranges = slices.Concat(s.Pools, s.PodCIDRs, c.services)
	if c.exposure.forwarding == "direct" && c.Replacement != "full" {
		return errors.New("lb-forwarding: direct has no effect while kube-proxy serves the load balancers; set kube-proxy-replacement to full")
	}
	return errors.Join(err, c.exposure.validate(), c.validateAnnounceTable(), c.validateEncryption(), c.validateEgress())
}

func (c *Config) validateTunnel() error {
	t := &c.cluster.Tunnel
	t.On, t.IPv6 = c.Routing == "vxlan", c.TunnelUnderlay == "ipv6"
	t.ReplacesPlugins = c.CNIExclusive && c.kubernetes.on()
	switch {
	case !t.On && c.Routing != "auto":
	case !t.IPv6 && c.TunnelUnderlay != "ipv4":
		return fmt.Errorf("tunnel-underlay: %q is not known; give ipv4 or ipv6", c.TunnelUnderlay)
	case t.Port == 0:
		return errors.New("tunnel-port: 0 is no port; give one such as 8472")
	case t.Table < 1 || t.Table > 252 || t.Table == c.cluster.Table:
		return fmt.Errorf("tunnel-route-table: %d cannot be used; give a table from 1 to 252 that differs from route-table", t.Table)
	}
	return nil
}

func parsePrefixes(setting string, texts []string) ([]netip.Prefix, error) {
	out, err := settings.ParsePrefixes(strings.Join(texts, ","))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	return out, nil
}
