package routes

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

const grants = "--router-pods=t/deployment/gw=10.8.0.0/24,t/deployment/gw=fd00:8::/64,t/second=10.7.0.2/32,t/second=fd00:7::2/128"

var (
	behind     = addresses("10.8.0.2", "fd00:8::2")
	clusterIPs = addresses("10.96.0.9", "fd00:96::9")
	tools      = []testutils.Need{testutils.Tool("ip"), testutils.Tool("ping")}
)

// gatewayYAML is a pod of the Deployment gw.
func gatewayYAML(name string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, spec: {containers: [{name: c, image: i}]}, metadata: {name: %s, namespace: t, labels: {pod: gw, pod-template-hash: x},
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: gw-x, uid: u, controller: true}]}}`, name)
}

// serviceYAML is a Service for the pod t/a.
func serviceYAML(name string, ips []netip.Addr) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: t}, spec: {selector: {pod: a}, clusterIP: %s, clusterIPs: [%[2]s, %q],
  ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}, {name: c, port: 81}]}}`, name, ips[0], ips[1])
}

// end is a namespace with its addresses, IPv4 first.
type end struct {
	ns    lab.Netns
	addrs []netip.Addr
}

func endOf(p *lab.AttachedPod) end { return end{p.Netns, p.Addresses} }

// hostBehind makes a pod the router of a new host, without NAT. The way to the host is narrow, as a VPN is.
func hostBehind(t *testing.T, b *box.Box, router *lab.AttachedPod) end {
	t.Helper()
	ns := lab.Netns(testutils.NewNetns(t).Path())
	box.Sh(t, router.Netns, `echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding
		echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad
		ip link add lan type veth peer name eth0 netns %s; ip link set lan up
		ip address add 10.8.0.1/24 dev lan; ip address add fd00:8::1/64 dev lan
		ip route add 10.8.0.2 dev lan mtu lock 1300; ip route add fd00:8::2 dev lan mtu lock 1300`, ns)
	box.Sh(t, ns, `ip link set lo up; ip link set eth0 up; ip address add 10.8.0.2/24 dev eth0; ip address add fd00:8::2/64 dev eth0 nodad
		ip route add default via 10.8.0.1; ip route add default via fd00:8::1`)
	b.Serve(ns, ports...)
	return end{ns, behind}
}

// awaitTraffic waits until TCP and UDP are answered in both families.
func awaitTraffic(t *testing.T, b *box.Box, from end, to []netip.Addr) {
	t.Helper()
	for f := range to {
		for _, port := range ports {
			require.Eventually(t, func() bool { return b.Try(from.ns, from.addrs[f], to[f], port) == nil }, patience, 5*time.Millisecond, "%s to %s %s", from.addrs[f], to[f], port)
		}
	}
}

const patience = 20 * time.Second

// arrivals sends a datagram in each family, and counts those that arrive with their own source.
func arrivals(t *testing.T, from, to end) (n int) {
	t.Helper()
	for f := range to.addrs {
		var sockets [2]*net.UDPConn
		for i, e := range []end{from, to} {
			require.NoError(t, e.ns.Do(func() (err error) {
				sockets[i], err = net.ListenUDP("udp", &net.UDPAddr{IP: e.addrs[f].AsSlice()})
				return err
			}))
		}
		_, err := sockets[0].WriteTo([]byte("x"), sockets[1].LocalAddr())
		require.NoError(t, err)
		require.NoError(t, sockets[1].SetReadDeadline(time.Now().Add(150*time.Millisecond)))
		if _, source, err := sockets[1].ReadFromUDPAddrPort(make([]byte, 1)); err == nil {
			require.Equal(t, from.addrs[f], source.Addr())
			n++
		}
		require.NoError(t, errors.Join(sockets[0].Close(), sockets[1].Close()))
	}
	return n
}

// download fetches many full segments from port 81 of a namespace.
func download(t *testing.T, client, server lab.Netns, at netip.Addr) {
	t.Helper()
	var l net.Listener
	require.NoError(t, server.Do(func() (err error) { l, err = net.Listen("tcp", "[::]:81"); return err }))
	in, err := client.Dial(t.Context(), "tcp", netip.AddrPortFrom(at, 81).String())
	require.NoError(t, err)
	out, err := l.Accept()
	require.NoError(t, err)
	defer func() { require.NoError(t, errors.Join(in.Close(), out.Close(), l.Close())) }()
	data := make([]byte, 10000)
	_, err = out.Write(data)
	require.NoError(t, errors.Join(err, in.SetDeadline(time.Now().Add(patience))))
	_, err = io.ReadFull(in, data)
	require.NoError(t, err, "from %s", at)
}

