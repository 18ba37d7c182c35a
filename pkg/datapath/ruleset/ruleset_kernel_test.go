package ruleset

import (
	"context"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
)

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
	require.NoError(t, err, "%s: %s", script, out)
	return string(out)
}

func prefixes(list string) (out []netip.Prefix) {
	for _, p := range strings.Fields(list) {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// cluster returns all kinds of rules, for nodes whose prefixes cannot be merged.
func cluster(nodes int) Rules {
	const pools = "10.244.0.0/24 fd00:244::/61"
	r := Rules{Pools: prefixes(pools), Guarded: prefixes(pools), PodLinks: "lxc", Masquerade: true,
		Tunnel: Tunnel{Device: "weir_vxlan", Port: 8472, Mark: 0x0a000000, Mask: 0x0f000000,
			Local: []netip.Addr{netip.MustParseAddr("198.19.0.1"), netip.MustParseAddr("fd00:19::1")}}}
	for i := range nodes {
		hi, lo := byte(i>>7), byte(i<<1)
		for _, p := range []netip.Prefix{
			netip.PrefixFrom(netip.AddrFrom4([4]byte{10, hi, lo}), 24+i%2),
			netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, 6: hi, lo}), 64),
		} {
			r.Guarded, r.Inside, r.Tunnel.Nodes = append(r.Guarded, p), append(r.Inside, p), append(r.Tunnel.Nodes, p.Addr().Next())
			r.Pods = append(r.Pods, p)
			r.Owners = append(r.Owners, Owner{Prefix: p, IfIndex: loopback, MAC: types.MAC{2, 4: hi, lo}})
		}
	}
	return r
}

// printed is nft's listing without the sizes of sets.
func printed(t *testing.T) string {
	t.Helper()
	text, err := Read(t.Context())
	require.NoError(t, err)
	return regexp.MustCompile(`\t+size \d+.*\n`).ReplaceAllString(text, "")
}

func listed(t *testing.T) string {
	t.Helper()
	text, err := List(t.Context())
	require.NoError(t, err)
	return text
}

func TestNftPrintsAndReloadsTheTableAsIfItHadWrittenIt(t *testing.T) {
	for name, r := range map[string]Rules{
		"no rules":    {},
		"three nodes": cluster(3),
		"many nodes":  cluster(testmode.Size(1500, 5000)),
		"overlaps and the ends of the address space": {Masquerade: true, Persistent: true, Pools: prefixes("10.1.0.0/24"),
			Inside: prefixes("10.1.0.0/16 10.0.0.0/8 11.0.0.0/32 10.0.0.0/8 0.0.0.0/8 240.0.0.0/4 ::/0")},
	} {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"))
			require.NoError(t, Write(t.Context(), r.Text()))
			masquerades := regexp.MustCompile(`\[masq .*`) // nft does not print all their flags
			want, wantMasquerades := printed(t), masquerades.FindAllString(listed(t), -1)
			require.NoError(t, r.Apply(t.Context()))
			first := listed(t)
			require.Equal(t, want, printed(t))
			require.Equal(t, wantMasquerades, masquerades.FindAllString(first, -1))
			require.Equal(t, first, listed(t))
			sh(t, `saved=$(nft list ruleset); printf 'flush ruleset\n%s\n' "$saved" | nft -f -`)
			require.Equal(t, want, printed(t))
			require.NoError(t, Rules{}.Apply(t.Context()))
			require.Empty(t, listed(t)+sh(t, "nft list ruleset"))
		})
	}
}

func TestEveryChangeOfTheTableIsSeenAndUndone(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	r := cluster(3)
	require.NoError(t, r.Apply(t.Context()))
	lines := func() []string { return slices.Sorted(strings.Lines(printed(t))) } // a restored chain comes last
	want := lines()
	for _, change := range []string{
		"flush ruleset",
		"add table inet weir { flags dormant; }",
		"add chain inet weir sources { policy drop; }",
		"add chain inet weir more; insert rule inet weir sources jump more",
		"flush chain inet weir tunnel; delete chain inet weir tunnel; add chain inet weir tunnel { type filter hook input priority 0; }",
		"insert rule inet weir outside ct original ip daddr 10.0.0.1 rt mtu 1400 accept",
		"add element inet weir inside_ip { 192.0.2.0/24 }",
		"delete element inet weir nodes_ip { 10.0.0.1 }",
	} {
		before := listed(t)
		sh(t, "nft '"+change+"'")
		require.NotEqual(t, before, listed(t), change)
		require.NoError(t, r.Apply(t.Context()), change)
		require.Equal(t, want, lines(), change)
	}

	before := listed(t)
	require.False(t, HasKubeProxy(t.Context()))
	sh(t, "nft 'table ip kube-proxy { chain c { ct original ip daddr 10.0.0.1 accept; }; }; table ip weir { chain sources { drop; }; }'")
	require.True(t, HasKubeProxy(t.Context()))
	require.Equal(t, before, listed(t), "the tables of others do not count")

	r.PodLinks = strings.Repeat("x", 100)
	require.Error(t, r.Apply(t.Context()))
	require.Equal(t, before, listed(t), "a refused update changes nothing")
}

// The packets go from one end of a veth to the other. A later chain counts those that have passed.
func TestNoForgedPacketPassesDuringATakeoverOrUpdate(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ip"))
	sh(t, `ip link add one up type veth peer two address 02:00:00:00:00:02; ip link set two up
		ip address add 10.244.0.9/24 dev one; ip neighbour add 10.244.0.8 lladdr 02:00:00:00:00:02 dev one
		nft 'table ip seen { chain c { type filter hook prerouting priority 0; udp dport 9 counter drop; }; }'`)
	defer sh(t, "ip link delete one")
	require.NoError(t, Write(t.Context(), cluster(200).Text()))
	conn, err := net.Dial("udp", "10.244.0.8:9")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for ctx.Err() == nil {
			_, _ = conn.Write(nil)
		}
	})
	defer func() { stop(); _ = conn.Close() }()
	for i := range 20 {
		require.NoError(t, cluster(200+i).Apply(t.Context()))
	}
	stop()
	sender.Wait()
	passes := func() bool {
		_, err := conn.Write(nil)
		require.NoError(t, err)
		return !strings.Contains(sh(t, "nft list table ip seen"), "packets 0 ")
	}
	before := listed(t)
	require.False(t, passes())
	require.Equal(t, before, listed(t), "counters are no change")
	require.NoError(t, Write(t.Context(), cluster(3).Text()), "a downgrade")
	require.False(t, passes())
	require.NoError(t, Rules{}.Apply(t.Context()))
	require.True(t, passes())
}
