package preflight

import (
	"context"
	"fmt"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// bridgeNetfilter checks that netfilter sees bridged packets. A request to a Service is routed, but
// the answer of a backend on the same bridge is not.
func bridgeNetfilter(_ context.Context, r *Result) error {
	r.Seen = "netfilter sees the packets between pods"
	links, err := nldump.Links()
	hasVeths := map[int]bool{}
	for _, l := range links {
		if l.Type() == "veth" {
			hasVeths[l.Attrs().MasterIndex] = true
		}
	}

	for _, l := range links {
		if l.Type() != "bridge" || !hasVeths[l.Attrs().Index] || l.Attrs().Name == "docker0" {
			continue
		}
		for _, name := range []string{"bridge-nf-call-iptables", "bridge-nf-call-ip6tables"} {
			if value("/proc/sys/net/bridge/"+name) != "1" {
				problem := fmt.Sprintf("%s is off, so a firewall may drop connections to Services with a backend on the bridge %s", name, l.Attrs().Name)
				r.fail(problem, "modprobe br_netfilter; sysctl -w net.bridge."+name+"=1")
			}
		}
	}
	return err
}
