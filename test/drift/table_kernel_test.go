package drift

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	bpflink "github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/testutils"
)

var gateway = netip.MustParseAddr("10.78.0.1")

// row is one kind of damage.
type row struct {
	object upkeep.Object
	name   string
	opens  bool // denied packets can pass until the repair
	damage func()
}

const opens, closed = true, false

// announced returns the damage of which netlink or inotify tells.
func (v *victim) announced() []row {
	return []row{
		{upkeep.Program, "ingress filter removed", opens, v.script("tc filter del dev $LINK ingress")},
		{upkeep.Program, "egress filter removed", opens, v.script("tc filter del dev $LINK egress pref 1")},
		{upkeep.Program, "filter replaced", opens, v.script("tc filter replace dev $LINK ingress pref 1 handle 1 $FOREIGN")},
		{upkeep.Program, "qdisc removed", opens, v.script("tc qdisc del dev $LINK clsact")},
		{upkeep.Link, "down", closed, v.script("ip link set $LINK down")},
		{upkeep.Link, "down and without programs", closed, v.unseen("ip link set $LINK down; tc qdisc del dev $LINK clsact")},
		{upkeep.Link, "ARP on", closed, v.script("ip link set $LINK arp on")},
		{upkeep.Route, "IPv4 removed", closed, v.script("ip route del $V4")},
		{upkeep.Route, "IPv6 removed", closed, v.script("ip route del $V6")},
		{upkeep.Route, "to another link", closed, v.script("ip route replace $V4 dev out0 proto 87")},
		{upkeep.Route, "of the pool removed", closed, v.script("ip route del unreachable 10.78.0.0/16")},
		{upkeep.Sysctl, "forwarding off", closed, v.script("echo 0 > /proc/sys/net/ipv4/ip_forward")},
		{upkeep.FilterRules, "ruleset flushed", closed, v.script("nft flush ruleset")},
		{upkeep.FilterRules, "rule added", closed, v.script("nft insert rule inet weir outside accept")},
		{upkeep.CNIConfig, "removed", closed, v.script("rm $CNI/10-weir.conflist")},
		{upkeep.CNIConfig, "changed", closed, v.script("echo x >> $CNI/10-weir.conflist")},
		{upkeep.Pin, "all removed", closed, v.unseen("rm -r $PINS/maps $PINS/shapes")},
		{upkeep.Pin, "of the array removed", closed, v.script("rm $SHAPE/calls")},
		{upkeep.Pin, "replaced", closed, v.script("mv $PINS/maps/weir_frag $PINS/maps/weir_lxc")},
		{upkeep.Address, "removed", closed, v.script("ip address del 10.78.0.1/32 dev lo")},
	}
}

// unseen runs a script while the agent is paused, so that no repair comes between its commands.
func (v *victim) unseen(script string) func() {
	return func() {
		v.script(fmt.Sprintf(`trap 'kill -CONT %d' EXIT; kill -STOP %[1]d
while grep -h State: /proc/%[1]d/task/*/status | grep -qv stopped; do :; done; %s`, v.Record.AgentPID, script))()
	}
}

