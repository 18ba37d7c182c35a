package chained

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// network is a way in which another plugin connects pods.
type network string

const (
	ptp    network = "ptp"
	bridge network = "bridge" // as flannel configures it
	routed network = "routed" // as clouds do: only a rule for its source leads a pod out of the node

	debianPlugins = "/usr/lib/cni"
	podMTU        = 1450
)

var (
	gateways     = addrs("10.78.0.1", "fd00:78::1")
	outsideAddrs = addrs("203.0.113.10", "2001:db8:1::10")
)

func addrs(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// node has a chained agent, and an outside host behind the link out0.
type node struct {
	*box.Box
	t        *testing.T
	network  network
	netnsDir string
	outside  *pod
	pods     int // made so far
}

type pod struct {
	Namespace, Name, Labels, UID string

	Netns    lab.Netns
	Addrs    []netip.Addr // IPv4, IPv6
	HostLink string
	result   json.RawMessage // of the last plugin
}

func startNode(t *testing.T, kind network, flags ...string) *node {
	t.Helper()
	env := testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("tc"), testutils.Tool("nft"), testutils.File(debianPlugins+"/ptp"))
	n := &node{t: t, network: kind, netnsDir: t.TempDir()}
	n.Box = box.Start(t, box.Options{BPFRoot: env.BPFRoot, IPv4: "none", IPv6: "none",
		Hosts: []lab.Host{{Name: "outside", Addresses: outsideAddrs}},
		AgentFlags: append([]string{"--chained", "--chained-netns-dirs=" + n.netnsDir,
			"--cni-conf-dir=", "--conntrack-entries=8192", "--service-cidrs=10.96.0.0/16,fd00:96::/112"}, flags...),
	})
	n.outside = &pod{Name: "outside", Netns: n.Record.Hosts[0].Netns, Addrs: outsideAddrs}
	n.sh("cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding; echo 0 >ipv6/conf/default/accept_dad")
	n.sh("ip address add fe80::2/64 dev out0 nodad") // without it, forwarding waits for duplicate detection
	if kind == routed {
		for i, ip := range []string{"ip -4", "ip -6"} {
			n.sh("%s route del %s; %[1]s route add %s dev out0 table 100; %[1]s rule add iif lo lookup 100 priority 2000", ip, outsideAddrs[i])
		}
		n.sh("cd /proc/sys/net/ipv4/conf; echo 0 >all/rp_filter; echo 0 >out0/rp_filter")
	}
	return n
}

func (n *node) sh(format string, args ...any) string {
	n.t.Helper()
	return box.Sh(n.t, n.Node(), format, args...)
}

// step runs a subtest that builds on those before it.
func (n *node) step(name string, check func()) {
	parent := n.t
	parent.Run(name, func(t *testing.T) { n.t = t; check() })
	n.t = parent
}

func (n *node) stop() { require.NoError(n.t, n.KillAgent()) }

// start starts the agent with further flags, which stay.
func (n *node) start(flags ...string) {
	n.t.Helper()
	n.Record.AgentArgs = append(n.Record.AgentArgs, flags...)
	require.NoError(n.t, n.StartReady(func(socket string) error {
		if box.WaitReady(socket) == nil {
			return nil
		}
		return box.WaitReady(socket) // this start may also adopt pods and load the proxy's programs
	}))
}

func (n *node) restart(flags ...string) {
	n.t.Helper()
	n.stop()
	n.start(flags...)
}

// connect makes a running pod without Weir.
func (n *node) connect(namespace, name, labels string) *pod {
	n.t.Helper()
	p := n.newPod(namespace, name, labels)
	n.plug(p)
	n.writePod(p, true)
	return p
}

// add makes a running pod with weir-cni at the end of the chain.
func (n *node) add(namespace, name, labels string) *pod {
	n.t.Helper()
	p := n.newPod(namespace, name, labels)
	n.plug(p)
	require.NoError(n.t, n.callWeir("ADD", p))
	n.writePod(p, true)
	return p
}

func (n *node) del(p *pod) {
	n.t.Helper()
	n.Write("pod-"+p.UID+".yaml", "")
	require.NoError(n.t, n.callWeir("DEL", p))
	n.unplug(p)
}

// newPod makes the namespace and the object of a pod, and chooses its addresses.
func (n *node) newPod(namespace, name, labels string) *pod {
	n.t.Helper()
	n.pods++
	p := &pod{Namespace: namespace, Name: name, Labels: labels, UID: fmt.Sprint("uid-", n.pods),
		Addrs: addrs(fmt.Sprint("10.78.0.", n.pods+1), fmt.Sprint("fd00:78::", n.pods+1))}
	var err error
	p.Netns, err = lab.NewNetns(filepath.Join(n.netnsDir, p.UID))
	require.NoError(n.t, err)
	n.t.Cleanup(func() { _ = p.Netns.Remove() }) // the test may have removed it
	require.NoError(n.t, p.Netns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0) }))
	n.writePod(p, false)
	return p
}

