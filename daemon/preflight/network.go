package preflight

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
)

func (n Node) pools() (out []netip.Prefix) {
	for _, p := range n.Pools {
		out = append(out, p.Prefix)
	}
	return out
}

func (n Node) ipv6() bool {
	return slices.ContainsFunc(n.pools(), func(p netip.Prefix) bool { return p.Addr().Is6() })
}

func (n Node) mtu(_ context.Context, r *Result) error {
	defaults, err := route.Defaults()
	if err != nil {
		return err
	}
	var uplinks []string
	for _, d := range defaults {
		if d.Link != "" {
			uplinks = append(uplinks, d.Link)
		}
	}
	least, err := link.LeastMTU(uplinks)
	switch {
	case least == 0:
		r.Seen = "there is no default route to compare with"
	case n.MTU > least:
		r.warn(fmt.Sprintf("pods get the MTU %d, but the uplink has only %d, so large packets may be lost", n.MTU, least), fmt.Sprintf("start the agent with --mtu=%d", least))
	default:
		r.Seen = fmt.Sprintf("the packets of pods fit the uplink's %d bytes", least)
	}
	return err
}

func (n Node) forwarding(_ context.Context, r *Result) error {
	r.Seen = "on"
	for _, s := range sysctl.NodeSettings(len(n.Pools) != 1 || !n.ipv6(), n.ipv6()) {
		if err := unix.Access("/proc/sys/"+s.Name, unix.W_OK); err != nil {
			r.fail("the agent cannot set "+s.Name+": "+err.Error(), "mount -o remount,rw /proc/sys, or use a privileged container")
		} else if value("/proc/sys/"+s.Name) != s.Value {
			r.Seen = "off; the agent turns it on"
		}
	}
	if n.ipv6() && value("/proc/sys/net/ipv6/conf/default/disable_ipv6") != "0" {
		r.fail("there is an IPv6 pool, but IPv6 is off", "sysctl -w net.ipv6.conf.all.disable_ipv6=0, and boot without ipv6.disable=1")
	}
	return nil
}

func (n Node) packetFilter(ctx context.Context, r *Result) error {
	if err := nft.With(ctx, func(nft.Conn) error { return nil }); err != nil && n.Nftables {
		r.fail("masquerade, strict-sources and the tunnel need nftables: "+err.Error(), "modprobe nf_tables, and run this as root")
	}
	pools := n.pools()
	if len(pools) == 0 {
		pools = []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0)}
	}
	s, err := filter.Look(ctx, pools, link.HostPrefix)
	if s.Unseen != "" {
		r.warn(s.Unseen, "run weir-agent preflight as root")
	}
	r.Seen = "no forward chain drops the packets of pods"
	for _, rules := range filter.ByChain(s.Missing) {
		chain := rules[0].Chain
		text := "forwarded packets are dropped by " + chain.String()
		obstacle := text + ", and " + chain.Obstacle()
		switch {
		case !n.AcceptForward:
			r.Seen = text + "; accept-forward is off, so its rules decide what pods may reach"
		case chain.Writable():
			r.Seen = text + "; the agent adds rules for its pods"
		case len(n.Pools) == 0:
			r.warn(obstacle, "accept the pods' packets in the host's firewall, unless a rule accepts the pod network")
		default:
			r.fail(obstacle, filter.Remedy(rules))
		}
	}
	return err
}

// pluginLinks are links that other network plugins make.
var pluginLinks = []string{"cni0", "flannel.1", "cilium_host", "vxlan.calico", "weave", "kube-bridge", "antrea-gw0"}

func (n Node) otherCNI(_ context.Context, r *Result) error {
	r.Seen = "no other plugin is in the way"
	for _, name := range pluginLinks {
		if hasLink(name) {
			r.warn("the link "+name+" belongs to another network plugin, whose pods Weir does not protect", "follow https://weirnet.github.io/weir/migrate/#node-by-node and at the end run: ip link delete "+name)
		}
	}
	path, err := n.OtherCNI()
	if path != "" {
		r.warn("a kubelet's runtime uses "+path+", which sorts before Weir's configuration", "start the agent with --cni-exclusive, or run: mv "+path+" "+path+".off")
	}
	return err
}

func hasLink(name string) bool {
	mtu, _ := link.LeastMTU([]string{name})
	return mtu > 0
}

func (n Node) prefixes(ctx context.Context, r *Result) error {
	if r.Seen = fmt.Sprint("no link of the node uses ", n.pools()); len(n.Pools) == 0 {
		r.Seen = "not checked, because Kubernetes has not assigned them yet"
	}
	found, err := upkeep.Overlaps(n.Pools, n.AllowOverlap, func([]netip.Addr) {}).Ensure(ctx)
	if r.Problems = found.Warnings; err != nil {
		r.fail(err.Error(), "ip route shows the prefixes in use")
	}
	for _, p := range n.Pools {
		if i := slices.IndexFunc(n.Services, p.Prefix.Overlaps); i >= 0 {
			r.fail(fmt.Sprintf("%s %s overlaps service-cidrs %s", p.Setting, p.Prefix, n.Services[i]), "choose another --"+p.Setting)
		}
	}
	return nil
}

func (n Node) ports(_ context.Context, r *Result) error {
	if agent, err := net.DialTimeout("unix", n.Socket, time.Second); err == nil {
		r.Seen = "not checked, because an agent runs; see weir status"
		return agent.Close()
	}
	r.Seen = "free"
	for _, setting := range slices.Sorted(maps.Keys(n.Listen)) {
		addr := n.Listen[setting]
		if !addr.IsValid() {
			continue
		}
		l, err := net.Listen("tcp", addr.String())
		if err != nil {
			r.fail(setting+": "+err.Error(), "choose another address, or stop "+cmp.Or(PortOwner(addr.Port()), "the owner that ss -ltnp shows"))
			continue
		}
		l.Close()
	}
	return nil
}
