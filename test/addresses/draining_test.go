package addresses

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

const patience = 20 * time.Second

// connection has both ends of a TCP connection.
type connection struct{ client, server net.Conn }

// connect opens a connection from the pod a to each address of a server.
func (s site) connect(to end) (open []connection) {
	for _, a := range to.addrs {
		var c connection
		var listener net.Listener
		require.NoError(s.t, to.ns.Do(func() (err error) {
			listener, err = net.Listen("tcp", netip.AddrPortFrom(a, 0).String())
			return err
		}))
		require.NoError(s.t, s.a.ns.Do(func() (err error) {
			c.client, err = net.DialTimeout("tcp", listener.Addr().String(), patience)
			return err
		}))

		var err error
		c.server, err = listener.Accept()
		require.NoError(s.t, err)
		require.NoError(s.t, listener.Close())
		s.t.Cleanup(c.close)
		open = append(open, c)
	}
	return open
}

func (c connection) close() {
	_ = c.client.Close() // it may be closed already
	_ = c.server.Close()
}

// carries reports whether a byte of the server reaches the client in time.
func (c connection) carries(limit time.Duration) bool {
	data := []byte{1}
	if _, err := c.server.Write(data); err != nil || c.client.SetReadDeadline(time.Now().Add(limit)) != nil {
		return false
	}
	_, err := c.client.Read(data)
	return err == nil
}

func (s site) goOn(open []connection) {
	s.t.Helper()
	for _, c := range open {
		require.True(s.t, c.carries(patience), "the connection to %s", c.server.LocalAddr())
	}
}

func (s site) areCut(open []connection) {
	s.t.Helper()
	for _, c := range open {
		s.eventually(fmt.Sprint("the end of the connection to ", c.server.LocalAddr()), func() bool { return !c.carries(100 * time.Millisecond) })
	}
}

// awaitForgotten waits until the agent of n1 counts no address of an end among the servers.
func (s site) awaitForgotten(server end) {
	s.t.Helper()
	s.eventually(fmt.Sprint("the end of the rights of ", server.addrs), func() bool { return !s.hasSaved(server) })
	s.InForce(1)
}

// hasSaved reports whether the agent of n1 has stored an address of an end among the servers.
func (s site) hasSaved(server end) bool {
	text, err := os.ReadFile(filepath.Join(s.agent.Dir(), "run/state/servers.json"))
	if !errors.Is(err, os.ErrNotExist) {
		require.NoError(s.t, err)
	}
	return slices.ContainsFunc(server.addrs, func(a netip.Addr) bool { return strings.Contains(string(text), fmt.Sprintf("%q", a)) })
}

func (s site) drainingServer() {
	const toService = "egress: [{toServices: [{k8sService: {serviceName: kubernetes, namespace: default}}]}]"
	successor := end{addrs: addrs("198.51.100.1", "2001:db8:1::1")}
	begin := func(rules string, server end) []connection {
		s.serveAPI(server)
		s.enforce(cilium(rules))
		s.allowed(flows(s.a, server, 80))
		return s.connect(server)
	}

	// The witness leaves later, and has no connection. So when it is forgotten, the agent has decided on the server too.
	leave := func() {
		witness := end{addrs: addrs("198.51.100.2", "2001:db8:1::2")}
		s.serveAPI(witness)
		s.eventually("the saving of the witness", func() bool { return s.hasSaved(witness) })
		s.serveAPI(successor)
		s.says("bpf ipcache", successor.addrs[1].String())
		s.awaitForgotten(witness)
	}

	s.t.Log("on the own node; the rights end with the connections")
	open := begin(allowServer, s.n1)
	leave()
	s.goOn(open)
	for _, c := range open {
		c.close()
	}
	s.awaitForgotten(s.n1)
	s.denied(flows(s.a, s.n1, 80))

	s.t.Log("on another node; they end with the rule")
	open = begin(allowServer, s.n2)
	leave()
	s.goOn(open)
	s.enforce(cilium("egress: [{}]"))
	s.areCut(open)

	s.t.Log("outside, over a restart; they end when a Node gets the address")
	open = begin(toService, s.outside)
	leave()
	require.NoError(s.t, s.agent.KillAgent())
	require.NoError(s.t, s.agent.StartReady(box.WaitReady))
	s.goOn(open)
	s.enforce(cilium(allowServer))
	s.goOn(open)
	s.write("heir.yaml", fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: heir}, status: {addresses: "+
		"[{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}", s.outside.addrs[0], s.outside.addrs[1]))
	s.areCut(open)
}
