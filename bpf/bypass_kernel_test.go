package bpf_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/testutils"
)

const (
	actNext  = 1<<32 - 1 // TC_ACT_UNSPEC
	loopback = 1         // the device of every test run, and so the uplink
)

var neighbourMAC = [6]byte{2, 0, 0, 0, 7, 7}

// setNeighbour makes the outside address a pod of a neighbour on a device; 0 undoes that.
func (n *node) setNeighbour(f family, device uint32) { n.setHop(f, device, 0) }

// setHop is setNeighbour; tunnel is 1 if the device is the tunnel.
func (n *node) setHop(f family, device uint32, tunnel uint16) {
	key := struct {
		Bits    uint32
		Family  [4]byte
		Address [16]byte
	}{Bits: uint32(32 + outside(f).BitLen()), Family: [4]byte{pick[byte](outside(f), 1, 2)}}
	copy(key.Address[:], outside(f).AsSlice())
	if device == 0 {
		n.coll.Maps["weir_nodes"].Delete(key)
		return
	}
	n.put("weir_nodes", key, struct {
		Device uint32
		Via    [16]byte
		MAC    [6]byte
		Tunnel uint16
	}{Device: device, MAC: neighbourMAC, Tunnel: tunnel})
}

// fromNeighbour starts a packet from the outside address as it arrives on the uplink.
func fromNeighbour(f family, dst netip.Addr) packet {
	return packet{src: outside(f), dst: dst, srcMAC: neighbourMAC}
}

func (n *node) uplink(frame []byte) result {
	return n.run(n.coll.Programs["weir_from_netdev"], frame, loopback)
}

func TestAFlowPassesTheStackInBothDirectionsOrInNeither(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		out, in := between(a, a.addr(f), outside(f)), fromNeighbour(f, a.addr(f))
		sent := func(act uint32, p packet) { t.Helper(); require.Equal(t, act, n.from(a, p.frame(t)).act) }
		came := func(act uint32, p packet) { t.Helper(); require.Equal(t, act, n.uplink(p.frame(t)).act) }
		sent(actOK, out.tcp(1, 80, "S"))
		n.setNeighbour(f, loopback)
		for revision := range uint32(2) { // the second time, each flow is judged again
			came(actNext, in.tcp(80, 1, "A"))
			sent(actOK, out.tcp(1, 80, "A"))
			sent(actRedirect, out.tcp(2, 80, []string{"S", "A"}[revision]))
			came(actRedirect, in.tcp(80, 2, []string{"SA", "A"}[revision]))
			came(actRedirect, in.tcp(3, 80, []string{"S", "A"}[revision]))
			sent(actRedirect, out.tcp(80, 3, []string{"SA", "A"}[revision]))
			n.apply(a, slotAllow, 10+revision)
		}

		sent(actOK, out.udp(4, 53, "?"))
		came(actNext, in.udp(53, 4, "!"))
		came(actNext, in.tcp(80, 5, "SA")) // netfilter has translated its SYN
		require.EqualValues(t, actOK, n.via(a, loopback, in.tcp(6, 80, "S").frame(t)).act)
		sent(actOK, out.tcp(80, 6, "SA"))

		// The port of an ended flow is used for one that netfilter translates.
		sent(actRedirect, out.tcp(2, 80, "FA"))
		came(actRedirect, in.tcp(80, 2, "FA"))
		came(actNext, in.tcp(80, 2, "SA"))
		came(actNext, in.tcp(80, 2, "A"))

		last := out.tcp(80, 3, "A")
		last.ttl = 1
		sent(actOK, last)
		n.setNeighbour(f, 0)
		sent(actOK, out.tcp(80, 3, "A"))
		came(actNext, in.tcp(3, 80, "A"))
	})
}

func TestTheUplinkTakesNoForgedPacketAndPassesNoDeniedOne(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		in := fromNeighbour(f, a.addr(f))
		n.setNeighbour(f, 7)
		require.EqualValues(t, actNext, n.uplink(in.tcp(1, 80, "S").frame(t)).act, "by another device")
		n.setNeighbour(f, loopback)
		require.EqualValues(t, actRedirect, n.uplink(in.tcp(1, 80, "S").frame(t)).act)
		for _, flags := range []string{"S", "A"} {
			forged, foreign := in.tcp(1, 80, flags), in.tcp(1, 80, flags)
			forged.srcMAC[5]++
			foreign.dstMAC = gatewayMAC
			for _, frame := range [][]byte{forged.frame(t), foreign.frame(t), fromNeighbour(f, outside(f).Next()).tcp(1, 80, flags).frame(t)} {
				require.Equal(t, result{act: actNext, frame: frame}, n.uplink(frame))
			}
		}
		n.apply(a, slotDeny, 9)
		for _, p := range []packet{in.tcp(1, 80, "A"), in.tcp(2, 80, "S")} {
			r := n.uplink(p.frame(t))
			require.Equal(t, []any{uint32(actShot), drop.Policy}, []any{r.act, r.dropped()})
		}
	})
}

