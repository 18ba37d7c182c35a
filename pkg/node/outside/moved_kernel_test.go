package outside

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/testutils"
)

const threeUplinks = `
echo 1 > /proc/sys/net/ipv4/ip_forward
for name in lxc1 first second bare; do ip link add $name up type veth peer p$name; ip link set p$name up; done
ip route add 10.0.1.5 dev lxc1
ip addr add 192.0.2.1/24 dev first
ip addr add 198.51.100.1/24 dev second
ip route add default via 192.0.2.254 metric 100`

func TestAMasqueradedConnectionEndsWhenItsRouteMoves(t *testing.T) {
	for name, c := range map[string]struct {
		change string
		left   int
	}{
		"to another uplink":              {"ip route add default via 198.51.100.254", 0},
		"by a rule for the pods":         {"ip route add default via 198.51.100.254 table 7; ip rule add from 10.0.1.0/24 table 7", 0},
		"not to another router":          {"ip route add default via 192.0.2.253", 1},
		"not to both uplinks":            {"ip route add default nexthop via 198.51.100.254 nexthop via 192.0.2.254", 1},
		"not to a link without address":  {"ip route add default dev bare", 1},
		"not while the route is missing": {"ip route del default", 1},
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("ip"))
			var exits Exits
			sweepAfter := func(script string) {
				out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
				require.NoError(t, err, "%s", out)
				node, err := readNode()
				require.NoError(t, err)
				require.NoError(t, exits.endMoved(Settings{Masqueraded: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}, node))
			}
			sweepAfter(threeUplinks)
			defer sweepAfter("for name in lxc1 first second bare; do ip link del $name; done")

			end := netip.MustParseAddrPort
			entry := nfct.Entry{
				Original: nfct.Tuple{Protocol: unix.IPPROTO_UDP, From: end("10.0.1.5:4000"), To: end("203.0.113.10:7000")},
				Reply:    nfct.Tuple{Protocol: unix.IPPROTO_UDP, From: end("203.0.113.10:7000"), To: end("192.0.2.1:5000")},
				Timeout:  600,
			}
			require.NoError(t, nfct.With(func(table nfct.Table) error { return table.Put(entry) }))
			sweepAfter(c.change)

			left := 0
			require.NoError(t, nfct.DeleteIf(func(e nfct.Entry) bool {
				if e.Original == entry.Original {
					left++
				}
				return false
			}))
			require.Equal(t, c.left, left)
		})
	}
}
