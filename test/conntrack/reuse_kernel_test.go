package conntrack

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/purgemap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// A server may only answer. So its datagram arrives only on a flow that the client has opened.
const onlyAnswers = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: x, name: answers},
  spec: {podSelector: {matchLabels: {app: server}}, policyTypes: [Egress]}}`

func listen(t *testing.T, ns lab.Netns, port int) (c *net.UDPConn) {
	require.NoError(t, ns.Do(func() (err error) { c, err = net.ListenUDP("udp", &net.UDPAddr{Port: port}); return err }))
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func send(t *testing.T, from *net.UDPConn, to netip.Addr, port uint16, text string) {
	_, err := from.WriteToUDPAddrPort([]byte(text), netip.AddrPortFrom(to, port))
	require.NoError(t, err)
}

func receive(t *testing.T, c *net.UDPConn) string {
	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	data := make([]byte, 64)
	n, err := c.Read(data)
	require.NoError(t, err)
	return string(data[:n])
}

func awaitSweep(t *testing.T, b *box.Box) {
	b.Eventually("the purges are carried out", func() bool {
		pending, err := purgemap.Read(bpf.Root{Path: b.Record.BPFRoot})
		require.NoError(t, err)
		return len(pending) == 0
	})
}

func TestAReusedAddressInheritsNoFlowBeforeOrAfterTheSweep(t *testing.T) {
	const clientPort, ofFormerPod, whileFree, ofNewPod = 5000, 1, 2, 3
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "client", "", "") + box.PodYAML("x", "server", "app=server", ""), "policy.yaml": onlyAnswers,
	}})
	clientPod, former := b.Add(lab.Pod{Namespace: "x", Name: "client"}), b.Add(lab.Pod{Namespace: "x", Name: "server"})
	client, addrs := listen(t, clientPod.Netns, clientPort), slices.Clone(former.Addresses)
	exchange := func(server *net.UDPConn, port uint16) {
		for i, addr := range addrs {
			send(t, client, addr, port, "request")
			require.Equal(t, "request", receive(t, server))
			send(t, server, clientPod.Addresses[i], clientPort, "answer")
			require.Equal(t, "answer", receive(t, client))
		}
	}
	exchange(listen(t, former.Netns, ofFormerPod), ofFormerPod)
	awaitSweep(t, b)
	require.NoError(t, b.DelPod(t.Context(), "x/server"))
	for _, addr := range addrs {
		send(t, client, addr, whileFree, "request")
	}
	next := b.Add(lab.Pod{Namespace: "x", Name: "server", IPs: addrs})
	require.NoError(t, b.KillAgent())
	sockets := []*net.UDPConn{listen(t, next.Netns, ofFormerPod), listen(t, next.Netns, whileFree), listen(t, next.Netns, ofNewPod)}
	exchange(sockets[ofNewPod-1], ofNewPod)
	onlyTheNewFlowIsOpen := func() {
		for i, addr := range clientPod.Addresses {
			for port, s := range sockets {
				send(t, s, addr, clientPort, fmt.Sprint(port+1))
			}
			require.Equal(t, fmt.Sprint(ofNewPod), receive(t, client))
			table, err := ctmap.Open(bpf.Root{Path: b.Record.BPFRoot}, ctmap.IPv4+ctmap.Family(i))
			require.NoError(t, err)
			flows, err := table.Dump()
			require.NoError(t, err)
			require.NoError(t, table.Close())
			require.Len(t, flows, 1)
		}
	}
	onlyTheNewFlowIsOpen()
	require.NoError(t, b.StartReady(box.WaitReady))
	awaitSweep(t, b)
	onlyTheNewFlowIsOpen()
}
