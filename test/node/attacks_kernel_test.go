package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

// bareTargets are addresses behind an uplink whose device computes no checksums.
var bareTargets = []netip.Addr{netip.MustParseAddr("203.0.113.77"), netip.MustParseAddr("2001:db8:77::1")}

// bareUplink gives the node an uplink towards bareTargets that leaves checksums to
// the kernel, and returns a tap on it: what it sees is as it leaves the node.
func bareUplink(t *testing.T, b *box.Box) *tap {
	t.Helper()
	err := b.Node().Do(func() error {
		tun := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: "bare0"}, Mode: unix.IFF_TUN, Flags: unix.IFF_NO_PI, Queues: 1, NonPersist: true}
		if err := netlink.LinkAdd(tun); err != nil {
			return fmt.Errorf("making a TUN device: %w", err)
		}
		t.Cleanup(func() {
			for _, f := range tun.Fds {
				f.Close()
			}
		})
		if err := netlink.LinkSetUp(tun); err != nil {
			return err
		}
		for _, a := range bareTargets {
			dst := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
			if err := netlink.RouteAdd(&netlink.Route{LinkIndex: tun.Index, Dst: dst, Scope: netlink.SCOPE_LINK}); err != nil {
				return fmt.Errorf("a route to %s: %w", a, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return newTap(t, b.Node(), "bare0")
}

// putPartial sends a packet out of a pod whose checksum the node is to fill in: the sum
// from a byte of the packet on, into the two bytes at an offset of it.
func putPartial(t *testing.T, p *lab.AttachedPod, packet []byte, start, offset int) {
	t.Helper()
	err := p.Netns.Do(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		routes, err := netlink.NeighList(link.Attrs().Index, netlink.FAMILY_ALL)
		if err != nil {
			return err
		}
		frame := make([]byte, 14, 14+len(packet))
		for _, n := range routes {
			if len(n.HardwareAddr) == 6 {
				copy(frame, n.HardwareAddr) // of the gateway: a pod has no other neighbour
			}
		}
		copy(frame[6:], link.Attrs().HardwareAddr)
		binary.BigEndian.PutUint16(frame[12:], map[bool]uint16{true: unix.ETH_P_IP, false: unix.ETH_P_IPV6}[packet[0]>>4 == 4])
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1); err != nil {
			return err
		}
		h := make([]byte, 10) // struct virtio_net_hdr
		h[0] = 1              // VIRTIO_NET_HDR_F_NEEDS_CSUM
		binary.NativeEndian.PutUint16(h[6:], uint16(14+start))
		binary.NativeEndian.PutUint16(h[8:], uint16(offset))
		return unix.Sendto(fd, append(append(h, frame...), packet...), 0, &unix.SockaddrLinklayer{Ifindex: link.Attrs().Index})
	})
	if err != nil {
		t.Fatal(err)
	}
}

// leaves matches packets that leave for a port of an address.
func leaves(proto types.Proto, dst netip.Addr, port uint16) func(seen) bool {
	return func(s seen) bool { return s.out && s.proto == proto && s.dst == dst && s.dport == port }
}

// The source port with which the sum from the destination port on, written over that
// port, turns one port into the other in a packet whose own checksum is right then.
// RFC 1071: the sum of a right packet is 0xffff, so the rest of it is known.
func forgingPort(src, dst netip.Addr, proto types.Proto, length int, allowed uint16) uint16 {
	pseudo := sum16(0, append(src.AsSlice(), dst.AsSlice()...))
	pseudo = sum16(uint32(pseudo), []byte{0, byte(proto), byte(length >> 8), byte(length)})
	return sum16(uint32(allowed)+uint32(^pseudo), nil)
}

// A pod that may reach one port makes the node write another one into its packet.
func TestN07NoPortIsWrittenOnTheWayOut(t *testing.T) {
	env := testutils.Kernel(t, testutils.File("/dev/net/tun"))
	rule := fmt.Sprintf("egress: [{to: [{ipBlock: {cidr: %s/32}}, {ipBlock: {cidr: \"%s/128\"}}], ports: [{port: 80}, {port: 53, protocol: UDP}]}]", bareTargets[0], bareTargets[1])
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "p", "", ""), "policies.yaml": isolate("p", "policyTypes: [Egress], "+rule),
	}})
	p := b.Add(lab.Pod{Namespace: "x", Name: "p"})
	b.InForce(1)
	uplink := bareUplink(t, b)
	const denied = 22
	for i, src := range p.Addresses {
		dst, header := bareTargets[i], map[bool]int{true: 20, false: 40}[src.Is4()]
		put(t, p.Netns, udpMessage(netip.AddrPortFrom(src, 5353), netip.AddrPortFrom(dst, 53), []byte("first")).whole()) // asks for the gateway's address
		b.Eventually("the first datagram", func() bool { return len(uplink.all(t, leaves(types.ProtoUDP, dst, 53))) > 0 })
		for _, c := range []struct {
			proto   types.Proto
			allowed uint16
			field   int
		}{{types.ProtoUDP, 53, 6}, {types.ProtoTCP, 80, 16}} {
			message := func(from, port uint16) message {
				s, d := netip.AddrPortFrom(src, from), netip.AddrPortFrom(dst, port)
				if c.proto == types.ProtoTCP {
					return synMessage(s, d)
				}
				return udpMessage(s, d, []byte("attack"))
			}
			length := len(message(1, 1).payload)
			port := forgingPort(src, dst, c.proto, length, c.allowed)
			forged := message(port, denied) // its checksum is right for the denied port
			binary.BigEndian.PutUint16(forged.payload[2:], c.allowed)
			before := drops(t, b)[drop.PartialChecksum]
			putPartial(t, p, forged.whole(), header+2, 0)

			// What is left to the node as the kernel does it, comes with a right checksum.
			honest := message(40000, c.allowed)
			right := binary.BigEndian.Uint16(honest.payload[c.field:])
			pseudo := sum16(0, append(src.AsSlice(), dst.AsSlice()...))
			binary.BigEndian.PutUint16(honest.payload[c.field:], sum16(uint32(pseudo), []byte{0, byte(c.proto), byte(length >> 8), byte(length)}))
			putPartial(t, p, honest.whole(), header, c.field)
			came := func() []seen {
				return uplink.all(t, func(s seen) bool { return leaves(c.proto, dst, c.allowed)(s) && s.sport == 40000 })
			}
			b.Eventually("the honest packet", func() bool { return len(came()) > 0 })
			if got := binary.BigEndian.Uint16(came()[0].payload[c.field:]); got != right {
				t.Fatalf("%s to %s: the node wrote the checksum %#x, want %#x: this device proves nothing", c.proto, dst, got, right)
			}
			if n := len(uplink.all(t, leaves(c.proto, dst, denied))); n != 0 {
				t.Errorf("%s to %s: %d packets left for port %d, which is denied", c.proto, dst, n, denied)
			}
			// Some kernels move the checksum to its own field first. The packet then leaves as it was judged.
			asJudged := len(uplink.all(t, func(s seen) bool { return leaves(c.proto, dst, c.allowed)(s) && s.sport == port }))
			if n := int(drops(t, b)[drop.PartialChecksum][1] - before[1]); n+asJudged != 1 {
				t.Errorf("%s to %s: %d packets dropped for their partial checksum and %d left as judged, want 1 in all", c.proto, dst, n, asJudged)
			}
		}
	}
}

