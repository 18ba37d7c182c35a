package cmd

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/neighbor"
)

// checkDevices finds the devices without an address on which this node would answer, so that the agent
// serves them too. It does so before the node owns an address, so a failover need not wait for the agent.
func (r *round) checkDevices() {
	lackIPv4 := map[string]bool{}
	for addr, a := range r.Addresses {
		for _, policy := range a.Policies {
			for _, d := range neighbor.Nearest(r.selected[policy], addr) {
				if len(d.Networks) == 0 && !slices.Contains(r.bareDevices, d.Name) {
					r.bareDevices = append(r.bareDevices, d.Name)
				}
				if addr.Is4() && !slices.ContainsFunc(d.Networks, func(n netip.Prefix) bool { return n.Addr().Is4() }) {
					lackIPv4[d.Name] = true
				}
			}
		}
	}
	slices.Sort(r.bareDevices)

	// On such a device, even the loose filter is strict.
	for name := range lackIPv4 {
		if filtersSources("all") || filtersSources(name) {
			r.warn(speaker.Problem{
				Subject: fmt.Sprintf("%s has no IPv4 address, so rp_filter drops each client whose route leads through another device", name),
				Fix:     "give it an address, or set rp_filter to 0 for it and for all",
			})
		}
	}
}

func filtersSources(device string) bool {
	text, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + device + "/rp_filter")
	return err == nil && strings.TrimSpace(string(text)) != "0"
}
