package cluster

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/test/box"
)

// hooked reports whether a hook refuses a socket of the namespace that connects to a Service
// without backends. Only a hook makes a connect that does not block fail so.
func (x *trio) hooked(ns lab.Netns, empty []netip.Addr) bool {
	err := ns.Do(func() error { // connect6 is attached last
		fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer syscall.Close(fd)
		return syscall.Connect(fd, &syscall.SockaddrInet6{Addr: empty[1].As16(), Port: 8000})
	})
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (x *trio) theNodeIsAClient() {
	node, empty := x.n1.Node(), x.service("selector: {pod: nobody}", 0)
	x.until("the hooks are attached", func() bool { return x.hooked(node, empty) })
	require.False(x.t, x.hooked(x.Boxes[1].Node(), empty), "another node")
	require.False(x.t, x.hooked(x.client.Netns, empty), "a pod")

	dual := udp(x.t, node, netip.Addr{}, 0) // it sends IPv4 to ::ffff:a.b.c.d
	for _, pod := range []*lab.AttachedPod{x.near, x.far} {
		ips := x.service("selector: {pod: "+pod.Name+"}", 1)
		x.expect(true, node, ips, 8000)
		for i, ip := range ips {
			frontend := netip.AddrPortFrom(ip, 8000)
			c, err := x.dial(node, "udp", ip, 8000)
			require.NoError(x.t, err)
			require.Equal(x.t, frontend.String(), c.RemoteAddr().String(), "getpeername")
			for _, socket := range []*net.UDPConn{dual, udp(x.t, node, lab.NodeSpecs(1)[0].Uplink[i], 0)} {
				for _, to := range []netip.AddrPort{frontend, netip.AddrPortFrom(pod.Addresses[i], 53), frontend} {
					_, err := socket.WriteToUDPAddrPort([]byte("?"), to)
					require.NoError(x.t, err)
					_, from := receive(x.t, socket)
					require.Equal(x.t, to, netip.AddrPortFrom(from.Addr().Unmap(), from.Port()))
				}
			}
		}
		box.Sh(x.t, node, "bash -c ': </dev/tcp/::ffff:%s/8000'", ips[0])
	}
}

func (x *trio) socketsFollowTheirBackends() {
	node := x.n1.Node()
	// backends connects 100 sockets, and counts the pods that they really have as peers.
	backends := func(ip netip.Addr) int {
		for range 100 {
			c, err := x.dial(node, "udp", ip, 70)
			require.NoError(x.t, err)
			defer c.Close()
		}
		peers := regexp.MustCompile(`\S+:7000\b`).FindAllString(box.Sh(x.t, node, "ss -un"), -1)
		slices.Sort(peers)
		return len(slices.Compact(peers))
	}
	for _, ip := range x.service("selector: {all: pods}, sessionAffinity: ClientIP", 4) {
		require.Equal(x.t, 1, backends(ip))
	}

	// T11: UDP sockets leave a removed backend; all other sockets stay.
	connect := func(network string, ips []netip.Addr) (out []net.Conn) {
		for _, ip := range ips {
			c, err := x.dial(node, network, ip, 8000)
			require.NoError(x.t, err)
			out = append(out, c)
		}
		return out
	}
	stay := connect("udp", x.service("selector: {pod: far}", 1))
	for _, ip := range x.changeService("selector: {all: pods}", 4) {
		require.Equal(x.t, 4, backends(ip))
	}
	ips := x.service("selector: {pod: far}", 1)
	stay = append(stay, connect("tcp", ips)...)
	leave, unconnected := connect("udp", ips), udp(x.t, node, netip.Addr{}, 0)
	sendTo := func() error {
		_, err := unconnected.WriteToUDPAddrPort([]byte("?"), netip.AddrPortFrom(ips[0], 8000))
		return err
	}
	require.NoError(x.t, sendTo())
	x.changeService("selector: {pod: nobody}", 0)
	require.ErrorIs(x.t, sendTo(), syscall.ECONNREFUSED)
	for _, c := range leave {
		x.until("the socket is refused", func() bool { _, err := c.Write([]byte("?")); return errors.Is(err, syscall.EPERM) })
	}
	for _, c := range stay {
		require.NoError(x.t, ask(c))
	}
}

func (x *trio) hooksOutliveTheAgentAndFollowTheCgroup() {
	node, far, empty := x.n1.Node(), x.service("selector: {pod: far}", 1), x.service("selector: {pod: nobody}", 0)
	require.NoError(x.t, x.n1.KillAgent())
	x.expect(true, node, far, 8000)

	// T13: the hooks move to a cgroup that is then removed and made again.
	root, err := attach.FindCgroup("/sys/fs/cgroup")
	require.NoError(x.t, err)
	child, err := os.MkdirTemp(root.Path, "weir-test-")
	require.NoError(x.t, err)
	defer os.Remove(child)
	hookedInChild := func() bool {
		var out []byte
		node.Do(func() error {
			out, _ = exec.Command("bash", "-c", "export LC_ALL=C; echo $$ >$0/cgroup.procs; exec 3<>/dev/udp/$1/8000; ss -Hun", child, empty[1].String()).CombinedOutput()
			return nil
		})
		return regexp.MustCompile(`\]:4\s`).Match(out) // the closed port that stands in for a backend
	}
	warns := func(text string) {
		x.until("a warning says: "+text, func() bool { return strings.Contains(warnings(x.t, x.n1), text) })
	}
	x.n1.Record.AgentArgs = append(x.n1.Record.AgentArgs, "--cgroup-root="+child)
	require.NoError(x.t, x.n1.StartReady(box.WaitReady))
	warns("holds only some of them")
	x.until("the hooks have moved", func() bool { return !x.hooked(node, empty) && hookedInChild() })
	x.until("the cgroup is removed", func() bool { return os.Remove(child) == nil })
	warns("there is no cgroup v2")
	require.NoError(x.t, os.Mkdir(child, 0o700))
	x.until("the hooks are back", hookedInChild)

	x.n1.Restart(x.t, "--socket-lb=false")
	x.until("the hooks are gone", func() bool { return !hookedInChild() })
}
