package twin

import "slices"

const vpnMTU = 1420

var (
	// vpn is a pod that forwards everything to and from a host behind a narrow link. The namespace with its name is
	// that host's, so scenarios use it like any pod.
	vpn       = host{name: "vpn", addrs: addrs("10.77.2.12", "fd00:77:2::12"), node: 2, hostPort: 9022}
	behindVPN = host{name: vpn.name, addrs: addrs("192.0.2.2", "fd00:92::2")}

	deletedPod = host{name: "deleted", addrs: addrs("10.77.2.77", "fd00:77:2::77"), node: 2}
)

// addVPN adds the pod and its host to all clusters.
func (w *twin) addVPN() {
	w.createPod(vpn)
	w.eachCluster((*cluster).connectVPN)
}

func (c *cluster) connectVPN() {
	const pod = "vpn-pod"
	c.addNetns(pod)
	c.addNetns(behindVPN.name)
	c.attach(vpn, c.netns(pod))

	v4, v6 := behindVPN.addrs[0], behindVPN.addrs[1]
	c.sh(pod, `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		ip link add tun0 up mtu %d type veth peer name eth0 mtu %[1]d netns %s
		ip address add %s/24 dev tun0; ip address add %s/64 dev tun0`, vpnMTU, c.netns(behindVPN.name), v4.Prev(), v6.Prev())
	c.sh(pod, `nft 'table inet vpn {
		chain in { type nat hook prerouting priority -100; iifname eth0 dnat ip to %s; iifname eth0 dnat ip6 to %s; }
		chain out { type nat hook postrouting priority 100; iifname tun0 masquerade; }; }'`, v4, v6)

	// The host announces the segments of Ethernet, as if it lay in a network beyond the link's other end.
	c.sh(behindVPN.name, `ip link set eth0 up; ip address add %s/24 dev eth0; ip address add %s/64 dev eth0
		ip route add default via %s advmss 1460; ip route add default via %s advmss 1440`, v4, v6, v4.Prev(), v6.Prev())
	serve(c.t, c.netns(behindVPN.name), behindVPN)
}

// useVPN gives the VPN pod the part of a2, if that is the client or a backend.
func (s *scenario) useVPN() {
	a2 := pods[2]
	if s.client == a2 {
		s.client = vpn
	} else if i := slices.Index(s.backends, a2); i >= 0 {
		s.backends[i] = vpn
	}
}

// icmpScenarios returns connections between nodes that hang if their ICMP errors are lost. They need a round of their
// own, and no two send to the same narrow path, because a sender remembers its MTU from any flow.
func icmpScenarios() (all []*scenario) {
	a1, b1, b2 := pods[0], pods[1], pods[3]
	for family := range 2 {
		add := func(client, backend host, by way) {
			all = append(all, &scenario{
				family: family, client: client, backends: []host{backend}, ways: []way{by},
				transport: tcp, pool: 1, size: 20_000,
			})
		}
		ways := []way{direct, clusterIP}

		add(vpn, a1, ways[family])   // the client's pod reports an answer
		add(b1, vpn, ways[1-family]) // the server's pod reports a request
		add(outside, vpn, nodePort1) // the same, to a client that the other node has forwarded
		add(narrow, b2, nodePort1)   // a router reports an answer, by way of the other node
		add(a1, deletedPod, direct)  // the other node reports the SYN
	}
	return all
}
