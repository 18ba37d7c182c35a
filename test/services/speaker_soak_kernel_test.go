//go:build soak

package services

import (
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// "test/kube/programs.sh edge" installs FRR.
func TestEdgeRoutersAndFailures(t *testing.T) {
	k := startSpeakerSite(t, testutils.Kernel(t, append(apiserver.Needs("bird", "frr-bgpd"), tools...)...))
	k.startBIRD(0, birdBoth)
	k.startSpeakers(0, 1)
	k.step("a client reaches new Services", k.reachNewServices)
	k.step("with blocked gossip both nodes warn, and both answer only without the roll call", func() {
		mend := k.drop(speakersPort)
		for node := range k.nodes {
			k.awaitWeir(node, "status", "open TCP and UDP port 7947")
		}
		k.awaitAnswering(owner)
		mendLink := k.drop(rollCallFrames)
		k.awaitAnswering(0, 1)
		mendLink()
		k.awaitAnswering(0) // the first by name
		mend()
		k.awaitAnswering(owner)
	})
	k.step("the addresses of a killed speaker move, and its routes stay", func() {
		k.withoutLoss(ways(k.client, balancer, servicePort), func() {
			k.processes[k.nodes[owner].name].Kill()
			k.awaitNeighbor(standby, onLink...)
			k.restartSpeaker(owner, 2)
		})
	})
	k.step("a restart is graceful although its first packets are lost", func() {
		k.withoutLoss(ways(k.client, balancer, servicePort), func() {
			mend := k.drop("tcp dport 179 tcp flags syn numgen inc mod 100 < 2")
			defer mend()
			k.restartSpeaker(0, 2)
		})
	})
	k.step("a router with only IPv4 keeps its route through a restart", func() {
		k.terminate("bird")
		k.startBIRD(0, birdIPv4)
		k.awaitWords(k.Node(), "ip route show "+balancer[0].String(), "via", pair{k.n1.addrs[0], k.n2.addrs[0]})
		k.awaitWeir(0, "service get default/bgp", "not announced: 2001:db8:80::1 .* takes no routes of this family")
		k.withoutLoss(ways(k.client, balancer[:1], servicePort), func() { k.restartSpeaker(0, 1) })
	})
	k.step("FRR keeps its routes through a restart", k.peerWithFRR)
	k.step("a route reflector at the IPv6 gateway gets Services and pods", func() {
		k.startBIRD(1, "local as 64513; rr client; ipv4 { import all; export filter { bgp_local_pref = 500; accept; }; }; ipv6 { import all; export all; };")
		k.setPeers("peerASN: 64513, autoDiscovery: {mode: DefaultGateway, defaultGateway: {addressFamily: ipv6}}")
		k.request(http.MethodPost, apiCilium+"bgpadvertisements", `{apiVersion: cilium.io/v2, kind: CiliumBGPAdvertisement,
  metadata: {name: pods, labels: {to: router}}, spec: {advertisements: [{advertisementType: PodCIDR}]}}`)
		k.awaitNextHops(k.n1, k.n2)
		k.awaitText(`n1\S* > added .*10\.77\.1\.0/`, func() string { return k.log("bird") })
	})
	k.step("the route of a silent node goes after the hold time", func() {
		k.terminate("bird")
		k.request(http.MethodPatch, apiCilium+"bgppeerconfigs/router", "spec: {gracefulRestart: null, timers: {holdTimeSeconds: 6}}")
		k.setPeers("peerASN: 64512, peerAddress: 198.19.0.254")
		k.startBIRD(0, birdBoth)
		k.awaitNextHops(k.n1, k.n2)
		defer k.drop("ether saddr " + k.mac(0))()
		k.awaitNextHops(k.n2)
	})
	k.step("a password protects the session and is shown nowhere", k.usePassword)
	k.step("the addresses leave a node whose agent stays down", func() {
		k.awaitAnswering(owner)
		require.NoError(k, k.Boxes[owner].KillAgent())
		k.awaitAnswering(standby)
	})
}

func (k *speakerSite) peerWithFRR() {
	k.terminate("bird")
	config := "log stdout debugging\ndebug bgp updates in\nrouter bgp 64512\n bgp router-id 198.19.0.254\n no bgp ebgp-requires-policy\n bgp graceful-restart\n"
	config += fmt.Sprintf(" neighbor %s remote-as 64513\n neighbor %[1]s passive\n address-family ipv6 unicast\n  neighbor %[1]s activate\n", k.n1.addrs[0])
	k.run("frr", k.Node(), apiserver.Program("frr-bgpd"), "-Z", "-S", "-P", "0", "-f", k.writeFile("frr.conf", config), "-i", filepath.Join(k.dir, "frr.pid"), "--vty_socket", k.dir)
	defer k.processes["frr"].Kill()
	logged := 0
	news := func() string { return k.log("frr")[logged:] }
	awaitRoutes := func(remark string) {
		k.awaitText(`rcvd 192.0.2.80/32 IPv4 unicast`+remark, news)
		k.awaitText(`rcvd 2001:db8:80::1/128 IPv6 unicast`+remark, news)
	}
	awaitRoutes("")
	logged = len(k.log("frr"))
	k.terminate("n1")
	k.startSpeakers(0)
	awaitRoutes(`\.\.\.duplicate ignored`) // so it still had them
	k.setTrafficPolicy("bgp", "Local")
	k.awaitText(`192.0.2.80/32 IPv4 unicast -- withdrawn`, news)
	k.setTrafficPolicy("bgp", "Cluster")
}

func (k *speakerSite) usePassword() {
	const password = "the-password-of-the-test"
	k.awaitNextHops(k.n1, k.n2)
	k.withoutLoss(ways(k.client, balancer, servicePort), func() { // a missing Secret ends no session
		k.request(http.MethodPatch, apiCilium+"bgppeerconfigs/router", "spec: {authSecretRef: router}")
		k.awaitWeir(0, "status", "loadBalancer.bgpSecrets")
	})
	k.terminate("bird")
	k.awaitNextHops()
	k.startBIRD(0, fmt.Sprintf("%s password %q;", birdBoth, password))
	k.writeFile("router/password", password)
	k.awaitNextHops(k.n1, k.n2)
	shown := box.Sh(k, k.Node(), "cat %s/*.json", k.speakerDir(0)) + k.log("n1") + k.weir(0, "status -o json") + k.weir(0, "service list -o json")
	require.NotContains(k, shown, password)
}

// It logs the figures of docs/performance.md, and requires only that all addresses arrive.
func TestEdgeThousandAddresses(t *testing.T) {
	const count = 1000
	k := startSpeakerSite(t, testutils.Kernel(t, append(apiserver.Needs("bird"), tools...)...))
	k.startBIRD(0, birdBoth)
	k.startSpeakers(0, 1)
	k.reachNewServices()
	k.request(http.MethodPatch, apiCilium+"l2announcementpolicies/lan", "spec: {serviceSelector: null}")
	k.request(http.MethodPatch, apiCilium+"loadbalancerippools/routed", "spec: {disabled: true}")
	for i := range count {
		k.request(http.MethodPost, apiServices, "{metadata: {name: s%d, labels: {announce: bgp}}, spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{port: 80}]}}", i)
	}
	k.until("all wait", func() bool {
		return strings.Count(k.request(http.MethodGet, apiServices, ""), "NoFreeAddress") == count
	})

	begin := time.Now()
	k.request(http.MethodPatch, apiCilium+"loadbalancerippools/routed", "spec: {disabled: false, blocks: [{cidr: 198.18.0.0/22}]}")
	k.awaitText("true", func() string { return fmt.Sprint(strings.Contains(k.log("operator"), "198.18.3.231")) })
	t.Logf("the API server has stored the last address after %.1f s", time.Since(begin).Seconds())
	k.awaitText(fmt.Sprintf(`^%d\b`, 2*count), func() string {
		return box.Sh(k, k.Node(), "ip route show root 198.18.0.0/22 | grep -c nexthop || true")
	})
	t.Logf("the router has %d addresses from both nodes after %.1f s", count, time.Since(begin).Seconds())
	k.until("one node answers for the last", func() bool { return len(k.answering(netip.MustParseAddr("198.18.3.231"))) == 1 })
	for _, n := range k.nodes {
		t.Log("the speaker of", n.name, strings.Fields(box.Sh(k, k.Node(), "grep -E 'VmHWM|VmRSS|RssAnon' /proc/%d/status", k.processes[n.name].Pid())))
	}
}