// silent returns the damage that only a regular check finds.
func (v *victim) silent() []row {
	id := uint32(v.pod.ID)
	client := v.element("epconfig", uint32(v.endpoints()["client"].ID))[56:60] // its identity
	return []row{
		{upkeep.Link, "MAC changed", closed, v.script("ip link set $LINK address 02:00:00:00:00:01")},
		{upkeep.Link, "alias removed", closed, v.script("ip link set $LINK alias ''")},
		{upkeep.Sysctl, "link does not forward", closed, v.script("echo 0 > /proc/sys/net/ipv4/conf/$LINK/forwarding")},
		{upkeep.Sysctl, "link without IPv6", closed, v.script("echo 1 > /proc/sys/net/ipv6/conf/$LINK/disable_ipv6")},
		{upkeep.EndpointMap, "emptied", closed, v.empty("lxc")},
		{upkeep.EndpointMap, "identities changed", opens, v.alter("lxc", func(_, value []byte) { copy(value[4:], client) })},
		{upkeep.EndpointMap, "entries added", closed, v.alter("lxc", func(key, _ []byte) { key[1] = 99 })},
		{upkeep.EndpointConf, "zeroed", closed, v.alterElement("epconfig", id, func(b []byte) { clear(b) })},
		{upkeep.EndpointConf, "audit mode set", opens, v.alterElement("epconfig", id, func(b []byte) { binary.NativeEndian.PutUint16(b[16:], 1) })},
		{upkeep.EndpointConf, "slot changed", opens, v.alterElement("epconfig", id, func(b []byte) { binary.NativeEndian.PutUint32(b, uint32(v.other.Policy.Slot)) })},
		{upkeep.EndpointConf, "identity changed", opens, v.alterElement("epconfig", uint32(v.other.ID), func(b []byte) { copy(b[56:], client) })},
		{upkeep.EndpointConf, "bandwidth limited", closed, v.alterElement("bandwidth", 2*id, func(b []byte) { b[1] = 1 })},
		{upkeep.Policy, "lines removed", closed, v.empty("lines")},
		{upkeep.Policy, "denies made allows", opens, v.alter("lines", func(_, value []byte) { value[14] = 0 })},
		{upkeep.Policy, "slot removed", closed, func() { v.must(v.maps["policy"].Delete(uint32(v.pod.Policy.Slot))) }},
		{upkeep.Policy, "slot replaced", opens, v.shareSlot},
		{upkeep.IPCache, "emptied", closed, v.empty("ipcache")},
		{upkeep.IPCache, "identities changed", opens, v.alter("ipcache", func(_, value []byte) { copy(value, client) })},
		{upkeep.ProgramArray, "emptied", closed, v.empty("calls")},
		{upkeep.ProgramArray, "body replaced", opens, func() { v.must(v.maps["calls"].Put(uint32(1), v.foreign)) }},
		{upkeep.Service, "frontends removed", closed, v.empty("services")},
		{upkeep.Service, "backends changed", closed, v.alter("backends", func(_, value []byte) { value[2]++ })},
		{upkeep.Service, "translations removed", closed, v.empty("svcflows")},
		{upkeep.SocketHook, "removed", closed, v.script("rm $PINS/sockets/links/connect4")},
	}
}