func (n *node) writePod(p *pod, running bool) {
	text := strings.TrimSuffix(box.PodYAML(p.Namespace, p.Name, p.Labels, ""), "---\n") + "  nodeName: box\n"
	text = strings.Replace(text, "metadata:\n", "metadata:\n  uid: "+p.UID+"\n", 1)
	if running {
		text += fmt.Sprintf("status: {phase: Running, podIPs: [{ip: %q}, {ip: %q}], conditions: [{type: Ready, status: 'True'}]}\n", p.Addrs[0], p.Addrs[1])
	}
	n.Write("pod-"+p.UID+".yaml", text)
}

// plug is the ADD of the other plugin.
func (n *node) plug(p *pod) {
	n.t.Helper()
	if n.network == routed {
		n.plugRouted(p)
		return
	}
	require.NoError(n.t, n.callOther("ADD", p))
	var peer int
	require.NoError(n.t, p.Netns.Do(func() error {
		l, err := netlink.LinkByName("eth0")
		if err == nil {
			peer = l.Attrs().ParentIndex
		}
		return err
	}))
	require.NoError(n.t, n.Node().Do(func() error {
		l, err := netlink.LinkByIndex(peer)
		if err == nil {
			p.HostLink = l.Attrs().Name
		}
		return err
	}))
}

func (n *node) plugRouted(p *pod) {
	p.HostLink = "eni-" + p.UID
	n.sh(`ip link add %s address ee:ee:ee:ee:ee:ee mtu %d up type veth peer name eth0 mtu %[2]d netns %s
		ip address add fe80::1/64 dev %[1]s nodad`, p.HostLink, podMTU, p.Netns)
	box.Sh(n.t, p.Netns, `ip link set eth0 up; ip address add %s dev eth0; ip address add %s dev eth0 nodad
		ip neighbour add 169.254.1.1 lladdr ee:ee:ee:ee:ee:ee dev eth0
		ip route add default via 169.254.1.1 dev eth0 onlink; ip route add default via fe80::1 dev eth0`, p.Addrs[0], p.Addrs[1])
	for i, ip := range []string{"ip -4", "ip -6"} {
		n.sh("%s route add %s dev %s; %[1]s rule add from %s iif %s lookup 100 priority 1536", ip, p.Addrs[i], p.HostLink)
	}
	p.result = fmt.Appendf(nil, `{"cniVersion": "1.0.0", "interfaces": [{"name": %q}, {"name": "eth0", "sandbox": %q}],
		"ips": [{"address": "%s/32", "interface": 1}, {"address": "%s/128", "interface": 1}]}`, p.HostLink, p.Netns, p.Addrs[0], p.Addrs[1])
}

// unplug is the DEL of the other plugin.
func (n *node) unplug(p *pod) {
	n.t.Helper()
	if n.network == routed {
		n.sh("ip link del %s; ip rule del from %s; ip -6 rule del from %s", p.HostLink, p.Addrs[0], p.Addrs[1])
		return
	}
	require.NoError(n.t, n.callOther("DEL", p))
}

func (n *node) callOther(verb string, p *pod) error {
	return n.call(verb, p, filepath.Join(debianPlugins, string(n.network)), fmt.Sprintf(`"mtu": %d, "isGateway": true, "hairpinMode": true,
		"ipam": {"type": "static", "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}],
			"addresses": [{"address": "%s/24", "gateway": %q}, {"address": "%s/64", "gateway": %q}]}`,
		podMTU, p.Addrs[0], gateways[0], p.Addrs[1], gateways[1]))
}

// callWeir tells the plugin to enforce, so that it hides no failure. The agent chooses the pod's mode.
func (n *node) callWeir(verb string, p *pod) error {
	return n.call(verb, p, n.Record.Plugin, fmt.Sprintf(`"socket": %q, "runDir": %q, "chained": {"mode": "enforce"}`, n.Socket(), filepath.Dir(n.Socket())))
}

// call runs a plugin as a runtime does, with further members of its configuration.
func (n *node) call(verb string, p *pod, plugin, members string) error {
	if p.result != nil {
		members += `, "prevResult": ` + string(p.result)
	}
	cmd := exec.CommandContext(n.t.Context(), plugin)
	cmd.Stdin = strings.NewReader(fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "other", "type": %q, %s}`, filepath.Base(plugin), members))
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+verb, "CNI_CONTAINERID=c-"+p.UID, "CNI_NETNS="+string(p.Netns), "CNI_IFNAME=eth0", "CNI_PATH="+debianPlugins,
		fmt.Sprintf("CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_UID=%s", p.Namespace, p.Name, p.UID))
	var out, messages bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &messages
	if err := n.Node().Do(cmd.Run); err != nil {
		return fmt.Errorf("%s of %s: %w: %s%s", verb, plugin, err, &out, &messages)
	}
	if verb == "ADD" {
		p.result = out.Bytes()
	}
	return nil
}
