package ops

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestPreflightNamesEachProblemWithItsRemedy(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("systemctl"), testutils.Tool("iptables"))
	m := boot(t)
	inTree(t, `cp bin/weir{,-agent} "$0"`, m.dir)
	const preflight = "./weir-agent preflight --prometheus-serve-addr=9962 --ipv6-pool=fd00:244::/64"
	before := m.state()
	require.Regexp(t, `^ok +kernel +Linux`, m.sh(preflight))
	require.Equal(t, before, m.state())
	m.sh("test ! -e /run/weir")

	m.sh(`umount /sys/fs/bpf
		ip link add uplink mtu 1400 up type veth peer name cni0; ip link set cni0 up
		ip address add 10.244.0.9/24 dev uplink; ip route add default via 10.244.0.254
		sysctl -w net.ipv6.conf.all.disable_ipv6=1
		iptables -P FORWARD DROP
		mkdir -p /etc/cni/net.d; touch /etc/cni/net.d/05-other.conflist
		busybox httpd -p 127.0.0.1:9962 >/dev/null 2>&1
		rm -rf /{etc,usr/lib}/systemd/network{,d.conf,d.conf.d}
		/lib/systemd/systemd-networkd >>log 2>&1 &`)
	m.until("pgrep -x systemd-network")
	out := m.sh(preflight + " && exit 1; test $? = 1")
	// The group of each pattern is a command, which is run.
	for _, want := range []string{
		`FAIL +mounts .*not on a bpffs\s+next: ([^,]*)`,
		`warn +MTU .*\s+next: .*--mtu=1400()`,
		`FAIL +forwarding .*IPv6 is off\s+next: ([^,]*)`,
		`ok +packet filter .*FORWARD; the agent adds rules()`,
		`warn +other CNI .*05-other.*\s+next: .*run: (.*)`,
		`warn +other CNI .*cni0.*\s+next: .*: (.*)`,
		`FAIL +prefixes .*uplink()`,
		`FAIL +ports .*9962.*\s+next: .*busybox \(pid \d+\)()`,
		`warn +systemd-networkd .*ManageForeignRoutes()`,
	} {
		if assert.Regexp(t, want, out) {
			m.sh(regexp.MustCompile(want).FindStringSubmatch(out)[1])
		}
	}
	assert.NotRegexp(t, `warn +(MTU|other)`, m.sh(preflight+" --prometheus-serve-addr=9963"))

	m.sh("./weir-agent >>log 2>&1 &")
	m.until("./weir status --wait 1m | grep 'host-software: .*ManageForeignRoutes'")
}