func warnings(t *testing.T, b *box.Box) (texts string) {
	t.Helper()
	s, err := b.Agent.Status(t.Context())
	require.NoError(t, err)
	for _, w := range s.Components {
		texts += w.Message + "\n"
	}
	return texts
}

func TestARouterPodUsesItsPrefixes(t *testing.T) {
	b := box.Start(t, box.Options{
		BPFRoot: testutils.Kernel(t, tools...).BPFRoot, AgentFlags: []string{grants, "--node-check=200ms", "--masquerade=nftables", "--service-cidrs=10.96.0.0/24,fd00:96::/112"},
		Files: map[string]string{"gw.yaml": gatewayYAML("gw-1"), "pods.yaml": box.PodYAML("t", "a", "", "") + box.PodYAML("t", "b", "", ""), "service.yaml": serviceYAML("a", clusterIPs)},
	})
	router := b.Add(lab.Pod{Namespace: "t", Name: "gw-1"})
	a, host := endOf(b.Add(lab.Pod{Namespace: "t", Name: "a", Ports: ports})), hostBehind(t, b, router)
	awaitTraffic(t, b, host, a.addrs)

	t.Run("pods, Services and the node talk with the hosts behind it", func(t *testing.T) {
		awaitTraffic(t, b, a, behind)
		awaitTraffic(t, b, host, clusterIPs)
		awaitTraffic(t, b, end{b.Node(), b.Record.NodeAddrs}, behind)
		require.Equal(t, 4, arrivals(t, host, a)+arrivals(t, a, host))
	})

	t.Run("large packets pass its narrow path", func(t *testing.T) {
		for f := range behind {
			download(t, host.ns, a.ns, clusterIPs[f])
			box.Sh(t, host.ns, "ping -c 1 -W 10 -s 4000 %s", a.addrs[f])
		}
	})

	t.Run("no other pod and no other prefix is admitted", func(t *testing.T) {
		other := b.Add(lab.Pod{Namespace: "t", Name: "b"})
		for _, from := range []end{{other.Netns, behind}, {router.Netns, addresses("10.9.0.2", "fd00:9::2")}, {router.Netns, other.Addresses}} {
			box.Sh(t, from.ns, "ip link set lo up; ip address add %s dev lo; ip address add %s dev lo nodad", from.addrs[0], from.addrs[1])
			require.Zero(t, arrivals(t, from, a), "from %s", from.addrs)
		}
	})

	t.Run("the hosts behind two routers talk, under the policy of each", func(t *testing.T) {
		b.Write("second.yaml", box.PodYAML("t", "second", "", "")+policyOf("second", "ingress: [{fromEntities: [host]}]"))
		b.InForce(1)
		second := end{b.Add(lab.Pod{Namespace: "t", Name: "second"}).Netns, addresses("10.7.0.2", "fd00:7::2")}
		box.Sh(t, second.ns, "ip address add %s dev eth0; ip address add %s dev eth0 nodad", second.addrs[0], second.addrs[1])
		awaitTraffic(t, b, second, behind)
		require.Zero(t, arrivals(t, host, second))
		require.NoError(t, b.DelPod(t.Context(), "t/second"))
		b.Remove("second.yaml")
	})

	t.Run("the policies of both pods judge", func(t *testing.T) {
		const cidrs = "[10.8.0.2/32, 'fd00:8::2/128']"
		for _, c := range []struct {
			pod, rules string
			from, to   end // the other direction is denied
		}{
			{"a", "ingress: [{fromCIDR: " + cidrs + "}], egress: [{toEndpoints: [{}]}]", host, a},
			{"a", "ingress: [{fromEndpoints: [{}]}], egress: [{toCIDR: " + cidrs + "}]", a, host},
			{"gw", "ingress: [{fromEntities: [world]}], egress: [{toEndpoints: [{matchLabels: {pod: a}}]}]", host, a},
			{"gw", "ingress: [{fromEndpoints: [{matchLabels: {pod: a}}]}], egress: [{toEntities: [world]}]", a, host},
		} {
			b.Write("policy.yaml", policyOf(c.pod, c.rules))
			b.InForce(1)
			awaitTraffic(t, b, c.from, c.to.addrs)
			require.Zero(t, arrivals(t, c.to, c.from), "%s under %s", c.pod, c.rules)
		}
	})

	t.Run("HTTP rules of other pods apply", func(t *testing.T) {
		const rule = "Entities: [world], toPorts: [{ports: [{port: '80', protocol: TCP}], rules: {http: [{path: /open}]}}]}]"
		b.Write("policy.yaml", policyOf("a", "ingress: [{from"+rule+", egress: [{to"+rule))
		b.InForce(1)
		for f := range behind {
			for path, want := range map[string]int{"/open": http.StatusOK, "/closed": http.StatusForbidden} {
				require.Eventually(t, func() bool { return get(host.ns, a.addrs[f], path) == want && get(a.ns, behind[f], path) == want }, patience, 20*time.Millisecond)
			}
		}
		b.Remove("policy.yaml")
		b.InForce(0)
	})

	t.Run("an address of the cluster that appears later ends the prefix", func(t *testing.T) {
		refused := func(why string) {
			b.Eventually(why, func() bool { return strings.Count(warnings(t, b), why) == 2 })
			require.Zero(t, arrivals(t, host, a))
			require.NotContains(t, box.Sh(t, b.Node(), "ip route"), "10.8.0.0/24")
		}
		b.Write("late.yaml", serviceYAML("late", addresses("10.8.0.9", "fd00:8::9")))
		refused("it contains the cluster IP")
		box.Sh(t, b.Node(), "ip address add 10.8.0.9 dev lo; ip address add fd00:8::9 dev lo")
		b.Remove("late.yaml")
		refused("9 of this node")
		box.Sh(t, b.Node(), "ip address del 10.8.0.9/32 dev lo; ip address del fd00:8::9/128 dev lo")
		awaitTraffic(t, b, host, a.addrs)
	})

	t.Run("it outlives the agent, but not the setting", func(t *testing.T) {
		require.NoError(t, b.KillAgent())
		require.Equal(t, 2, arrivals(t, host, a))
		started := make(chan error, 1)
		go func() { started <- b.StartReady(box.WaitReady) }()
		for len(started) == 0 {
			assert.NoError(t, b.Try(a.ns, a.addrs[0], behind[0], udp53))
			time.Sleep(5 * time.Millisecond)
		}
		require.NoError(t, errors.Join(<-started, b.KillAgent()))
		b.Record.AgentArgs = slices.DeleteFunc(b.Record.AgentArgs, func(arg string) bool { return arg == grants })
		require.NoError(t, b.StartReady(box.WaitReady))
		b.Eventually("the prefixes are withdrawn", func() bool { return arrivals(t, host, a) == 0 })
		require.NotContains(t, box.Sh(t, b.Node(), "ip route"), "10.8.0.0/24")
	})
}