const httpPolicy = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: http, namespace: x}, spec: {
  endpointSelector: {matchLabels: {pod: client}}, ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}]}}`

func TestB54EveryObjectIsRepairedUnderTraffic(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("tc"), testutils.Tool("nft"))
	n := startNode(t, env.BPFRoot, "", "--masquerade=nftables", "--socket-lb", "--node-check=1h", "--policy-check=1h")
	n.until("the socket hooks are attached", func() bool { _, err := os.Stat(n.Record.BPFRoot + "/sockets/links/connect6"); return err == nil })
	n.restart() // afterwards nothing of the ADDs is on its way
	n.startTraffic(1)
	v := newVictim(n, env.BPFRoot)
	v.intact = v.state()
	tried := map[upkeep.Object]bool{}
	try := func(rows ...row) {
		for _, r := range rows {
			v.try(r)
			tried[r.object] = true
		}
	}
	try(v.announced()...)
	assert.Regexp(t, `object\W+filter-rules.*process \d+ nft`, n.log())
	assert.Regexp(t, `object\W+(route|program).*process \d+`, n.log())
	assert.Contains(t, n.warning("put-back", "cni-config").Message, "2 repairs")
	v.told("foreign-program", "a bpf filter", v.script("tc filter add dev $LINK ingress pref 1 handle 2 $FOREIGN"), v.script("tc filter del dev $LINK ingress pref 1 handle 2 bpf"))
	v.told("pod-link", "kept down", v.unseen("tc qdisc del dev $LINK clsact; tc qdisc add dev $LINK ingress"), func() {
		n.awaitDenied()
		v.script("tc qdisc del dev $LINK ingress")()
	})

	n.must(n.KillAgent())
	v.script("tc qdisc del dev $LINK clsact; ip link set " + link.HostName(n.client.ContainerID, "eth0") + " down")()
	n.restart("--policy-check=200ms", "--tcx=true")
	v.awaitIntact()
	require.Equal(t, 2, n.loadsAndAttaches(), "only the pod without programs gets new ones; the restored pins are valid")
	try(v.silent()...)
	v.told("pod-link", "remove that route", v.script("ip route replace $V4 dev out0"), v.script("ip route del $V4"))
	if v.awaitTCX() {
		try(row{upkeep.Program, "TCX: of another pod", opens, func() { v.attachTCX(v.fromProgram(v.other), bpflink.ReplaceProgram(v.fromProgram(v.pod))) }})
		v.told("foreign-program", `"foreign"`, func() { v.attachTCX(v.foreign, bpflink.Head()) }, func() { v.detachTCX(v.foreign) })
		try(row{upkeep.Program, "TCX: detached", opens, func() { v.detachTCX(v.fromProgram(v.pod)) }})
		require.True(t, v.awaitTCX())
	}

	const arrayRepairs = `weir_drift_repairs_total{object="program-array"}`
	repairs := n.metric(arrayRepairs)
	n.Write("http.yaml", httpPolicy)
	n.until("the proxy runs", func() bool { return strings.Contains(n.log(), "Connected to the proxy") })
	n.InForce(2)
	require.Equal(t, repairs, n.metric(arrayRepairs), "the change of the bodies is no drift")
	v.intact = v.state()
	try(row{upkeep.ProgramArray, "emptied, with L7 bodies", closed, v.empty("calls")},
		row{upkeep.ProxyLink, "removed", closed, v.script("ip link del " + proxy.Device)},
		row{upkeep.ProxyLink, "strict rp_filter", closed, v.script("cd /proc/sys/net/ipv4/conf; echo 0 > all/rp_filter; echo 1 > " + proxy.Device + "/rp_filter")},
		row{upkeep.ProxyLink, "address removed", closed, v.script("ip -4 addr flush dev " + proxy.Device)},
		row{upkeep.ProxyLink, "filter removed", opens, v.script("tc filter del dev " + proxy.Device + " ingress")})
	require.Contains(t, n.sh("tc filter show dev "+proxy.Device+" ingress"), "weir_from_proxy")

	n.sh("ip link del " + v.other.Interface.HostName)
	n.until("a deleted link is told", func() bool {
		return strings.Contains(n.warning("pod-link", v.other.Interface.HostName).Message, "deleted")
	})

	design, err := os.ReadFile(filepath.Join("..", "..", "DESIGN.md"))
	n.must(err)
	for _, o := range upkeep.Objects() {
		assert.True(t, tried[o], "no row for %s", o)
		assert.True(t, strings.Contains(string(design), "\n| `"+string(o)+"` |"), "DESIGN.md has no row for %s", o)
	}
}

// try checks that damage is noticed, repaired, counted and shown.
func (v *victim) try(r row) {
	done := false
	defer func() {
		if !done {
			v.t.Logf("in the row %s, %s", r.object, r.name)
		}
	}()
	counter := fmt.Sprintf("weir_drift_repairs_total{object=%q}", r.object)
	count, shown, began := v.metric(counter), v.warning("put-back", string(r.object)), now()
	r.damage()
	v.until("the status shows the repair", func() bool { return v.warning("put-back", string(r.object)).Message != shown.Message })
	v.awaitAllowed()
	back := now() - began
	require.Greater(v.t, v.metric(counter), count)
	require.NotZero(v.t, v.warning("put-back", string(r.object)).Since)
	v.awaitIntact()
	window := max(v.lastLeak()-began, 0)
	assert.True(v.t, r.opens || window == 0, "%s, %s: denied datagrams arrived", r.object, r.name)
	v.t.Logf("%-15s %-26s repaired and allowed flows back after %6s, denied ones passed for %6s", r.object, r.name, back.Round(time.Millisecond), window.Round(time.Millisecond))
	done = true
}

func (v *victim) awaitIntact() {
	if !soon(func() bool { return maps.Equal(v.intact, v.state()) }) {
		require.Equal(v.t, v.intact, v.state())
	}
	v.awaitAllowed()
	v.awaitDenied()
}

// told checks that damage which the agent cannot repair causes a warning while it lasts.
func (v *victim) told(code, text string, damage, undo func()) {
	message := func() string { return v.warning(code, v.pod.Interface.HostName).Message }
	damage()
	if !soon(func() bool { return strings.Contains(message(), text) }) {
		require.Contains(v.t, message(), text)
	}
	undo()
	v.until("the warning ends: "+text, func() bool { return message() == "" })
	v.awaitIntact()
}

// awaitTCX waits for the moves of programs, and returns false on a kernel without TCX.
func (v *victim) awaitTCX() (used bool) {
	for _, e := range []int{v.other.Interface.HostIndex, v.pod.Interface.HostIndex} {
		v.until("the programs have moved", func() (moved bool) {
			v.must(v.Node().Do(func() (err error) {
				moved, err = attach.Moved(e, true)
				used = attach.StampOf(e) != attach.Stamp{}
				return err
			}))
			return moved
		})
	}
	return used
}
