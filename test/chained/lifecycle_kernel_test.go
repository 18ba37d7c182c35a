package chained

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const deniedPort = 9

func sendDenied(c *net.UDPConn, to []netip.Addr) {
	for _, a := range to {
		_, _ = c.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(a, deniedPort)) // the address may be unreachable so far
	}
}

// Each new pod gets denied datagrams from before its link exists, and sends some as soon as its ADD
// returns. Allowed requests go on all the time, and the agent is killed in some of the ADDs.
func TestNewPodsAndKillsLoseAndOpenNothing(t *testing.T) {
	pods, kills := 6, 2
	if testmode.Long() {
		pods, kills = 200, 20
	}
	n := startNode(t, bridge, "--chained-mode=enforce")
	server, stranger := n.add("x", "server", ""), n.add("x", "stranger", "")
	n.serveHTTP(server, 8080)
	service := n.writeService("server", 1)
	n.writePolicy(server, "ingress: [{toPorts: [{ports: [{port: '8080'}]}]}]")
	n.Write("new.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: new, namespace: new},
  spec: {podSelector: {}, policyTypes: [Ingress, Egress], egress: [{ports: [{port: 8080}]}]}}`)
	n.Settle()

	var leaked, requests atomic.Int64
	listen := func(p *pod) *net.UDPConn {
		c := n.listenUDP(p, deniedPort)
		go func() {
			if _, err := c.Read(make([]byte, 1)); err == nil {
				leaked.Add(1)
			}
		}()
		return c
	}
	listen(server)
	senders := []*net.UDPConn{listen(stranger), listen(n.outside)}
	var newest atomic.Pointer[pod]
	newest.Store(server)
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			for _, c := range senders {
				sendDenied(c, server.Addrs)
				sendDenied(c, newest.Load().Addrs)
			}
			_, _, err := httpGet(stranger, service[requests.Add(1)%2], 80, "/")
			assert.NoError(t, err)
		}
	})
	for i := range pods {
		p := n.newPod("new", fmt.Sprint("p", i), "")
		newest.Store(p)
		n.plug(p)
		if i%(pods/kills) == 0 {
			n.killDuringAdd(p, time.Duration(i)*time.Millisecond/4)
		} else {
			require.NoError(t, n.callWeir("ADD", p))
		}
		c := listen(p)
		sendDenied(c, stranger.Addrs)
		sendDenied(c, outsideAddrs)
		sendDenied(senders[0], p.Addrs)
		n.requireOpen(p, service, 80)
		require.NoError(t, c.Close())
		n.del(p)
	}
	require.Zero(t, leaked.Load())
	require.Regexp(t, `TcpExtTCPSynRetrans +0 `, box.Sh(t, stranger.Netns, "nstat -asz TcpExtTCPSynRetrans"))
	t.Logf("%d pods, %d kills, %d requests", pods, kills, requests.Load())

	n.writePolicy(server, "ingress: [{fromEntities: [all]}]")
	n.Eventually("the same datagrams arrive once they are allowed", func() bool { return leaked.Load() > 0 })
}

// killDuringAdd repeats the ADD if it fails, as a runtime does.
func (n *node) killDuringAdd(p *pod, after time.Duration) {
	added := make(chan error)
	go func() { added <- n.callWeir("ADD", p) }()
	time.Sleep(after)
	n.restart()
	if <-added != nil {
		require.NoError(n.t, n.callWeir("DEL", p))
		require.NoError(n.t, n.callWeir("ADD", p))
	}
}

func TestAttachingAndDetachingLoseNoDatagram(t *testing.T) {
	n := startNode(t, bridge)
	p := n.newPod("x", "busy", "")
	n.plug(p)
	n.Serve(p.Netns, lab.Port{Proto: types.ProtoUDP, Port: 7})
	done := make(chan error, 1)
	go func() { done <- errors.Join(n.callWeir("ADD", p), n.callWeir("DEL", p)) }()
	for len(done) == 0 {
		n.exchange(n.outside, netip.AddrPortFrom(p.Addrs[0], 7), []byte("x"))
	}
	require.NoError(t, <-done)
}

func TestAnEndpointGoesWithItsLink(t *testing.T) {
	n := startNode(t, ptp)
	first, second := n.add("x", "first", ""), n.newPod("x", "second", "")
	n.unplug(first)
	second.Addrs = first.Addrs
	n.plug(second)
	require.NoError(t, n.callWeir("ADD", second))

	n.step("the normal mode is refused until then", func() {
		n.stop()
		n.requireRefusedStart("pods of another plugin run in chained mode", "--chained=false", "--ipv4-pool=10.78.0.0/24")
		n.start()
	})
	n.unplug(second)
	n.Eventually("no endpoint is left", func() bool {
		list, err := n.Agent.Endpoints(t.Context(), nil, nil)
		return err == nil && len(list) == 0
	})
}

func TestANormalNodeRefusesChainedMode(t *testing.T) {
	env := testutils.Kernel(t, testutils.File(debianPlugins+"/ptp"))
	n := &node{t: t, network: ptp, netnsDir: t.TempDir(), Box: box.Start(t, box.Options{BPFRoot: env.BPFRoot, IPv4: "10.79.0.0/24", IPv6: "none",
		Files: map[string]string{"own.yaml": box.PodYAML("x", "own", "", "")}})}
	n.Add(lab.Pod{Namespace: "x", Name: "own"})
	require.ErrorContains(t, n.callWeir("ADD", n.connect("x", "foreign", "")), "not in chained mode")
	n.stop()
	n.requireRefusedStart("set up without chained mode", "--chained", "--ipv4-pool=")
	n.start()
}

func (n *node) requireRefusedStart(text string, flags ...string) {
	ctx, cancel := context.WithTimeout(n.t.Context(), answerLimit)
	defer cancel()
	out, err := box.OutputIn(n.Node(), exec.CommandContext(ctx, n.Record.Agent, slices.Concat(n.Record.AgentArgs, flags)...))
	require.Error(n.t, err)
	require.Contains(n.t, out, text)
}
