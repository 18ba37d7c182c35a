//go:build soak

package twin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

const (
	egressScenarios = 60
	egressModes     = "native,tunnel+kube-proxy,encryption,bypass"
	egressPolicy    = `{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: out%d, annotations: {%s}}, spec: {
  selectors: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [a1, a2]}]}}],
  destinationCIDRs: [%q], egressGateway: {nodeSelector: {matchLabels: {role: egress}}, egressIP: %q}}}`
)

var (
	egressNetworks = [2]string{"198.18.0.0/16", "fd00:18::/32"}
	selectedPods   = []host{pods[0], pods[2]} // the second runs on the gateway
	unselectedPods = []host{pods[1], pods[3]}
)

// wayOut is the device of n2 that has the egress addresses.
type wayOut struct {
	name, device  string
	addrs, router [2]netip.Addr
	moves         bool // Weir moves the addresses between both nodes
}

var waysOut = []wayOut{
	{name: "uplink", device: "eth0", addrs: addrs("198.19.0.80", "fd00:19::80"), router: addrs("198.19.0.254", "fd00:19::fe")},
	{name: "second-uplink", device: "eth1", addrs: addrs("198.19.1.80", "fd00:19:1::80"), router: addrs("198.19.1.254", "fd00:19:1::fe")},
	{name: "tun", device: "tun0", addrs: addrs("198.19.1.80", "fd00:19:1::80"), router: addrs("198.19.1.254", "fd00:19:1::fe")},
	{name: "moves", device: "eth0", addrs: addrs("198.19.0.80", "fd00:19::80"), router: addrs("198.19.0.254", "fd00:19::fe"), moves: true},
}

func TestNoApplicationCanTellTheEgressGatewayFromPlainLinux(t *testing.T) {
	for _, out := range waysOut {
		t.Run(out.name, func(t *testing.T) {
			w := startEgressTwin(t, out)
			newScenario := newEgressScenario
			if out.moves {
				newScenario = newMovingScenario
				w.afterFirstPhase = func() { w.moveUnderLoad(out) }
			}

			for round, begin := 0, time.Now(); round < *rounds || time.Since(begin) < *duration/24; round++ {
				seed := *firstSeed + uint64(round)
				var scenarios []*scenario
				for i := range egressScenarios {
					if *only < 0 || *only == i {
						scenarios = append(scenarios, newScenario(seed, i))
					}
				}
				w.playRound(scenarios, seed%3 == 2)
			}
			w.finish()
		})
	}
}

func startEgressTwin(t *testing.T, out wayOut) *twin {
	w := startAPI(t)
	w.setRole(nodes[1], "egress")
	if out.moves {
		w.installSpeakerCRDs()
	}
	linux := w.addCluster(&cluster{mode: plainLinux})
	linux.addWayOut(out)
	linux.routeThroughNAT(out)

	chosen := strings.Split(cmp.Or(*modeNames, egressModes), ",")
	for _, m := range weirModes {
		if !slices.Contains(chosen, m.name) || m.isChained() || m.reference().name != plainLinux.name {
			continue
		}
		m.flags = append(slices.Clone(m.flags), "--enable-egress-gateway", fmt.Sprint("--speaker=", out.moves))
		c := w.addCluster(&cluster{mode: m, bin: filepath.Dir(box.Binary(t, "weir-agent"))})
		if out.moves {
			c.startSpeakers()
		} else {
			c.addWayOut(out)
		}
		c.applyEgressPolicies(out)
	}

	w.eachCluster(func(c *cluster) { c.awaitEgressAddresses(out) })
	return w
}

func (w *twin) setRole(n host, role string) {
	w.request(http.MethodPatch, "/api/v1/nodes/"+n.name, "metadata: {labels: {role: %s}}", role)
}

// newEgressScenario leads half of the scenarios through the gateway. The others show that it disturbs no other traffic.
func newEgressScenario(seed uint64, index int) *scenario {
	s := newScenario(seed, index, *maxIdle)
	if index%3 != 0 {
		r := rand.New(rand.NewPCG(^seed, uint64(index)))
		servers := oneOf(r, []host{outside, narrow}, []host{narrow, outside})
		s.client = oneOf(r, selectedPods[0], selectedPods[0], selectedPods[1], oneOf(r, unselectedPods...))
		s.backends, s.newcomer = servers[:1], servers[1]
	}

	// A node that forwards a client to an outside backend uses its own address, with or without a gateway.
	if s.client.isPod() && s.backends[0].node == 0 {
		for i, kind := range s.ways {
			if kind.balanced() || kind == hostPort {
				s.ways[i] = clusterIP
			}
		}
		s.local = false
	}
	return s
}