// The program remembers the tunnel's device for one tick of the clock, hence the rounds.
func TestASegmentOfATunnelledFlowIsTakenOnlyFromTheTunnel(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, _, a, b := livePair(t)
	other, err := net.InterfaceByIndex(int(b.ifindex))
	require.NoError(t, err)
	for _, f := range []family{v4, v6} {
		in := fromNeighbour(f, a.addr(f))
		n.setHop(f, loopback, 1)
		require.EqualValues(t, actRedirect, n.uplink(in.tcp(1, 80, "S").frame(t)).act)
		segment := in.tcp(1, 80, "A").frame(t)
		forged := slices.Concat(other.HardwareAddr, segment[6:])
		for range 20 {
			require.EqualValues(t, actRedirect, n.uplink(segment).act)
			act, err := n.coll.Programs["weir_from_netdev"].Run(&ebpf.RunOptions{Data: forged, Context: [11]uint32{10: b.ifindex}})
			require.NoError(t, err)
			require.EqualValues(t, actNext, act, "by another device")
		}
	}
}

// Many network cards hand a sum of the whole packet to the kernel. With the flag of this test,
// the kernel does the same, and fails the run if the sum is wrong afterwards (Linux 6.11).
func TestASegmentFromTheUplinkKeepsTheSumOfItsDevice(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		lb, err := lbmap.New(n.coll.Maps, 4096)
		require.NoError(t, err)
		s := &balanced{node: n, t: t, f: f, lb: lb, a: a, A: a.addr(f), S: mustAddr(pick(a.addr(f), "10.96.0.10", "fd00:96::10"))}
		s.serve(s.S, 0, outside(f))
		n.setNeighbour(f, loopback)
		for port, to := range []netip.AddrPort{netip.AddrPortFrom(outside(f), 8080), netip.AddrPortFrom(s.S, 80)} {
			s.same(s.send(s.p(s.A, to.Addr()).tcp(uint16(port), to.Port(), "S")), actRedirect, s.p(s.A, outside(f)).tcp(uint16(port), 8080, "S").frame(t))
			frame := fromNeighbour(f, s.A).tcp(8080, uint16(port), "SA").frame(t)
			run := ebpf.RunOptions{Data: frame, DataOut: slices.Clone(frame), Flags: unix.BPF_F_TEST_SKB_CHECKSUM_COMPLETE}
			act, err := n.coll.Programs["weir_from_netdev"].Run(&run)
			require.NoError(t, err)
			s.same(result{act: act, frame: run.DataOut}, actRedirect, s.p(to.Addr(), s.A).tcp(to.Port(), uint16(port), "SA").frame(t))
		}
	})
}

// The flow of a deleted pod stays, and is judged as one that began on this node. A neighbour that
// sends from the same address is the world, not the host.
func TestTheUplinkRidesNoFlowThatBeganOnTheNode(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, _, b := originPair(t)
		gone := n.add(30, 3003, 0, outside(v4).String(), outside(v6).String())
		n.apply(gone, slotAllow, 1)
		require.EqualValues(t, actRedirect, n.from(gone, between(gone, outside(f), b.addr(f)).tcp(1, 80, "S").frame(t)).act)
		n.hide(gone)
		n.know(netip.PrefixFrom(outside(f), outside(f).BitLen()).String(), hostID, 0)
		n.apply(b, slotHost, 2)
		require.EqualValues(t, actOK, n.from(b, between(b, b.addr(f), outside(f)).tcp(80, 1, "SA").frame(t)).act)

		n.setNeighbour(f, loopback)
		segment := fromNeighbour(f, b.addr(f)).tcp(1, 80, "A").frame(t)
		denied := func(r result) { require.Equal(t, []any{uint32(actShot), drop.Policy}, []any{r.act, r.dropped()}) }
		require.EqualValues(t, actNext, n.uplink(segment).act, "the flow passes the stack since its pod left")
		denied(n.via(b, loopback, segment))

		const ctStack = 1 << 7 // older programs did not set it when a pod left
		table := pick(outside(f), "weir_ct4", "weir_ct6")
		var key []byte
		var e flow
		require.True(t, n.coll.Maps[table].Iterate().Next(&key, &e))
		e.Flags &^= ctStack
		n.put(table, key, e)
		denied(n.uplink(segment))
	})
}

