//go:build soak

package l7

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// lastNodeWide is the last release whose DNS answers counted for all pods.
const lastNodeWide = "0cac2f1c"

// Agent and proxy change between that release and this tree, alone and together.
func TestLearnedAddressesOutliveEachChangeOfRelease(t *testing.T) {
	env, former := testutils.Kernel(t, testutils.Tool("ip")), box.FormerBinaries(t, lastNodeWide)
	w := startNode(t, env.BPFRoot, former, rules)
	routeSites(t, w.n1)
	eventually(t, func() error { return http1.once(w.client.Netns, at(w.near, 0, portBoth), "ok") })
	var learned []netip.Addr
	reach := func(addr netip.Addr) error {
		return http1.once(w.client.Netns, netip.AddrPortFrom(addr, portNamed), "any")
	}
	learnAndReach := func(_ int, word string) error {
		if word != "ok" {
			return dnsUDP.once(w.client.Netns, at(w.near, 0, 53), word)
		}
		addr := site(len(learned)%4000, 0)
		if _, err := resolve(w.client, "udp", at(w.near, 0, 53), nameOf(addr, "ok"), 0); err != nil {
			return err
		}
		learned = append(learned, addr)
		return reach(addr)
	}
	require.NoError(t, learnAndReach(0, "ok"))

	agents := map[bool]string{false: filepath.Join(former, "weir-agent"), true: box.Binary(t, "weir-agent")}
	proxies := map[bool]string{false: filepath.Join(former, "real", "weir-proxy"), true: box.Binary(t, "weir-proxy")}
	newProxy, handOvers := false, 0
	for i, step := range []struct {
		name         string
		agent, proxy bool // are new
	}{
		{"upgrade both", true, true},
		{"old proxy", true, false},
		{"upgrade the proxy", true, true},
		{"old agent", false, true},
		{"upgrade the agent", true, true},
		{"downgrade both", false, false},
	} {
		if step.proxy != newProxy {
			newProxy, handOvers = step.proxy, handOvers+1
		}
		t.Log(step.name)
		underLoad(t, 1, func() {
			w.n1.Record.Agent = agents[step.agent]
			w.restartAgent(t, "--proxy="+proxies[step.proxy])
			until(t, "the proxy takes over", func() bool { return strings.Count(w.proxyLog(), "took over") == handOvers })
			until(t, "answers count for single pods exactly if both are new", func() bool {
				probe := site(5000+i, 0)
				_, err := resolve(w.client, "udp", at(w.near, 0, 53), nameOf(probe, "ok"), 0)
				if step.agent && step.proxy {
					return err == nil && isOpen(t, w.n1, probe)
				}
				return err == nil && (!step.agent && !step.proxy || len(openAddresses(t, w.n1)) == 0)
			})
		}, append(w.newConnections(), learnAndReach)...)
		for _, addr := range learned {
			require.NoError(t, reach(addr), step.name)
		}
	}
}
