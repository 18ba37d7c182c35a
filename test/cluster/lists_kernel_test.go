package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/test/box"
)

// The lists always allow the partner on listedPort, and always deny the stranger. Anybody else may use openPort.
const listedPort, openPort = 7000, 7001

var (
	partner  = lab.Host{Name: "partner", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.10")}}
	stranger = lab.Host{Name: "stranger", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.130")}}
)

// networks returns CIDRs that sort before those of the hosts, so that one of them leads. Nothing is sent to them.
func networks(first, count int) (cidrs []string) {
	for i := range count {
		cidrs = append(cidrs, fmt.Sprintf("%d.%d.%d.0/24", first, i/256, i%256))
	}
	return cidrs
}

func yamlList(items []string) string { return "[" + strings.Join(items, ", ") + "]" }

func namespacePolicy(namespace, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: %s}, spec: {endpointSelector: {}, %s}}\n",
		name, namespace, spec)
}

// listsPolicy takes CIDRs beside those of the two hosts.
func listsPolicy(allowed, denied []string) string {
	const udpPort = `toPorts: [{ports: [{port: "%d", protocol: UDP}]}]`
	return namespacePolicy("t", "lists", fmt.Sprintf("egress: [{toCIDR: %s, "+udpPort+"}, {"+udpPort+"}], egressDeny: [{toCIDR: %s}]",
		yamlList(append(allowed, "203.0.113.0/25")), listedPort, openPort, yamlList(append(denied, "203.0.113.128/25"))))
}

// randomLists spreads a few networks over both lists, a third rule and none. Some overlap others, or the hosts.
func randomLists(random *rand.Rand) string {
	var lists [4][]string
	for _, cidr := range append(networks(20, 6), "20.0.0.0/22", "20.0.1.0/25") {
		i := random.IntN(len(lists))
		lists[i] = append(lists[i], cidr)
	}
	allowed, denied, third := lists[0], lists[1], append(lists[2], "21.0.0.0/24")

	allowed = append(allowed, []string{"203.0.113.0/24", "203.0.113.8/29", "203.0.113.10/32", "19.0.0.0/24"}[random.IntN(4)])
	denied = append(denied, []string{"203.0.113.128/26", "203.0.113.130/32", "18.0.0.0/24"}[random.IntN(3)])
	return listsPolicy(allowed, denied) + namespacePolicy("t", "third", fmt.Sprintf("egressDeny: [{toCIDR: %s}]", yamlList(third)))
}

func startBesideHosts(t *testing.T, env *testutils.Env, binaries, policies string, flags ...string) *box.Cluster {
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Binaries: binaries, Hosts: []lab.Host{partner, stranger}, AgentFlags: flags,
		Files: map[string]string{"pods.yaml": box.PodYAML("t", "a", "", "") + box.PodYAML("t", "b", "", ""), "lists.yaml": policies},
	}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "a"}, lab.Pod{Namespace: "t", Name: "b"})
	c.InForce(strings.Count(policies, "---"))
	return c
}

// sendToHosts opens allowed and denied flows from both pods until stop is called. That fails the test if an allowed
// datagram was lost or a denied one has arrived.
func sendToHosts(t *testing.T, c *box.Cluster) (stop func()) {
	hosts := c.Record.Hosts
	allowed := udp(t, hosts[0].Netns, partner.Addresses[0], listedPort)
	denied := []*net.UDPConn{udp(t, hosts[1].Netns, stranger.Addresses[0], listedPort), udp(t, hosts[1].Netns, stranger.Addresses[0], openPort)}

	sendFrom := func(pod *lab.AttachedPod) error {
		return pod.Netns.Do(func() error {
			client, err := net.ListenUDP("udp4", nil)
			if err != nil {
				return err
			}
			defer func() { _ = client.Close() }()

			for _, server := range append(denied, allowed) {
				if _, err := client.WriteTo([]byte(time.Now().Format(time.StampMilli)), server.LocalAddr()); err != nil {
					return err
				}
			}
			_ = allowed.SetReadDeadline(time.Now().Add(patience))
			_, err = allowed.Read(make([]byte, 64))
			return err
		})
	}

	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	rounds := 0
	sending.Go(func() {
		for ; ctx.Err() == nil && assert.NoError(t, sendFrom(c.Record.Pods[rounds%2]), "an allowed datagram"); rounds++ {
			time.Sleep(2 * time.Millisecond)
		}
	})

	return func() {
		cancel()
		sending.Wait()
		t.Logf("%d allowed and %d denied datagrams", rounds, rounds*len(denied))

		for _, server := range denied {
			text := make([]byte, 64)
			_ = server.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
			n, err := server.Read(text)
			assert.Error(t, err, "a denied datagram of %s has reached %s", text[:n], server.LocalAddr())
		}
	}
}

