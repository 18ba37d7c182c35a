package twin

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	classE      = host{name: "class-e", addrs: addrs("245.18.3.2", "fd00:18:3::2")}
	limited     = host{name: "limited", addrs: addrs("10.77.1.13", "fd00:77:1::13"), node: 1, hostPort: 9013} // to 1 kbit/s
	withSidecar = pods[3]                                                                                     // which declares its host port
)

// addUnusualHosts adds classE and limited to all clusters.
func (w *twin) addUnusualHosts() {
	w.createPod(limited)
	w.eachCluster(func(c *cluster) {
		c.addNetns(classE.name)
		c.connectToRouter(classE)
		serve(c.t, c.netns(classE.name), classE)

		c.addNetns(limited.name)
		c.attach(limited, c.netns(limited.name))
		serve(c.t, c.netns(limited.name), limited)
	})
}

// floodLimitedPod keeps both buckets of the pod empty, until the result is called.
func (w *twin) floodLimitedPod() (stop func()) {
	const discardPort, burst = 9, 300 // datagrams, which are more than a bucket holds
	ctx, cancel := context.WithCancel(w.t.Context())
	var senders sync.WaitGroup

	w.eachCluster(func(c *cluster) {
		for from, to := range map[host]host{pods[0]: limited, limited: pods[0]} {
			sink := netip.AddrPortFrom(to.addrs[0], discardPort).String()
			listenUDP(w.t, c.netns(to.name), sink)
			conn, err := c.netns(from.name).Dial(ctx, "udp", sink)
			require.NoError(w.t, err)

			for range burst {
				sendKilobyte(conn)
			}
			senders.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
					sendKilobyte(conn)
				}
				_ = conn.Close()
			})
		}
	})
	return func() {
		cancel()
		senders.Wait()
	}
}

func sendKilobyte(conn net.Conn) { _, _ = conn.Write(make([]byte, 1024)) } // most are dropped anyway

// usePrivilegedPorts makes the client one like that of NFS.
func (s *scenario) usePrivilegedPorts() {
	s.privileged, s.bound = true, true
	s.pool, s.burst = 1, min(s.burst, 4)
	s.ways = s.ways[:1]
}

// unusualScenarios returns those with addresses, ports and pods that the seeded ones meet seldom or never.
func unusualScenarios() (all []*scenario) {
	a1, a2 := pods[0], pods[2]
	for family := range 2 {
		add := func(client, backend host, by way, over transport) *scenario {
			s := &scenario{
				family: family, client: client, backends: []host{backend}, ways: []way{by},
				transport: over, pool: 1, burst: 2, size: 16, ending: clientClose,
			}
			all = append(all, s)
			return s
		}

		for _, over := range []transport{tcp, connectedUDP} {
			add(a1, classE, direct, over)
			add(classE, a2, nodePort1, over)
			add(outside, withSidecar, hostPort, over)

			add(a1, outside, direct, over).usePrivilegedPorts()
			for _, backend := range []host{a2, nodes[1], classE} { // n1 forwards to each in another way
				add(outside, backend, nodePort1, over).usePrivilegedPorts()
			}
		}

		add(nodes[0], limited, direct, tcp) // the kubelet's probes

		stun := add(a2, classE, direct, unconnectedUDP)
		stun.bound, stun.comparesPort = true, true
	}
	return all
}
