package upkeep

import (
	"os/exec"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheChangesOfAnADDAreNoAlarm(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("tc"))
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	require.NoError(t, err)
	defer p.Close()
	require.NoError(t, p.Pin(env.BPFRoot+"/weir_from")) // tc names the filter after the pin
	defer p.Unpin()
	l, err := ListenNetwork(87)
	require.NoError(t, err)
	defer l.Close()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", `
ip link add host type veth peer name pod
ip link set pod up
tc qdisc add dev host clsact
tc filter replace dev host ingress pref 1 handle 1 bpf da object-pinned $0/weir_from
echo 2 > /proc/sys/net/ipv4/conf/host/rp_filter
ip link set host alias weir arp off addrgenmode none
ip link set host up
ip route add 10.0.0.2 dev host proto 87
ip route add fd00::2 dev host proto 87

ip route add 10.0.0.3 dev lo proto 87
ip route del 10.0.0.3
ip link del host`, env.BPFRoot).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, l.socket.SetReadDeadline(time.Now().Add(time.Minute)))
	alarms, err := l.Next()
	require.NoError(t, err)
	require.Equal(t, []Alarm{{Damage: DamageLink, Link: 1, Who: alarms[0].Who}}, alarms, "the first alarm is the deleted route")
	require.Contains(t, alarms[0].Who, "process ")
}

func TestADeletedRoutingRuleIsAnAlarm(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	l, err := ListenNetwork(87)
	require.NoError(t, err)
	defer l.Close()
	for _, family := range []string{"-4", "-6"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-ec", "ip $0 rule add priority 87 lookup 87; ip $0 rule del priority 87", family).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NoError(t, l.socket.SetReadDeadline(time.Now().Add(time.Minute)))
		alarms, err := l.Next()
		require.NoError(t, err, family)
		require.Equal(t, []Alarm{{Damage: DamageNode, Who: alarms[0].Who}}, alarms)
	}
}

func TestOnlyTheRulesOfOthersThanKubeProxyAreAnAlarm(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	l, err := ListenFilter()
	require.NoError(t, err)
	defer l.Close()
	isAlarm := func(command string, patience time.Duration) bool {
		out, err := exec.CommandContext(t.Context(), "nft", command).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NoError(t, l.socket.SetReadDeadline(time.Now().Add(patience)))
		_, err = l.Next()
		return err == nil
	}

	for _, command := range []string{
		"table ip kube-proxy { chain services { drop; }; }",
		"table ip filter { chain KUBE-SERVICES { drop; }; set banned { type ipv4_addr; }; }",
		"add element ip filter banned { 192.0.2.1 }",
	} {
		require.False(t, isAlarm(command, 50*time.Millisecond), command)
	}
	for _, command := range []string{
		"add chain ip filter FORWARD { type filter hook forward priority 0; }",
		"add rule ip filter FORWARD jump KUBE-SERVICES",
		"add chain ip filter FORWARD { policy drop; }",
		"flush chain ip filter FORWARD",
	} {
		require.True(t, isAlarm(command, time.Minute), command)
	}
}
