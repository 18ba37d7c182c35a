package twin

import (
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const (
	toGateway = "toEndpoints: [{matchExpressions: [{key: app, operator: In, values: [b1, b2]}]}]"
	toDNS     = "toEndpoints: [{matchLabels: {k8s-app: kube-dns, io.kubernetes.pod.namespace: kube-system}}]"
	dnsPorts  = `ports: [{port: "53", protocol: ANY}]`
)

func TestTheUsualRulesWorkOnTheUsualClusters(t *testing.T) {
	u := startUsual(t)
	for _, c := range u.clusters {
		defer c.uninstall() // a proxy outlives its agent
	}

	for _, step := range []struct {
		name string
		run  func()
	}{
		{"the rule for kube-dns allows the DNS port of the cache", u.dnsRuleAllowsCache},
		{"DNS rules and toFQDNs work through the cache", u.namesThroughCache},
		{"a deny for the node closes the cache", u.denyClosesCache},
		{"a rule for the backends allows every address of their Service", u.backendsAllowEveryAddress},
		{"a deny for the backends holds at every address", u.denyHoldsAtEveryAddress},
		{"the backends see the pod at every address", u.backendsSeeThePod},
		{"a rule for the called address allows only that address", u.rulesForTheAddressHold},
		{"toFQDNs and HTTP rules for the called address hold", u.namesAndRequestsOfTheAddressHold},
		{"open calls are judged again", u.openCallsAreJudgedAgain},
		{"calls that kube-proxy has translated go on unless they are denied", u.callsThroughKubeProxyGoOn},
		{"source ranges hold for pods", u.sourceRangesHoldForPods},
		{"HTTP rules apply to the load balancer", u.httpRulesApply},
		{"a rollout and a restart of the agents drop nothing", u.rolloutDropsNothing},
		{"probes pass with the source of Istio's ambient mode", u.ambientProbes},
		{"the status warns of a rule by client address", u.clientAddressWarns},
	} {
		t.Run(step.name, func(t *testing.T) {
			u.T = t
			step.run()
		})
	}
}

func (u *usual) dnsRuleAllowsCache() {
	u.enforce("a1", "egress: [{%s, toPorts: [{%s}]}]", toDNS, dnsPorts)

	u.inEach(func(c *cluster) {
		for _, cache := range cacheAddrs {
			u.soon(c, func() error { return c.lookUp("udp", cache, "a.test") })
			u.passes(c, c.lookUp("tcp", cache, "a.test"))
			u.dropped(c, c.get(pods[0], cache, webPort, "/"))
		}
		u.says(c, "why default/a1 169.254.25.10:53/UDP", "default/rules egress[0]", "Service kube-system/kube-dns")
		u.says(c, "observe --last 500 --port 53", "svc:kube-system/kube-dns")
	})

	// The rule opens no other port of the node, even if the Service has that port.
	u.enforce("a1", "egress: [{%s}]", toDNS)
	u.inEach(func(c *cluster) { u.dropped(c, c.get(pods[0], cacheAddrs[0], webPort, "/")) })
}

func (u *usual) namesThroughCache() {
	u.enforce("a1", "egress: [{%s, toPorts: [{%s, rules: {dns: [{matchName: b.test}]}}]}, {toFQDNs: [{matchName: b.test}]}]", toDNS, dnsPorts)

	u.inEach(func(c *cluster) {
		u.dropped(c, c.get(pods[0], outside.addrs[0], webPort, "/"))
		for _, cache := range cacheAddrs {
			for _, network := range []string{"udp", "tcp"} {
				u.soon(c, func() error { return c.lookUp(network, cache, "b.test") })
				u.fails(c, c.lookUp(network, cache, "other.test"), "REFUSED")
			}
		}
		u.passes(c, c.get(pods[0], outside.addrs[0], webPort, "/"))
	})
}

func (u *usual) httpRulesApply() {
	u.enforce("a1, a2", `egress: [{%s, toPorts: [{ports: [{port: "%d", protocol: TCP}], rules: {http: [{path: /login}]}}]}]`, toGateway, webPort)

	u.inEach(func(c *cluster) {
		for _, client := range []host{pods[0], pods[2]} {
			for _, addr := range append(gatewayAddrs[:], localGatewayAddr) {
				u.soon(c, func() error { return c.get(client, addr, 80, "/login") })
				u.fails(c, c.get(client, addr, 80, "/admin"), "403")
			}
		}
	})
}

func (u *usual) rolloutDropsNothing() {
	u.enforce("a1", "egress: [{%s}, {%s}]", toGateway, toDNS)

	var over atomic.Bool
	done := make(chan struct{})
	defer func() {
		over.Store(true)
		<-done
	}()
	go func() {
		defer close(done)
		u.inEach(func(c *cluster) {
			for !over.Load() && u.passes(c, c.get(pods[0], gatewayAddrs[0], 80, "/")) && u.passes(c, c.lookUp("udp", cacheAddrs[0], "a.test")) {
				time.Sleep(5 * time.Millisecond)
			}
		})
	}()

	for _, backends := range [][]host{{pods[1], pods[3]}, {pods[3]}, {pods[1], pods[3]}} {
		u.setBackends("gateway", backends...)
		time.Sleep(400 * time.Millisecond)
	}
	for _, c := range u.clusters {
		c.killAgents()
		c.startAgents()
	}
}

func (u *usual) ambientProbes() {
	sources := addrs("169.254.7.127", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff")
	pod := pods[1]
	for _, c := range u.clusters {
		for _, h := range []host{nodes[0], outside} {
			c.sh(h.name, `nft 'table inet mesh { chain p { type nat hook postrouting priority 90;
				meta skuid 0 ip daddr %s snat ip to %s; meta skuid 0 ip6 daddr %s snat ip6 to %s; }; }'`, pod.addrs[0], sources[0], pod.addrs[1], sources[1])
		}
		c.sh("router", "ip route add %s via %s; ip route add %s via %s", sources[0], outside.addrs[0], sources[1], outside.addrs[1])
	}
	probe := func(check func(*cluster, netip.Addr)) {
		u.inEach(func(c *cluster) {
			for _, addr := range pod.addrs {
				u.passes(c, c.get(nodes[0], addr, webPort, "/"))
				check(c, addr)
			}
		})
	}

	u.enforce("b1", "ingress: [{fromEntities: [world]}]")
	probe(func(c *cluster, addr netip.Addr) { u.passes(c, c.get(outside, addr, webPort, "/")) })

	u.enforce("b1", "ingress: [{}]")
	probe(func(c *cluster, addr netip.Addr) { u.dropped(c, c.get(outside, addr, webPort, "/")) })
}

func (u *usual) clientAddressWarns() {
	u.enforce("b1", "ingress: [{fromCIDR: [198.18.1.0/24]}]")
	u.inEach(func(c *cluster) {
		u.says(c, "status", "forwarded-clients", "Service default/gateway", "externalTrafficPolicy: Local")
		u.soon(c, func() error { return c.get(outside, localGatewayAddr, 80, "/") })
	})

	u.enforce("b1", "ingress: [{fromEntities: [world, remote-node]}]")
	u.inEach(func(c *cluster) {
		u.soon(c, func() error {
			if out := c.weirOnFirstNode("status"); strings.Contains(out, "forwarded-clients") {
				return fmt.Errorf("the warning stays:\n%s", out)
			}
			return nil
		})
	})
}

func (u *usual) denyClosesCache() {
	u.enforce("a1", "egress: [{%s}], egressDeny: [{toEntities: [host]}]", toDNS)
	u.inEach(func(c *cluster) {
		u.dropped(c, c.lookUp("udp", cacheAddrs[0], "a.test"))
		u.says(c, "why default/a1 svc:kube-system/kube-dns:53/UDP", "the node's DNS cache at", "default/rules egressDeny[0]")
	})
}
