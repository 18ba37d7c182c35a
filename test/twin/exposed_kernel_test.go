package twin

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"

	"github.com/stretchr/testify/assert"
)

// These are steps of TestTheUsualRulesWorkOnTheUsualClusters, about the calls of the pod a1 to the Service gateway.

const gatewayNodePort = 30900

func onPort(port uint16, addresses ...netip.Addr) (out []netip.AddrPort) {
	for _, a := range addresses {
		out = append(out, netip.AddrPortFrom(a, port))
	}
	return out
}

var (
	atClusterIP = onPort(80, gatewayClusterIPs[:]...)
	atBalancer  = onPort(80, gatewayAddrs[:]...)
	atExternal  = onPort(80, gatewayExternalIPs[:]...)
	atOwnNode   = onPort(gatewayNodePort, nodes[0].addrs[:]...)
	atOtherNode = onPort(gatewayNodePort, nodes[1].addrs[:]...)
	everywhere  = slices.Concat(atClusterIP, atBalancer, atExternal, atOwnNode, atOtherNode, onPort(80, localGatewayAddr))
)

// reaches checks that a pod gets an answer at some destinations, and none at the other ones of everywhere.
func (u *usual) reaches(client host, open ...[]netip.AddrPort) {
	u.inEach(func(c *cluster) {
		var all sync.WaitGroup
		for _, to := range everywhere {
			all.Go(func() {
				err := c.get(client, to.Addr(), to.Port(), "/")
				if slices.Contains(slices.Concat(open...), to) {
					assert.NoError(u, err, "%s: %s to %s", c.name, client, to)
				} else {
					assert.ErrorContains(u, err, "timeout", "%s: %s to %s", c.name, client, to)
				}
			})
		}
		all.Wait()
	})
}

func (u *usual) backendsAllowEveryAddress() {
	u.enforce("a1, a2", `egress: [{%s, toPorts: [{ports: [{port: "%d"}]}]}]`, toGateway, webPort)

	u.inEach(func(c *cluster) {
		for _, client := range []host{pods[0], pods[2]} {
			for _, to := range everywhere {
				u.soon(c, func() error { return c.get(client, to.Addr(), to.Port(), "/") })
			}
		}
		u.dropped(c, c.get(pods[0], outside.addrs[0], webPort, "/"))
		u.says(c, fmt.Sprint("why default/a1 ", atBalancer[0]), "default/rules egress[0]", "default/gateway")
	})
}

func (u *usual) denyHoldsAtEveryAddress() {
	u.enforce("a1", "egress: [{toEntities: [all]}], egressDeny: [{%s}]", toGateway)
	u.reaches(pods[0])
	u.inEach(func(c *cluster) {
		for _, to := range []netip.AddrPort{atBalancer[1], atOtherNode[0]} {
			u.says(c, fmt.Sprint("why default/a1 ", to), "default/rules egressDeny[0]")
		}
	})
}

func (u *usual) backendsSeeThePod() {
	u.enforce("b1, b2", "ingress: [{fromEndpoints: [{matchLabels: {app: a1}}]}, {fromEntities: [world, remote-node]}]")
	u.reaches(pods[0], everywhere)
	u.reaches(pods[2])
}

func (u *usual) rulesForTheAddressHold() {
	u.enforce("a1", `egress: [{toCIDR: [%s/32, "%s/128"], toPorts: [{ports: [{port: "80"}]}]}, {toEntities: [remote-node]}]`, gatewayAddrs[0], gatewayAddrs[1])
	u.reaches(pods[0], atBalancer, atOtherNode)
	u.inEach(func(c *cluster) {
		u.says(c, fmt.Sprint("why default/a1 ", atBalancer[1]), "default/rules egress[0]", "that for this address decides")
		u.says(c, fmt.Sprint("why default/a1 ", atOtherNode[0]), "default/rules egress[1]")
		u.says(c, fmt.Sprint("why default/a1 ", atExternal[0]), "default deny")
		u.says(c, fmt.Sprint("observe --last 500 -o json --port ", gatewayNodePort), nodes[1].addrs[1].String(), "egress[1]", "default/gateway")
	})

	u.enforce("a1", "egress: [{toEntities: [world]}], egressDeny: [{toCIDR: [%s/32]}]", gatewayAddrs[0])
	u.reaches(pods[0], atBalancer[1:], atExternal, onPort(80, localGatewayAddr))
}

func (u *usual) namesAndRequestsOfTheAddressHold() {
	const rules = `egress: [{%s, toPorts: [{%s, rules: {dns: [{matchPattern: "*"}]}}]},
  {toFQDNs: [{matchName: gateway.test}], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: /}]}}]}%s]`
	u.enforce("a1", rules, toDNS, dnsPorts, "")
	u.inEach(func(c *cluster) { u.soon(c, func() error { return c.lookUp("udp", cacheAddrs[0], "gateway.test") }) })

	u.reaches(pods[0], atBalancer)
	open := u.connect(atBalancer)
	u.enforce("a1", rules, toDNS, dnsPorts, ", {toEntities: [kube-apiserver]}")
	u.inEach(func(c *cluster) {
		for i, to := range atBalancer {
			u.passes(c, ask(open[c][i], "/"))
			u.fails(c, c.get(pods[0], to.Addr(), to.Port(), "/admin"), "403")
		}
	})
}