// Errors about a flow follow the policy of now, not that of the flow's first packet.
func TestN08ErrorsFollowThePolicyOfNow(t *testing.T) {
	env := testutils.Kernel(t)
	allow := isolate("p", "policyTypes: [Ingress, Egress], egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: \"::/0\"}}]}]")
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{abroad}, Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "p", "", ""), "policies.yaml": allow,
	}})
	p, router := b.Add(lab.Pod{Namespace: "x", Name: "p"}), b.Record.Hosts[0]
	b.InForce(1)
	pod, far := newTap(t, p.Netns, "eth0"), newTap(t, router.Netns, "eth0")
	var reports [][]byte // one of each family and protocol, by the router about what p sent
	kinds := []func(seen) bool{}
	for i, src := range p.Addresses {
		dst := router.Addresses[i]
		kind := map[bool]uint8{true: 3, false: 1}[src.Is4()]
		for _, m := range []message{
			udpMessage(netip.AddrPortFrom(src, 40001), netip.AddrPortFrom(dst, 5000), []byte("q")),
			synMessage(netip.AddrPortFrom(src, 40002), netip.AddrPortFrom(dst, 5001)),
		} {
			put(t, p.Netns, m.whole())
			b.Eventually("the flow's first packet", func() bool {
				return len(far.all(t, func(s seen) bool { return !s.out && s.src == src && s.proto == m.proto })) > 0
			})
			ip := m.whole()
			reports = append(reports, icmpMessage(dst, src, kind, 1, 0, ip[:len(ip)-len(m.payload)+8]).whole())
			quoted := ip[:len(ip)-len(m.payload)+4]
			kinds = append(kinds, func(s seen) bool {
				return incomingICMP(dst, kind)(s) && bytes.Contains(s.payload, quoted[len(quoted)-4:])
			})
		}
	}
	// The far end's own kernel refuses the ports; its answers count as they come, so a
	// difference is asked for below.
	const rounds, perRound = 25, 10
	for round := range rounds {
		b.Write("more.yaml", isolate("other", fmt.Sprintf("policyTypes: [Ingress], ingress: [{from: [{ipBlock: {cidr: 198.51.100.%d/32}}]}]", round)))
		before := make([]int, len(kinds))
		for i, k := range kinds {
			before[i] = len(pod.all(t, k))
		}
		for range perRound {
			put(t, router.Netns, reports...)
		}
		for i, k := range kinds {
			b.Eventually(fmt.Sprintf("errors of round %d about flow %d", round, i), func() bool { return len(pod.all(t, k)) >= before[i]+perRound })
		}
	}
	b.Write("policies.yaml", isolate("p", "policyTypes: [Ingress, Egress]")+isolate("q", "policyTypes: [Ingress]"))
	b.Remove("more.yaml")
	b.InForce(2)
	before := make([]int, len(kinds))
	for i, k := range kinds {
		before[i] = len(pod.all(t, k))
	}
	dropped := drops(t, b)
	sum := func(m map[drop.Reason][2]uint64) (n uint64) {
		for _, v := range m {
			n += v[0] + v[1]
		}
		return n
	}
	for range perRound {
		put(t, router.Netns, reports...)
	}
	b.Eventually("the errors of denied flows are dropped", func() bool { return sum(drops(t, b)) >= sum(dropped)+uint64(perRound*len(reports)) })
	for i, k := range kinds {
		if n := len(pod.all(t, k)) - before[i]; n != 0 {
			t.Errorf("%d errors about flow %d arrived, which is denied now", n, i)
		}
	}
}

