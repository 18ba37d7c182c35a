package services

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

const (
	idlePort, proxiedPort = 800, 801
	floodPort, floodPorts = 900, 8 // the first one, and their number
	nodePortOffset        = 30000
	idlePerWay            = 100 // for each side that speaks first
)

// Only answers may reach app and leave a server, so a forgotten connection hangs.
const floodPolicies = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: app, namespace: x}, spec: {endpointSelector: {matchLabels: {role: client}}, ingress: [{}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db, namespace: x}, spec: {endpointSelector: {matchLabels: {role: server}}, egress: [{}], ingress: [
  {fromEntities: [all], toPorts: [{ports: [{port: "800"}, {port: "900", endPort: 907}]}, {ports: [{port: "801", protocol: TCP}], rules: {http: [{}]}}]}]}}
`

func TestFloodsBreakNoIdleConnectionOfOthers(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	n := startBusyNode(t, env, 8192)
	require.EqualValues(t, 8192, n.size)
	n.survive("short connections of a pod", func() { n.connect(n.noisy, clusterIP(0)[:1], 0, 10*n.size, false) })
	n.survive("short connections from outside, without an agent", func() {
		require.NoError(t, n.Boxes[0].StopAgent())
		n.connect(n.stranger, n.node[1:], nodePortOffset, 10*n.size, false)
		require.NoError(t, n.Boxes[0].StartReady(box.WaitReady))
	})
	n.survive("one-packet flows of a pod", func() { n.spray(n.noisy, clusterIP(0), 0, 10*n.size, 1) })
	n.survive("one-packet flows from outside", func() { n.spray(n.stranger, n.node, nodePortOffset, 10*n.size, 1) })
	n.survive("unanswered flows that LRU takes for busy", func() { n.spray(n.stranger, n.node, nodePortOffset, 4*n.size, 3) })
	n.survive("short connections of a pod to itself", func() { n.connect(n.db, clusterIP(0), 0, n.size, false) })
	require.Empty(t, n.warning("connections")+n.warning("connections-pushed-out"), "nothing was lost")
	require.Zero(t, n.usage().Unprotected)

	before := n.usage().Fill
	n.survive("more established connections than fit", func() { n.connect(n.noisy, clusterIP(0), 0, 4*n.size, true) })
	n.idle = n.openIdle(10)
	n.survive("connections that began beside the greedy pod", func() { n.spray(n.noisy, clusterIP(0), 0, 4*n.size, 3) })
	require.Eventually(t, func() bool { return n.warning("connections-pushed-out") != "" }, 3*patience, silence, "the next sweep finds the loss")
	require.Regexp(t, fmt.Sprintf("open connections were evicted.* (%s|%s) to .* breaks pods", n.noisy.addrs[0], n.noisy.addrs[1]), n.warning("connections-pushed-out"))
	require.NoError(t, n.Boxes[0].DelPod(t.Context(), "x/noisy"))
	require.Eventually(t, func() bool { return n.usage().Fill < before*1.2 }, 3*patience, silence, "the next sweep removes the backups of a deleted pod")
	n.Close()

	if testmode.Long() {
		n = startBusyNode(t, env, 0)
		n.survive("short connections at the default size", func() { n.connect(n.noisy, clusterIP(0)[:1], 0, 10*n.size, false) })
	}
}

// busyNode is the node n1 with the pods app, db and noisy. The pod far is on n2.
type busyNode struct {
	*box.Cluster
	t                                     *testing.T
	app, db, noisy, far, client, stranger end
	node                                  pair
	size                                  int // of a conntrack table
	idle                                  []idleConnection
}

// clusterIP returns the addresses of the Service of db (0), far (1) or app (2).
func clusterIP(service int) pair {
	return addrs(fmt.Sprint("10.96.0.", service+1), fmt.Sprint("fd00:96::", service+1))
}

func startBusyNode(t *testing.T, env *testutils.Env, entries int) *busyNode {
	hosts := []lab.Host{{Name: "client", Addresses: addrs("203.0.113.10", "2001:db8:1::10")}, {Name: "stranger", Addresses: addrs("203.0.113.200", "2001:db8:2::10")}}
	o := box.Options{BPFRoot: env.BPFRoot, Hosts: hosts, Files: map[string]string{"policies.yaml": floodPolicies}, AgentFlags: []string{
		"--kube-proxy-replacement=full", "--service-cidrs=10.96.0.0/16,fd00:96::/112", fmt.Sprint("--conntrack-entries=", entries),
	}}
	var pods []lab.Pod
	for _, p := range [][3]string{{"app", "n1", "client"}, {"db", "n1", "server"}, {"noisy", "n1", "client"}, {"far", "n2", "server"}} {
		pods = append(pods, lab.Pod{Namespace: "x", Name: p[0], Node: p[1]})
		o.Files[p[0]+".yaml"] = box.PodYAML("x", p[0], "role="+p[2], "")
	}
	specs := lab.NodeSpecs(2)
	n := &busyNode{Cluster: box.StartCluster(t, o, specs, pods...), t: t, node: specs[0].Uplink}
	for i, e := range []*end{&n.app, &n.db, &n.noisy, &n.far} {
		p, err := n.Pod("x/" + pods[i].Name)
		require.NoError(t, err)
		*e = end{p.Name, pods[i].Node, p.Netns, p.Addresses}
	}
	for i, e := range []*end{&n.client, &n.stranger} {
		*e = end{hosts[i].Name, "", n.Record.Hosts[i].Netns, hosts[i].Addresses}
	}
	for _, e := range []end{n.noisy, n.stranger, n.db} {
		box.Sh(t, e.ns, "sysctl -q net.ipv4.tcp_max_tw_buckets=0 net.ipv4.ip_local_port_range='1024 65535'")
	}
	n.Boxes[0].Write("services.yaml", floodService(0, n.db)+floodService(1, n.far)+floodService(2, n.app))
	n.InForce(2)
	n.Boxes[0].Eventually("the Services are written", func() bool {
		s, err := n.Boxes[0].Agent.Service(t.Context(), "x", "app")
		return err == nil && len(s.Frontends) > 0
	})
	n.idle = n.openIdle(idlePerWay)
	n.idleEntries()
	return n
}

func floodService(number int, backend end) string {
	var frontends, targets []string
	add := func(protocol string, port int) {
		common := fmt.Sprintf("{name: %s%d, port: %[2]d, protocol: %s", strings.ToLower(protocol), port, protocol)
		frontends, targets = append(frontends, fmt.Sprintf("%s, nodePort: %d}", common, nodePortOffset+500*number+port)), append(targets, common+"}")
	}
	add("TCP", idlePort)
	add("TCP", proxiedPort)
	for i := range floodPorts {
		add("TCP", floodPort+i)
		add("UDP", floodPort+i)
	}
	text := fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: x}, spec: {type: NodePort, clusterIPs: [%q, %q], ports: [%s]}}\n",
		backend.name, clusterIP(number)[0], clusterIP(number)[1], strings.Join(frontends, ", "))
	for i, family := range []string{"4", "6"} {
		text += fmt.Sprintf(`---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv%s, metadata: {name: %s%[1]s, namespace: x, labels: {kubernetes.io/service-name: %[2]s}},
  endpoints: [{addresses: [%q], nodeName: %s}], ports: [%s]}