// listSteps matches the fault points of a change of lists.
const listSteps = `\w+ (ipcache |station policy.swap|\w+ .*(identities|sources/index))`

func TestListsChangeUnderTrafficWhileTheIPCacheIsLateAndAgentsAreKilled(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	seeds, stride := 1, 3
	if testmode.Long() {
		seeds, stride = 5, 1
	}
	c := startBesideHosts(t, env, box.WithFaultPoints(t), listsPolicy(nil, nil), "--share-prefixes-from=1")

	traps := []*trap{{late: "before ipcache write"}, {late: "before station policy.swap"}}
	for i, b := range c.Boxes {
		var l net.Listener
		require.NoError(t, b.Node().Do(func() (err error) { l, err = net.Listen("unixpacket", fault.Socket); return err }))
		t.Cleanup(func() { _ = l.Close() })
		go traps[i].serve(l)
	}
	defer sendToHosts(t, c)()

	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 0))
		kills := 0
		for nth, misses := 1, 0; misses < 2 && !t.Failed(); nth += stride {
			for _, p := range traps {
				p.arm(listSteps, nth)
			}
			c.Boxes[0].Write("lists.yaml", randomLists(random))

			misses++
			for i, b := range c.Boxes {
				if awaitTrap(traps[i]) {
					kills, misses = kills+1, 0
					b.Restart(t)
					_ = traps[i].holds().Close()
				}
			}
			c.InForce(2)
		}
		require.Greater(t, kills, 12/stride)
		t.Logf("seed %d: %d kills", seed, kills)
	}
}

// awaitTrap reports whether a trap holds its agent. If the agent has come to rest instead, it disarms the trap.
func awaitTrap(p *trap) bool {
	const rest = time.Second
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		p.mu.Lock()
		isHolding, isResting := p.held != nil, min(time.Since(began), time.Since(p.lastHit)) > rest
		if isResting {
			p.point = nil
		}
		p.mu.Unlock()

		if isHolding || isResting {
			return isHolding
		}
	}
}

func TestLongListsSurviveAnUpgradeAndTheWayBack(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	former := box.FormerBinaries(t, box.LastRelease(t))
	c := startBesideHosts(t, env, former, listsPolicy(networks(20, 1100), networks(30, 1100)))
	defer sendToHosts(t, c)()

	replaceAgents := func(agent string, shares bool, flags ...string) {
		for _, b := range c.Boxes {
			require.NoError(t, b.StopAgent())
			b.Record.Agent = agent
			b.Record.AgentArgs = slices.DeleteFunc(b.Record.AgentArgs, func(flag string) bool { return strings.HasPrefix(flag, "--share-") })
			b.Restart(t, flags...)
		}
		for _, b := range c.Boxes {
			b.InForce(1)
			b.Eventually(fmt.Sprint("sharing is ", shares), func() bool {
				identities := strings.Count(weir(t, "--socket", b.Socket(), "identity", "list"), "cidr:")
				return identities < 10 == shares
			})
		}
	}

	replaceAgents(box.Binary(t, "weir-agent"), true)
	socket := c.Boxes[0].Socket()
	assert.Regexp(t, `(?m)^203.0.113.128/25 .*cidr:203.0.113.128/25`, weir(t, "--socket", socket, "ip", "list"))
	assert.NotContains(t, weir(t, "--socket", socket, "why", "t/a", "203.0.113.130:7001/UDP", "-o", "json"), "30.0.0.0")
	c.Boxes[0].Eventually("a flow names the stranger's own CIDR", func() bool {
		return strings.Contains(weir(t, "--socket", socket, "observe", "-o", "json"), "cidr:203.0.113.128/25")
	})

	replaceAgents(box.Binary(t, "weir-agent"), true)
	replaceAgents(box.Binary(t, "weir-agent"), false, "--share-prefixes-from=0")
	replaceAgents(filepath.Join(former, "weir-agent"), true)
}