// What other pods do is told while one pod floods with what it may not send.
func TestN54AFloodHidesNoOtherVerdict(t *testing.T) {
	env := testutils.Kernel(t)
	// The history holds the whole flood, so that the result does not depend on the reader's speed.
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, AgentFlags: []string{"--flow-buffer=1048576"}, Files: map[string]string{
		"pods.yaml":     box.PodYAML("x", "hostile", "", "") + box.PodYAML("x", "web", "", "") + box.PodYAML("x", "client", "", ""),
		"policies.yaml": isolate("hostile", "policyTypes: [Egress]") + isolate("web", "policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {pod: client}}}], ports: [{port: 80}]}]"),
	}})
	hostile, web, client := b.Add(lab.Pod{Namespace: "x", Name: "hostile"}), b.Add(lab.Pod{Namespace: "x", Name: "web", Ports: []lab.Port{http80}}), b.Add(lab.Pod{Namespace: "x", Name: "client"})
	b.InForce(2)
	// Not by lab.Follow: that one ends if the flood has events left out.
	var mu sync.Mutex
	told := map[uint16]int{} // verdicts about the client's packets, by source port
	started, monitored := make(chan struct{}), make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		monitored <- b.Agent.Monitor(ctx, gen.GetMonitorParams{}, func() { close(started) }, func(e gen.Event) error {
			if e.Verdict == gen.VerdictDeny && e.Type == gen.EventDrop && e.Source.IP == client.Addresses[0].String() {
				mu.Lock()
				defer mu.Unlock()
				told[e.Source.Port]++
			}
			return nil
		})
	}()
	select {
	case <-started:
	case err := <-monitored:
		t.Fatal(err)
	}

	done, flooded := make(chan struct{}), make(chan uint64)
	go func() { // as fast as one thread can
		var sent uint64
		defer func() { flooded <- sent }()
		_ = hostile.Netns.Do(func() error {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			to := &unix.SockaddrInet4{Addr: web.Addresses[0].As4()}
			for end := time.Now().Add(time.Minute); time.Now().Before(end); sent++ {
				select {
				case <-done:
					return nil
				default:
				}
				to.Port = 1 + int(sent%60000)
				_ = unix.Sendto(fd, []byte("flood"), 0, to)
			}
			return nil
		})
	}()
	before := drops(t, b)[drop.Policy]
	b.Eventually("the flood is on", func() bool { return drops(t, b)[drop.Policy][1] > before[1]+5000 })
	const verdicts = 100
	for n := range verdicts {
		if n%10 == 0 { // all along the flood
			before = drops(t, b)[drop.Policy]
			b.Eventually("the flood goes on", func() bool { return drops(t, b)[drop.Policy][1] > before[1]+1000 })
		}
		put(t, client.Netns, synMessage(netip.AddrPortFrom(client.Addresses[0], uint16(31000+n)), netip.AddrPortFrom(web.Addresses[0], 8080)).whole())
	}
	close(done)
	sent := <-flooded
	if sent < 5000 {
		t.Fatalf("%d packets are no flood", sent)
	}
	all := func() (n int) {
		mu.Lock()
		defer mu.Unlock()
		return len(told)
	}
	b.Eventually(fmt.Sprintf("all %d verdicts beside a flood of %d packets", verdicts, sent), func() bool { return all() >= verdicts })
	cancel()
	<-monitored
	for n := range verdicts {
		if got := told[uint16(31000+n)]; got != 1 {
			t.Errorf("the verdict about port %d is told %d times, want once", 31000+n, got)
		}
	}
}
