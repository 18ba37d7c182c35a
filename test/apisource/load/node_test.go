package load

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	patience   = 5 * time.Minute
	noServices = "--service-cidrs="
)

var served = lab.Port{Proto: types.ProtoTCP, Port: 80}

// node is the Node "box" with its agent and pods.
type node struct {
	*box.Box
	t              testing.TB
	cluster        *cluster
	client, server *lab.AttachedPod
	port           uint16 // the last one that a probe has used
	restricted     bool   // the policy is known to allow only that port

	paused      sync.RWMutex // while it is locked, the API server seems silent
	connections sync.Map     // of the agent to the API server
	received    byteCounter  // by the agents, on these connections
}

// startNode starts an agent that reads only the API server. binaries is as in box.Options.
func (c *cluster) startNode(t testing.TB, binaries string, flags ...string) *node {
	n := &node{t: t, cluster: c, port: 10000, Box: box.Start(t, box.Options{BPFRoot: c.env.BPFRoot, Binaries: binaries, IPv4: ownPods.String(), IPv6: "none",
		AgentFlags: slices.DeleteFunc(slices.Clone(flags), func(f string) bool { return !strings.Contains(f, "-entries=") }), // the first agent makes the maps
		Files:      map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}})}                  // a box starts from a folder
	box.Sh(t, n.Node(), "ip link add up0 type veth peer name up1 && ip address add %s/16 dev up0 && ip link set up0 up && ip link set up1 up", ownAddress)
	box.Forward(t, c.api, n.Node(), n.relay)
	require.NoError(t, n.KillAgent())
	n.Record.AgentArgs = append(append(n.Record.AgentArgs, "--source-dir=", "--kubeconfig="+c.api.Admin, "--routing=native"), flags...)
	if !slices.Contains(flags, noServices) {
		n.Record.AgentArgs = append(n.Record.AgentArgs, "--service-cidrs="+apiserver.ServiceCIDRs)
	}
	require.NoError(t, n.StartAgent())
	require.Eventually(t, func() bool {
		s, err := n.Agent.Status(t.Context())
		return err == nil && s.Ready
	}, patience, 500*time.Millisecond)
	for name := range localApps() {
		switch p := n.Add(lab.Pod{Namespace: "default", Name: name, Ports: []lab.Port{served}}); name {
		case "client":
			n.client = p
		case "server":
			n.server = p
		}
	}
	return n
}

func (n *node) relay(agent net.Conn, server io.Reader) {
	n.connections.Store(agent, nil)
	defer n.connections.Delete(agent)
	_, _ = io.Copy(pausable{agent, &n.paused}, io.TeeReader(server, &n.received))
}

// byteCounter counts the bytes that are written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(data []byte) (int, error) {
	c.Add(int64(len(data)))
	return len(data), nil
}

type pausable struct {
	to     io.Writer
	paused *sync.RWMutex
}

func (p pausable) Write(data []byte) (int, error) {
	p.paused.RLock()
	defer p.paused.RUnlock()
	return p.to.Write(data)
}

// untilDelivered makes a change that opens a new port of the server, and returns the time from its
// request until a datagram of the client arrives there. Each datagram is a new flow.
func (n *node) untilDelivered(to func(port uint16) netip.AddrPort, path string, patch func(port uint16) string) time.Duration {
	n.port++
	var in *net.UDPConn
	require.NoError(n.t, n.server.Netns.Do(func() (err error) {
		in, err = net.ListenUDP("udp4", &net.UDPAddr{Port: int(n.port)})
		return err
	}))
	var sender sync.WaitGroup
	done, dst, body := make(chan struct{}), net.UDPAddrFromAddrPort(to(n.port)), patch(n.port)
	defer func() { close(done); sender.Wait(); _ = in.Close() }()
	begun := time.Now()
	sender.Go(func() {
		_ = n.client.Netns.Do(func() error { // if this fails, no datagram arrives
			for {
				select {
				case <-done:
					return nil
				default:
				}
				if out, err := net.DialUDP("udp4", nil, dst); err == nil {
					_, _ = out.Write([]byte{1})
					_ = out.Close()
				}
				_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(100*time.Microsecond+time.Since(begun)/100))), nil)
			}
		})
	})
	requested := make(chan error, 1)
	go func() { requested <- n.cluster.do(http.MethodPatch, path, body) }()
	require.NoError(n.t, in.SetReadDeadline(begun.Add(time.Minute)))
	_, err := in.Read(make([]byte, 1))
	took := time.Since(begun)
	require.NoError(n.t, <-requested)
	require.NoError(n.t, err, "the change of %s is not in force", path)
	return took
}

// changeVerdict lets the policy allow only a new port.
func (n *node) changeVerdict() time.Duration {
	if !n.restricted { // a datagram to the new port would arrive before the change
		n.restricted = true
		n.changeVerdict()
		n.Eventually("other ports are closed", func() bool { return n.Try(n.client.Netns, netip.Addr{}, n.server.Addresses[0], served) != nil })
	}
	return n.untilDelivered(func(port uint16) netip.AddrPort { return netip.AddrPortFrom(n.server.Addresses[0], port) }, localPolicy,
		func(port uint16) string { return "{spec: {" + ingressFrom("client", int(port)) + "}}" })
}

func (n *node) allowAll() {
	n.restricted = false
	n.untilDelivered(func(port uint16) netip.AddrPort { return netip.AddrPortFrom(n.server.Addresses[0], port) }, localPolicy,
		func(uint16) string { return "spec: {ingress: [{}]}" })
}

// changeBackend gives the Service a new port of the server as its backend.
func (n *node) changeBackend() time.Duration {
	return n.untilDelivered(func(uint16) netip.AddrPort { return frontend }, localSlice, func(port uint16) string {
		return fmt.Sprintf("{ports: [{name: '', port: %d, protocol: UDP}], endpoints: [{addresses: [%s], nodeName: box}]}", port, n.server.Addresses[0])
	})
}

// procField returns a number from a file of a process; see proc(5).
func procField(t testing.TB, pid int, file, after string, index int) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(text), after)
	value, err := strconv.Atoi(strings.Fields(rest)[index])
	require.NoError(t, err)
	return value
}

// cpuTime includes the children that have ended.
func cpuTime(t testing.TB, pid int) time.Duration {
	var own unix.Timespec
	require.NoError(t, unix.ClockGettime(int32(^pid<<3|2), &own)) // see clock_getcpuclockid(3)
	return time.Duration(own.Nano()) + time.Duration(procField(t, pid, "stat", ") ", 13)+procField(t, pid, "stat", ") ", 14))*10*time.Millisecond
}

// awaitIdle waits until a process has used less than a tenth of a core for a second.
func awaitIdle(t testing.TB, pid int) {
	for before, end := time.Duration(-time.Hour), time.Now().Add(patience); ; time.Sleep(time.Second) {
		now := cpuTime(t, pid)
		if now-before < 100*time.Millisecond {
			return
		}
		require.True(t, time.Now().Before(end), "the process stays busy")
		before = now
	}
}