func TestNoNamespaceFillsTheMapsOfAnother(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--policy-entries=65536")
	const allPorts = `toPorts: [{ports: [{port: "1", endPort: 65535, protocol: TCP}, {port: "1", endPort: 65535, protocol: UDP}]}]`
	p.n1.Write("wide.yaml", policyOf("a", "egress: [{toEntities: [world], "+allPorts+"}, {toEndpoints: [{}]}]")+`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: blocks, namespace: t}, spec: {podSelector: {matchLabels: {pod: b}}, policyTypes: [Egress],
  egress: [{to: [{ipBlock: {cidr: "::/0"}}], ports: [{port: 1, endPort: 65535}, {port: 1, endPort: 65535, protocol: UDP}]}, {to: [{podSelector: {}}]}]}}
`)
	p.n1.Write("tenant.yaml", box.PodYAML("tenant", "c", "", "")+namespacePolicy("tenant", "small", "egress: [{toCIDR: [203.0.113.10/32]}]"))
	p.InForce(3)
	c := p.n1.Add(lab.Pod{Namespace: "tenant", Name: "c"})

	const count = 3000
	var names, rules, inPool []string
	address := p.b.Addresses[1]
	for i, cidr := range networks(20, count) {
		address = address.Next()
		names = append(names, fmt.Sprintf("{matchName: h%d.example}", i))
		rules = append(rules, "{toCIDR: ["+cidr+"]}")
		inPool = append(inPool, fmt.Sprintf(`{ipBlock: {cidr: "%s/128"}}`, address))
	}
	const ownHost = `{toCIDR: ["2001:db8::10/128"]}`

	for _, large := range []struct {
		what, text string
		fits       bool
	}{
		{"one list", namespacePolicy("tenant", "large", "egress: [{toCIDR: "+yamlList(networks(20, count))+"}, "+ownHost+"]"), true},
		{"a rule for each CIDR", namespacePolicy("tenant", "large", "egress: "+yamlList(append(rules, ownHost))), false},
		{"names", namespacePolicy("tenant", "large", "egress: [{toFQDNs: "+yamlList(names)+"}, "+ownHost+"]"), false},
		{"addresses of pods", "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: large, namespace: tenant}, " +
			"spec: {podSelector: {}, ingress: [{from: " + yamlList(inPool) + "}]}}", false},
	} {
		p.n1.Write("large.yaml", large.text)
		p.InForce(4)

		for i, host := range outside.Addresses {
			assert.NoError(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], host, tcp80), large.what)
			assert.NoError(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], p.b.Addresses[i], tcp80), large.what)
			assert.NoError(t, p.n2.Try(p.b.Netns, p.b.Addresses[i], p.a.Addresses[i], tcp80), large.what)
		}
		assert.NoError(t, p.n1.Try(c.Netns, c.Addresses[0], outside.Addresses[0], tcp80), "%s: the author's other policy", large.what)
		assert.Equal(t, large.fits, p.n1.Try(c.Netns, c.Addresses[1], outside.Addresses[1], tcp80) == nil, large.what)
		if strings.Contains(large.text, ownHost) {
			why := weir(t, "--socket", p.n1.Socket(), "why", "tenant/c", "[2001:db8::10]:80")
			assert.Equal(t, !large.fits, strings.Contains(why, "tenant/large is too large"), "%s: %s", large.what, why)
		}

		for _, b := range p.Boxes {
			texts := warnings(t, b)
			assert.Equal(t, !large.fits, strings.Contains(texts, "tenant/large"), "%s: %s", large.what, texts)
			assert.NotContains(t, texts, "tenant/small", large.what)
			assert.NotContains(t, texts, "do not fit the policy map", large.what)
		}
	}

	p.n1.Remove("large.yaml")
	p.InForce(3)
	assert.NotContains(t, warnings(t, p.n1), "tenant/large")
}