// tooBig is the error that a router sends for a packet that does not fit its next link.
func tooBig(t *testing.T, from, quoted packet) []byte {
	t.Helper()
	return quoting(t, from, pick[uint8](from.src, 3, 2), pick[uint8](from.src, 4, 0), quoted)
}

func TestAnErrorTakesTheWayOfTheFlowThatItQuotes(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		n.setNeighbour(f, loopback)
		out, in := between(a, a.addr(f), outside(f)), fromNeighbour(f, a.addr(f))
		fromNode := packet{src: outside(f).Next(), dst: a.addr(f)}

		n.from(a, out.tcp(1, 80, "S").frame(t))
		n.uplink(in.tcp(80, 2, "S").frame(t))
		n.via(a, loopback, in.tcp(80, 3, "S").frame(t))
		n.from(a, out.udp(4, 80, "?").frame(t))
		flows := []struct {
			name           string
			sent, received packet
			leaves, comes  uint32
		}{
			{"the pod is the client", out.tcp(1, 80, "A"), in.tcp(80, 1, "A"), actRedirect, actRedirect},
			{"the pod is the server", out.tcp(2, 80, "A"), in.tcp(80, 2, "A"), actRedirect, actRedirect},
			{"TCP through the stack", out.tcp(3, 80, "A"), in.tcp(80, 3, "A"), actOK, actNext},
			{"UDP", out.udp(4, 80, ""), in.udp(80, 4, ""), actOK, actNext},
			{"no flow", out.tcp(5, 80, "A"), in.tcp(80, 5, "A"), actShot, actNext},
		}

		for revision, c := range slices.Concat(flows, flows) {
			require.Equal(t, c.leaves, n.from(a, tooBig(t, out, c.received)).act, c.name)
			require.Equal(t, c.comes, n.uplink(tooBig(t, in, c.sent)).act, c.name)
			require.Equal(t, c.comes, n.uplink(tooBig(t, fromNode, c.sent)).act, c.name)
			if revision >= len(flows)-1 { // the second time, each flow is judged again
				n.apply(a, slotAllow, uint32(10+revision))
			}
		}
	})
}

func TestTheUplinkTakesOnlyTheAllowedErrorsOfItsOwnFlows(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		n.setNeighbour(f, loopback)
		syn, in := between(a, a.addr(f), outside(f)).tcp(1, 80, "S"), fromNeighbour(f, a.addr(f))
		fromRouter := tooBig(t, packet{src: outside(f).Next(), dst: a.addr(f)}, syn)
		n.from(a, syn.frame(t))
		require.EqualValues(t, actRedirect, n.uplink(fromRouter).act)

		forged := in
		forged.srcMAC[5]++
		require.EqualValues(t, actNext, n.uplink(tooBig(t, forged, syn)).act, "a pod's address with another MAC")
		require.EqualValues(t, actNext, n.uplink(quoting(t, in, pick[uint8](in.src, 8, 128), 0, syn)).act, "a ping")

		const tunnel = 7
		n.setHop(f, tunnel, 1)
		require.EqualValues(t, actNext, n.uplink(fromRouter).act, "beside the tunnel")

		n.setNeighbour(f, loopback)
		n.apply(a, slotDeny, 9)
		require.Equal(t, drop.Policy, n.uplink(fromRouter).dropped())
	})
}

func TestAFlowWhoseSYNHasOptionsPassesTheStackInBothDirections(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		n.setNeighbour(f, loopback)
		syn := between(a, a.addr(f), outside(f)).tcp(1, 80, "S")
		if f == v4 {
			syn.options = slices.Repeat([]layers.IPv4Option{{OptionType: 1, OptionLength: 1}}, 4) // no operation
		} else {
			syn = syn.extended(t, unix.IPPROTO_DSTOPTS, []byte{unix.IPPROTO_TCP, 0, 1, 4, 0, 0, 0, 0}) // padding
		}

		require.EqualValues(t, actOK, n.from(a, syn.frame(t)).act)
		require.EqualValues(t, actNext, n.uplink(fromNeighbour(f, a.addr(f)).tcp(80, 1, "SA").frame(t)).act)
	})
}