`, family, backend.name, backend.addrs[i], backend.node, strings.Join(targets, ", "))
	}
	return text
}

// idleConnection speaks HTTP, so that it can pass the proxy.
type idleConnection struct {
	way            string
	client, server net.Conn
	serverFirst    bool // a request waits for its answer
}

const idleRequest, idleAnswer = "GET / HTTP/1.1\r\nHost: db\r\n\r\n", "HTTP/1.1 204 No Content\r\n\r\n"

func readHead(c net.Conn, deadline time.Time) error {
	err := c.SetReadDeadline(deadline)
	for lines, line := bufio.NewReader(c), ""; err == nil && line != "\r\n"; {
		line, err = lines.ReadString('\n')
	}
	return err
}

func passHead(from, to net.Conn, head string, deadline time.Time) error {
	if _, err := io.WriteString(from, head); err != nil {
		return err
	}
	return readHead(to, deadline)
}

func (c idleConnection) wake(deadline time.Time) error {
	if c.serverFirst {
		return errors.Join(passHead(c.server, c.client, idleAnswer, deadline), passHead(c.client, c.server, idleRequest, deadline))
	}
	return errors.Join(passHead(c.client, c.server, idleRequest, deadline), passHead(c.server, c.client, idleAnswer, deadline))
}

func (n *busyNode) openIdle(count int) (all []idleConnection) {
	for _, w := range []struct {
		name         string
		from, server end
		to           pair
		port, offset uint16
	}{
		{"direct", n.app, n.db, n.db.addrs, idlePort, 0},
		{"direct to another node", n.app, n.far, n.far.addrs, idlePort, 0},
		{"cluster IP", n.app, n.db, clusterIP(0), idlePort, 0},
		{"cluster IP to another node", n.app, n.far, clusterIP(1), idlePort, 0},
		{"cluster IP to itself", n.app, n.app, clusterIP(2), idlePort, 0},
		{"node port", n.client, n.db, n.node, idlePort, nodePortOffset},
		{"node port to another node", n.client, n.far, n.node, idlePort, nodePortOffset + 500},
		{"proxy", n.app, n.db, clusterIP(0), proxiedPort, 0},
	} {
		var l *net.TCPListener
		require.NoError(n.t, w.server.ns.Do(func() (err error) { l, err = net.ListenTCP("tcp", &net.TCPAddr{Port: int(w.port)}); return err }))
		for i := range 2 * count {
			c, deadline := idleConnection{way: w.name, serverFirst: i < count}, time.Now().Add(patience)
			var err error
			c.client, err = way{from: w.from, network: "tcp", to: netip.AddrPortFrom(w.to[i%2], w.port+w.offset)}.dial(patience)
			require.NoError(n.t, err, w.name)
			_, err = io.WriteString(c.client, idleRequest)
			require.NoError(n.t, errors.Join(err, l.SetDeadline(deadline)))
			c.server, err = l.Accept()
			require.NoError(n.t, err, w.name)
			for _, side := range []net.Conn{c.client, c.server} {
				require.NoError(n.t, side.(*net.TCPConn).SetKeepAlive(false))
				n.t.Cleanup(func() { assert.NoError(n.t, side.Close()) })
			}
			require.NoError(n.t, readHead(c.server, deadline), w.name)
			if !c.serverFirst {
				require.NoError(n.t, passHead(c.server, c.client, idleAnswer, deadline), w.name)
			}
			all = append(all, c)
		}
		require.NoError(n.t, l.Close())
	}
	return all
}

// survive requires that all idle connections work after a flood.
func (n *busyNode) survive(name string, flood func()) {
	before := n.idleEntries()
	flood()
	evicted, broken, wait := before-n.idleEntries(), map[string]int{}, patience
	for _, c := range n.idle {
		if c.wake(time.Now().Add(wait)) != nil {
			broken[fmt.Sprintf("%s, server first: %t", c.way, c.serverFirst)]++
			wait = 20 * time.Millisecond
		}
	}
	require.Empty(n.t, broken, name)
	n.t.Logf("%s: 0 of %d idle connections broke; %d of their %d entries had left the IPv4 table of %d", name, len(n.idle), evicted, before, n.size)
}

// idleEntries counts the entries of idle connections in weir_ct4, and sets n.size.
func (n *busyNode) idleEntries() (count int) {
	table, err := ebpf.LoadPinnedMap(filepath.Join(n.Boxes[0].Record.BPFRoot, "maps/weir_ct4"), nil)
	require.NoError(n.t, err)
	n.size = int(table.MaxEntries())
	err = bpf.Each(table, func(key [16]byte, _ [56]byte) {
		if port := min(binary.BigEndian.Uint16(key[8:]), binary.BigEndian.Uint16(key[10:])); port == idlePort || port == proxiedPort {
			count++
		}
	})
	require.NoError(n.t, errors.Join(err, table.Close()))
	return count
}

// connect makes connections to db, one at a time and to each address in turn. Those that it holds are
// abandoned without a packet, so they stay open for the node but need no descriptors.
func (n *busyNode) connect(from end, to pair, offset, count int, hold bool) {
	var listeners [floodPorts]*net.TCPListener
	for i := range listeners {
		require.NoError(n.t, n.db.ns.Do(func() (err error) {
			listeners[i], err = net.ListenTCP("tcp", &net.TCPAddr{Port: floodPort + i})
			return err
		}))
		defer func() { assert.NoError(n.t, listeners[i].Close()) }()
	}
	once := func(i int) error {
		l := listeners[i/2%floodPorts]
		d := net.Dialer{Timeout: patience, KeepAlive: -1}
		client, err := d.Dial("tcp", floodTarget(to, offset, i).String())
		if err = errors.Join(err, l.SetDeadline(time.Now().Add(patience))); err != nil {
			return err
		}
		server, err := l.AcceptTCP()
		if err == nil && hold {
			err = errors.Join(silenceSocket(client.(*net.TCPConn)), silenceSocket(server))
		} else if err == nil && i%3 == 0 {
			err = server.SetLinger(0) // a reset
		}
		if err != nil {
			return err
		}
		return errors.Join(server.Close(), client.Close())
	}
	require.NoError(n.t, from.ns.Do(func() (err error) {
		for i := 0; i < count && err == nil; i++ {
			err = once(i)
		}
		return err
	}))
}

func floodTarget(to pair, offset, i int) netip.AddrPort {
	return netip.AddrPortFrom(to[i%len(to)], uint16(offset+floodPort+i/2%floodPorts))
}

func silenceSocket(c *net.TCPConn) (failed error) {
	raw, err := c.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1) })
	}
	return errors.Join(err, failed)
}

// spray sends that many unanswered flows in each family.
func (n *busyNode) spray(from end, to pair, offset, count, datagrams int) {
	require.NoError(n.t, from.ns.Do(func() error {
		for port := range count / floodPorts {
			c, err := net.ListenUDP("udp", &net.UDPAddr{Port: 1024 + port})
			if err != nil {
				return err
			}
			for i := 0; i < 2*floodPorts*datagrams && err == nil; i++ {
				_, err = c.WriteToUDPAddrPort(nil, floodTarget(to, offset, i))
			}
			if err = errors.Join(err, c.Close()); err != nil {
				return err
			}
		}
		return nil
	}))
}

func (n *busyNode) usage() backupmap.Usage {
	m, err := backupmap.Open(bpf.Root{Path: n.Boxes[0].Record.BPFRoot})
	require.NoError(n.t, err)
	defer func() { require.NoError(n.t, m.Close()) }()
	return m.Usage()
}

func (n *busyNode) warning(code string) string {
	status, err := n.Boxes[0].Agent.Status(n.t.Context())
	assert.NoError(n.t, err)
	for _, w := range status.Components {
		if w.Name == code {
			return fmt.Sprint(w.Message, " breaks ", w.Breaks)
		}
	}
	return ""
}
