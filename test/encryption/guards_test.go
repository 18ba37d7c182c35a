package encryption

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/test/box"
)

// deleteEachObject damages n1 while its agent is down. The next agent must repair it.
func (s *site) deleteEachObject(t *testing.T) {
	both := func(command string) string { return "ip -4 " + command + "; ip -6 " + command }
	for _, script := range []string{
		"ip link del " + device(t, s.n1),
		"ip link del weir_vxlan",
		both("rule del priority 88"),
		both("rule del priority 87"),
		both("rule del priority 87") + "; " + both("rule del priority 88"), // as systemd-networkd does
		fmt.Sprintf("ip route del %s table 88", s.specs[1].Uplink[s.outer]),
		both("route flush table 88"),
		both("route flush table 87"),
		"ip route del 10.77.2.0/24; ip route del fd00:77:2::/112",
		both("route flush table all proto 87"), // that too
		"nft delete table inet weir",
	} {
		t.Run(script, s.secretly(func(t *testing.T) {
			rounds, stop := s.chatter(t)
			defer stop()
			rounds(1)
			require.NoError(t, s.n1.KillAgent())
			box.Sh(t, s.n1.Node(), "%s", script)
			rounds(4)
			require.NoError(t, s.n1.StartWireGuard())
			require.NoError(t, s.n1.StartReady(box.WaitReady))
			s.allWaysWork(t)
		}))
	}
	awaitEncrypted(t, s.Boxes...)

	rounds, stop := s.chatter(t)
	defer stop()
	name := device(t, s.n1)
	for script, warning := range map[string]string{
		both("rule del priority 88"): "the routing rule for encryption was removed",
		fmt.Sprintf("wg set %s peer %s remove", name, encryptionOf(t, s.n2).PublicKey): "a peer of the device",
	} {
		box.Sh(t, s.n1.Node(), "%s", script)
		s.n1.AwaitWarning(t, warning)
		rounds(1)
	}
	s.allWaysWork(t)
	s.n1.Restart(t) // it ends the warnings
}

// noSizeMakesFragments sends each size up to the MTU of the pod, which WireGuard pads to a multiple of 16.
func (s *site) noSizeMakesFragments(t *testing.T) {
	mtu := []int{1390, 1350}[s.outer]
	seen := s.tap(t)
	for i, to := range s.b.Addresses {
		assert.Contains(t, box.Sh(t, s.a.Netns, "ip route get %s", to), fmt.Sprint("mtu ", mtu))
		c, err := s.a.Netns.Dial(t.Context(), "udp", netip.AddrPortFrom(to, echoPort).String())
		require.NoError(t, err)
		require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
		for size := mtu - 40; size <= mtu+1; size++ { // the pod itself makes fragments of the last
			message := make([]byte, size-[]int{28, 48}[i])
			_, err := c.Write(message)
			require.NoError(t, err)
			n, err := c.Read(make([]byte, 2*mtu))
			require.NoError(t, err, "%d bytes", size)
			require.Len(t, message, n)
		}
		require.NoError(t, c.Close())
	}
	w := seen()
	assert.Zero(t, w.fragments)
	assert.Equal(t, 1500, w.largest)
}

// datagram returns an IP packet.
func datagram(t *testing.T, from, to netip.Addr, port uint16, payload []byte) []byte {
	var ip interface {
		gopacket.NetworkLayer
		gopacket.SerializableLayer
	} = &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: from.AsSlice(), DstIP: to.AsSlice()}
	if to.Is6() {
		ip = &layers.IPv6{Version: 6, HopLimit: 64, NextHeader: layers.IPProtocolUDP, SrcIP: from.AsSlice(), DstIP: to.AsSlice()}
	}
	udp, buffer := &layers.UDP{SrcPort: 40000, DstPort: layers.UDPPort(port)}, gopacket.NewSerializeBuffer()
	require.NoError(t, udp.SetNetworkLayerForChecksum(ip))
	require.NoError(t, gopacket.SerializeLayers(buffer, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, ip, udp, gopacket.Payload(payload)))
	return buffer.Bytes()
}

// inject sends a packet from the switch, which has routes to all pods.
func (s *site) inject(t *testing.T, to netip.Addr, packet []byte) {
	family, target := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.As16()})
	if to.Is4() {
		family, target = unix.AF_INET, &unix.SockaddrInet4{Addr: to.As4()}
	}
	require.NoError(t, s.Node().Do(func() error {
		fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		if err != nil {
			return err
		}
		defer func() { _ = unix.Close(fd) }()
		return unix.Sendto(fd, packet, 0, target)
	}))
}

// plaintextThatArrives sends to pod a in the name of n2 and its pod, and returns the forms that a has got.
func (s *site) plaintextThatArrives(t *testing.T) (arrived []string) {
	const port = echoPort + 2
	for i, to := range s.a.Addresses {
		var c *net.UDPConn
		require.NoError(t, s.a.Netns.Do(func() (err error) {
			c, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, port)))
			return err
		}))
		n1, n2 := s.specs[0].Uplink[s.outer], s.specs[1].Uplink[s.outer]
		headers := []byte{8, 0, 0, 0, 0, 0, 6, 0, 2, 0x57, 0x45, 0x49, 0x52, 2, 2, 0x57, 0x45, 0x49, 0x52, 3} // VXLAN, and the MACs of the tunnel
		headers = binary.BigEndian.AppendUint16(headers, []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6}[i])
		s.inject(t, n1, datagram(t, n2, n1, tunnelPort, append(headers, datagram(t, s.b.Addresses[i], to, port, []byte("tunnel"))...)))
		s.inject(t, to, datagram(t, s.b.Addresses[i], to, port, []byte("pod")))
		s.inject(t, to, datagram(t, s.specs[2].Pools[i].Addr().Next().Next().Next(), to, port, []byte("unknown pod")))
		s.inject(t, to, datagram(t, s.specs[1].Uplink[i], to, port, []byte("node")))
		s.inject(t, to, datagram(t, outside.Addresses[i], to, port, []byte("outside")))
		for buffer, limit := make([]byte, 100), patience; ; {
			require.NoError(t, c.SetDeadline(time.Now().Add(limit)))
			n, err := c.Read(buffer)
			if err != nil {
				require.ErrorIs(t, err, os.ErrDeadlineExceeded)
				break
			}
			if arrived = append(arrived, string(buffer[:n])); string(buffer[:n]) == "outside" {
				limit = 100 * time.Millisecond
			}
		}
		require.NoError(t, c.Close())
	}
	slices.Sort(arrived)
	return arrived
}

// plaintextIsRefused switches the other checks of sources off, so that only encryption refuses.
func (s *site) plaintextIsRefused(t *testing.T) {
	box.Sh(t, s.n1.Node(), "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0")
	s.n1.Restart(t, "--encryption=migrate", "--strict-sources=false")
	assert.Equal(t, "node,outside,pod,tunnel,unknown pod", strings.Join(slices.Compact(s.plaintextThatArrives(t)), ","))
	s.n1.Restart(t, "--encryption=wireguard")
	assert.Equal(t, []string{"outside", "outside"}, s.plaintextThatArrives(t))
	for _, at := range s.specs[0].Uplink { // the host ports of n1 stay open to other nodes
		w := way{"own-address", s.n3.Node(), "udp", netip.AddrPortFrom(at, hostPort)}
		box.Await(t, func() error { return w.try(t.Context()) })
	}
	box.Sh(t, s.n1.Node(), "sysctl -w net.ipv4.conf.all.rp_filter=1")
	s.n1.Restart(t, "--strict-sources=true")
}