// get returns the status of an HTTP request, or 0.
func get(from lab.Netns, to netip.Addr, path string) int {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: from.Dial, DisableKeepAlives: true}}
	answer, err := client.Get("http://" + netip.AddrPortFrom(to, 80).String() + path)
	if err != nil || answer.Body.Close() != nil {
		return 0
	}
	return answer.StatusCode
}

func TestAllNodesFollowARouterPod(t *testing.T) {
	modes := map[string][]string{"native": nil, "tunnel": {"--routing=vxlan"}}
	if testmode.Long() {
		modes["encrypted"] = []string{"--routing=vxlan", "--encryption=wireguard", "--kube-proxy-replacement=full"}
	}
	for mode, flags := range modes {
		t.Run(mode, func(t *testing.T) {
			nodes := lab.NodeSpecs(2)
			c := box.StartCluster(t, box.Options{
				BPFRoot: testutils.Kernel(t, tools...).BPFRoot, AgentFlags: append(flags, grants, "--masquerade=nftables"), Encryption: mode == "encrypted",
				Files: map[string]string{"gw-1.yaml": gatewayYAML("gw-1"), "gw-2.yaml": gatewayYAML("gw-2"), "pods.yaml": box.PodYAML("t", "a", "", "") + box.PodYAML("t", "b", "", "")},
			}, nodes, lab.Pod{Namespace: "t", Name: "gw-1", Node: "n1"}, lab.Pod{Namespace: "t", Name: "gw-2", Node: "n2"},
				lab.Pod{Namespace: "t", Name: "a", Node: "n2", Ports: ports}, lab.Pod{Namespace: "t", Name: "b", Node: "n1", Ports: ports})
			pod := func(name string) *lab.AttachedPod {
				p, err := c.Pod("t/" + name)
				require.NoError(t, err)
				return p
			}
			for i, names := range [][2]string{{"gw-1", "a"}, {"gw-2", "b"}} {
				other := c.Boxes[1-i]
				host, remote := hostBehind(t, other, pod(names[0])), endOf(pod(names[1]))
				awaitTraffic(t, other, host, remote.addrs)
				awaitTraffic(t, other, remote, behind)
				awaitTraffic(t, other, end{other.Node(), nodes[1-i].Uplink}, behind)
				require.Equal(t, 4, arrivals(t, host, remote)+arrivals(t, remote, host))
				for _, at := range remote.addrs {
					download(t, host.ns, remote.ns, at)
				}
				other.Remove(names[0] + ".yaml") // the next pod of the Deployment takes over
			}
			for _, b := range c.Boxes {
				require.NotContains(t, warnings(t, b), "was removed")
			}
		})
	}
}
