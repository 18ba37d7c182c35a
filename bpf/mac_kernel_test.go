package bpf_test

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
)

// Whatever a pod sends from its own address tells the MAC of its link, and all frames
// to the pod go there from then on.
func TestN29TheMACIsLearnedFromThePodsOwnFrames(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	all, solicited, none := mustAddr("ff02::1"), mustAddr("ff02::1:ff00:1"), netip.IPv6Unspecified()
	as := func(mac [6]byte, p packet) packet { p.srcMAC = mac; return p }
	mac := [6]byte{0x0e, 1, 2, 3, 4, 0}
	for name, frame := range map[string]func() []byte{
		"IPv4":                       func() []byte { return as(mac, between(a, a.v4, b.v4).udp(1, 2, "x")).frame(t) },
		"IPv6":                       func() []byte { return as(mac, between(a, a.v6, b.v6).udp(1, 2, "x")).frame(t) },
		"to nobody":                  func() []byte { return as(mac, between(a, a.v4, mustAddr("224.0.0.9")).udp(1, 2, "x")).frame(t) },
		"a question for the gateway": func() []byte { return arp(broadcast, mac, 1, mac, a.v4, [6]byte{}, gateway4) },
		"the announcement by ARP":    func() []byte { return arp(broadcast, mac, 1, mac, a.v4, broadcast, a.v4) },
		"a solicitation":             func() []byte { return nd(as(mac, between(a, a.v6, solicited)), 135, 0, gateway6).frame(t) },
		"the announcement by NDP":    func() []byte { return nd(as(mac, between(a, a.v6, all)), 136, 1<<29, a.v6).frame(t) },
	} {
		mac[5]++ // another one each time, and at the end its first again
		n.from(a, frame())
		goesTo(t, n, name, a, b, mac)
	}
	n.from(a, between(a, a.v4, b.v4).udp(1, 2, "x").frame(t))
	goesTo(t, n, "its first MAC again", a, b, a.mac)

	for name, c := range map[string]struct {
		frame []byte
		want  drop.Reason
	}{
		"another's IPv4 address":         {as(mac, between(a, b.v4, outside(v4)).udp(1, 2, "x")).frame(t), drop.InvalidSource},
		"another's IPv6 address":         {as(mac, between(a, b.v6, outside(v6)).udp(1, 2, "x")).frame(t), drop.InvalidSource},
		"another's address by ARP":       {arp(broadcast, mac, 1, mac, b.v4, [6]byte{}, gateway4), 0},
		"a probe":                        {arp(broadcast, mac, 1, mac, netip.IPv4Unspecified(), [6]byte{}, a.v4), 0},
		"a link-local address":           {nd(as(mac, between(a, linkLocal, all)), 136, 1<<29, linkLocal).frame(t), 0},
		"duplicate address detection":    {nd(as(mac, between(a, none, solicited)), 135, 0, a.v6).frame(t), 0},
		"a MAC of a group":               {as([6]byte{3, 0, 0, 0, 0, 1}, between(a, a.v4, b.v4).udp(1, 2, "x")).frame(t), drop.InvalidSource},
		"a MAC of a group, IPv6":         {as([6]byte{0x33, 0x33, 0, 0, 0, 1}, between(a, a.v6, b.v6).udp(1, 2, "x")).frame(t), drop.InvalidSource},
		"the broadcast MAC by ARP":       {arp(broadcast, broadcast, 1, broadcast, a.v4, [6]byte{}, gateway4), drop.InvalidSource},
		"no MAC":                         {as([6]byte{}, between(a, a.v4, b.v4).udp(1, 2, "x")).frame(t), drop.InvalidSource},
		"no MAC, neighbour solicitation": {nd(as([6]byte{}, between(a, a.v6, solicited)), 135, 0, gateway6).frame(t), drop.InvalidSource},
	} {
		if r := n.from(a, c.frame); r.dropped() != c.want {
			t.Errorf("%s: verdict %d, %s; want %s", name, r.act, r.dropped(), c.want)
		}
		goesTo(t, n, "after "+name, a, b, a.mac)
	}
}

// goesTo wants frames to a, from b and from the node, to have a MAC, and nothing else
// of both pods to have changed.
func goesTo(t *testing.T, n *node, when string, a, b *endpoint, mac [6]byte) {
	t.Helper()
	for _, f := range []family{v4, v6} {
		if r := n.from(b, between(b, b.addr(f), a.addr(f)).udp(9, 9, "x").frame(t)); r.act != actRedirect || !bytes.Equal(r.frame[:6], mac[:]) {
			t.Errorf("%s: from the other pod, %s: verdict %d, %s, to %x, want %x", when, f, r.act, r.dropped(), r.frame[:6], mac)
		}
		if r := n.to(a, between(nil, outside(f), a.addr(f)).udp(9, 9, "x").frame(t)); r.act != actOK || !bytes.Equal(r.frame[:6], mac[:]) {
			t.Errorf("%s: from the node, %s: verdict %d, %s, to %x, want %x", when, f, r.act, r.dropped(), r.frame[:6], mac)
		}
	}
	if got := n.learned(b); got != b.mac {
		t.Errorf("%s: the other pod has the MAC %x, want %x", when, got, b.mac)
	}
	if flags := n.config(a)[2] & 0xffff; flags != 0 {
		t.Errorf("%s: the flags are %x", when, flags)
	}
}