// connect opens connections of a1, whose servers wait for a request.
func (u *usual) connect(destinations []netip.AddrPort) map[*cluster][]net.Conn {
	open := map[*cluster][]net.Conn{}
	for _, c := range u.clusters {
		for _, to := range destinations {
			await(u.T, c.name+": "+to.String(), func() error {
				conn, err := c.dial(pods[0], to)
				if err == nil {
					open[c] = append(open[c], conn)
					u.Cleanup(func() { _ = conn.Close() })
				}
				return err
			})
		}
	}
	return open
}

// goOn checks whether open connections still get an answer.
func (u *usual) goOn(open map[*cluster][]net.Conn, want bool) {
	var all sync.WaitGroup
	for c, conns := range open {
		for _, conn := range conns {
			all.Go(func() {
				err := ask(conn, "/")
				assert.Equal(u, want, err == nil, "%s: %s: %v", c.name, conn.RemoteAddr(), err)
			})
		}
	}
	all.Wait()
}

func (u *usual) openCallsAreJudgedAgain() {
	u.enforce("a1", "egress: [{toEntities: [world, host]}]")
	ways := slices.Concat(atBalancer, atOwnNode)
	kept, cut := u.connect(ways), u.connect(ways)

	u.enforce("a1", "egress: [{toEntities: [world]}, {toEntities: [host]}]")
	u.goOn(kept, true)
	u.enforce("a1", "egress: [{toEntities: [world, host]}], egressDeny: [{%s}]", toGateway)
	u.goOn(cut, false)
}

func (u *usual) callsThroughKubeProxyGoOn() {
	all := u.clusters
	defer func() { u.clusters = all }()
	u.clusters = slices.DeleteFunc(slices.Clone(all), func(c *cluster) bool { return !c.hasKubeProxy() })

	u.enforce("a1", "egress: [{toEntities: [all]}]")
	u.eachCluster((*cluster).killAgents)
	late := addrs("100.64.9.9", "2001:db8:80::909")
	u.createGateway("late", gatewayNodePort+1, "", fmt.Sprintf("{ip: %q}, {ip: %q}", late[0], late[1]))
	ways := slices.Concat(onPort(80, late[:]...), onPort(gatewayNodePort+1, nodes[1].addrs[:]...))
	kept, cut := u.connect(ways), u.connect(ways)
	u.eachCluster((*cluster).startAgents)

	u.enforce("a1", "egress: [{%s}]", toGateway)
	u.goOn(kept, true)
	u.enforce("a1", "egress: [{toEntities: [all]}], egressDeny: [{%s}]", toGateway)
	u.goOn(cut, false)
	u.request(http.MethodDelete, apiServices+"/late", "")
}

func (u *usual) sourceRangesHoldForPods() {
	u.enforce("a1", "egress: [{toEntities: [all]}]")
	setRanges := func(policy, ranges string) {
		u.request(http.MethodPatch, apiServices+"/gateway",
			"{metadata: {annotations: {service.cilium.io/src-ranges-policy: %s}}, spec: {loadBalancerSourceRanges: %s}}", policy, ranges)
	}
	defer setRanges("null", "null")
	// answers waits until a client is admitted or not at the load balancer.
	answers := func(c *cluster, client host, want bool) {
		var all sync.WaitGroup
		for _, to := range atBalancer {
			all.Go(func() {
				u.soon(c, func() error {
					if err := c.get(client, to.Addr(), to.Port(), "/"); (err == nil) != want {
						return fmt.Errorf("%s to %s: %v", client, to, err)
					}
					return nil
				})
			})
		}
		all.Wait()
	}

	listed := fmt.Sprintf(`[%s/32, "%s/128", %s/32, "%s/128"]`, pods[2].addrs[0], pods[2].addrs[1], narrow.addrs[0], narrow.addrs[1])
	setRanges("allow", listed)
	u.inEach(func(c *cluster) {
		answers(c, pods[0], false)
		answers(c, pods[2], true)
		u.says(c, "observe --last 500", "outside-source-ranges")
		u.passes(c, c.get(pods[0], gatewayClusterIPs[0], 80, "/"))
	})

	setRanges("deny", listed)
	u.inEach(func(c *cluster) {
		if c.hasKubeProxy() {
			u.says(c, "status", "src-ranges-policy has no effect")
			u.says(c, "service get default/gateway", "src-ranges-policy has no effect")
			return
		}
		answers(c, outside, true)
		answers(c, pods[0], true)
		answers(c, narrow, false)
		answers(c, pods[2], false)
	})
}