// addWayOut gives a further device a default route with a higher metric. The router drops its addresses on other links.
func (c *cluster) addWayOut(out wayOut) {
	// The address is deprecated, so that the node does not choose it for its own traffic.
	const addAddresses = "ip link set %s up; ip address add %s/24 dev %[1]s; ip address add %[3]s/64 dev %[1]s nodad preferred_lft 0"
	switch out.device {
	case "eth1":
		c.sh("router", "ip link add eth1 type veth peer eth1 netns %s", c.netns("n2"))
	case "tun0":
		box.JoinByTun(c.t, "tun0", c.netns("router"), c.netns("n2"))
	}
	c.sh("n2", addAddresses, out.device, out.addrs[0], out.addrs[1])
	if out.device == "eth0" {
		return
	}

	c.sh("router", addAddresses, out.device, out.router[0], out.router[1])
	for family, ip := range []string{"ip", "ip6"} {
		c.sh("n2", "ip route add default via %s metric 4096", out.router[family])
		c.sh("router", "nft 'table inet sources { chain c { type filter hook forward priority 0; iifname lan %s saddr %s drop; }; }'", ip, out.addrs[family])
	}
}

// routeThroughNAT is what an administrator would build: n1 routes the pod's connections into a tunnel, and n2 translates them.
func (c *cluster) routeThroughNAT(out wayOut) {
	c.sh("n2", "sysctl -qw net.ipv4.conf.%s.rp_filter=0", out.device)
	for i, n := range nodes {
		c.sh(n.name, `ip link add exit0 up type vxlan id 1 remote %s dstport 4789 dev eth0
			ip address add 169.254.0.%d/24 dev exit0; ip address add fe80::%[2]d/64 dev exit0
			sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.exit0.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0`, nodes[1-i].addrs[0], n.node)
	}

	c.sh("n1", "nft insert rule inet pods out oifname exit0 accept") // no masquerading
	for family, ip := range []string{"ip", "ip6"} {
		hops := map[string]string{
			"n1": []string{"169.254.0.2", "fe80::2"}[family] + " dev exit0",
			"n2": out.router[family].String(),
		}
		for node, hop := range hops {
			flag := []string{"-4", "-6"}[family]
			c.sh(node, "ip %s route add default via %s table 200", flag, hop)
			for _, pod := range selectedPods {
				c.sh(node, `ip %s rule add fwmark 1 from %s lookup 200
					nft 'table inet pods { chain choose { type filter hook prerouting priority -90;
						%s saddr %[2]s %[3]s daddr %[4]s ct direction original meta mark set 1; }; }'`, flag, pod.addrs[family], ip, egressNetworks[family])
			}
		}
		c.sh("n2", "nft 'insert rule inet pods out %s saddr { %s, %s } %[1]s daddr %[4]s snat %[1]s to %[5]s'",
			ip, selectedPods[0].addrs[family], selectedPods[1].addrs[family], egressNetworks[family], out.addrs[family])
	}
}

func (c *cluster) applyEgressPolicies(out wayOut) {
	annotations := ""
	if out.moves {
		annotations = "weir.net/failover: address"
	}

	c.withAgents(func(agent *rest.Client) {
		for family, network := range egressNetworks {
			_, err := agent.PutPolicy(c.t.Context(), fmt.Sprintf("out%d.yaml", family), fmt.Appendf(nil, egressPolicy, family, annotations, network, out.addrs[family]))
			require.NoError(c.t, err)
		}
	})
}

// awaitEgressAddresses waits until the outside sees them from the selected pods. So the reference is known to use them too.
func (c *cluster) awaitEgressAddresses(out wayOut) {
	for _, pod := range selectedPods {
		for family, want := range out.addrs {
			await(c.t, fmt.Sprintf("%s: %s as %s", c.name, pod, want), func() error {
				probe := &scenario{family: family, client: pod, backends: []host{outside}, ways: []way{direct}, transport: tcp, burst: 1, size: 16, ending: clientClose}
				caller := &client{scenario: probe, cluster: c, lastServer: map[int]string{}, seen: observations{}}
				if err := c.netns(pod.name).Do(func() error { caller.talk(firstPhase); return nil }); err != nil {
					return err
				}
				if !slices.Contains(caller.seen[subject{sourceAddress, "at " + outside.name, 0}], want.String()) {
					return fmt.Errorf("%v", caller.seen)
				}
				return nil
			})
		}
	}
}
