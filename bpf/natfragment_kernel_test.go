package bpf_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestANodePortDropsAllFragmentsOfADatagramThatItRefuses(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	e := newEdge(t)
	for _, f := range []family{v4, v6} {
		client := outside(f)
		frontend := mustAddr(pick(client, "192.0.2.80", "2001:db8:80::1"))
		backend := mustAddr(pick(client, "10.0.0.1", "fd00::1"))
		e.put("weir_lxc", lxcKey(backend), [32]byte{})
		e.serve(netip.AddrPortFrom(frontend, 80), netip.AddrPortFrom(backend, 8080))
		e.serve(netip.AddrPortFrom(frontend, 81), netip.AddrPortFrom(backend, 8080))
		e.put("weir_services", lbAddrOf(frontend, 81, unix.IPPROTO_UDP), [3]uint64{}) // no backend

		laterDropped := func(port uint16) []bool {
			var dropped []bool
			p := between(nil, client, frontend).udp(40000, port, string(make([]byte, 3000)))
			p.dstMAC = [6]byte{} // of the loopback device
			for _, frame := range fragments(t, p, port, 1200, 1200) {
				dropped = append(dropped, e.outcome(e.coll.Programs["weir_from_outside"], e.state(), frame).Verdict == actShot)
			}
			return dropped[1:] // the first may become an ICMP error
		}
		assert.Equal(t, []bool{false, false}, laterDropped(80), "%s, served", f)
		assert.Equal(t, []bool{true, true}, laterDropped(81), "%s, refused", f)
		assert.Equal(t, []bool{false, false}, laterDropped(82), "%s, no Service", f)
	}
}
