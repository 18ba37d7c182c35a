package laptop

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The ports of the backends.
const (
	echoPort = 8080 // TCP and UDP
	httpPort = 8081
	pushPort = 8082 // its server speaks first
)

const asNodes = "outside clients would be cut without a rule for world"

// exposed is a chained cluster whose node n1 has kube-proxy, and a stranger behind a second link.
type exposed struct {
	*bridged
	stranger lab.Netns
	far      backend // on n2
	near     backend // on n1
	pushed   chan net.Conn
}

type backend struct {
	*lab.AttachedPod
	nodePorts uint16 // added to a port of the pod
}

func TestAnOutsideClientOfAChainedClusterIsNoNode(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs("nft", "kube-proxy", "iptables"), testutils.File(debianPlugins+"/bridge"))...)
	s := newExposed(t, env)

	t.Run("audit alters no packet, and the check names the Services", s.auditNamesServices)
	t.Run("a rule for the cluster admits no stranger", s.clusterAdmitsNoStranger)
	t.Run("nor does a node that has booted without an agent", s.bootedNodeAdmitsNoStranger)
	t.Run("nor does a block with the nodes", s.blockAdmitsNoStranger)
	t.Run("a rule for the world admits strangers", s.worldAdmitsStrangers)
	t.Run("audit removes the rules again", func(t *testing.T) {
		s.restartAgent(t, s.Boxes[0], "--chained-mode=audit")
		s.awaitTable(t, false)
	})
}

func newExposed(t *testing.T, env *testutils.Env) *exposed {
	s := &exposed{bridged: newBridged(t, env, 2), pushed: make(chan net.Conn, 16)}
	for _, b := range s.Boxes {
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--service-cidrs="+apiserver.ServiceCIDRs)
	}
	s.Install(t)

	var err error
	s.stranger, err = lab.NewNetns(filepath.Join(t.TempDir(), "stranger"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.stranger.Remove()) })

	n1 := s.Boxes[0].Node()
	box.Sh(t, n1, `ip link add out up type veth peer name eth0 netns %s
		ip address add 203.0.113.1/24 dev out; ip address add 2001:db8:1::1/64 dev out nodad`, s.stranger)
	box.Sh(t, s.stranger, `ip link set eth0 up; ip address add 203.0.113.10/24 dev eth0; ip address add 2001:db8:1::10/64 dev eth0 nodad
		ip route add default via 203.0.113.1; ip route add default via 2001:db8:1::1
		echo 255 >/proc/sys/net/ipv6/conf/eth0/hop_limit`)

	s.near = s.expose(t, 0, "near", 22000)
	s.far = s.expose(t, 1, "far", 23000)
	proxy := apiserver.Run(t, s.server.KubeProxy(string(n1), "n1", apiserver.IPTables), filepath.Join(t.TempDir(), "kube-proxy.log"))
	t.Cleanup(proxy.Kill)
	s.require(t, true, s.stranger, s.publicPorts(echoPort))
	return s
}

// expose starts a pod, and gives each of its ports a node port.
func (s *exposed) expose(t *testing.T, node int, name string, nodePorts uint16) backend {
	pod := &lab.AttachedPod{Pod: lab.Pod{Namespace: "network", Name: name}}
	pod.UID = s.scheduleWith(t, s.nodes[node].Name, pod.Namespace, name, "labels: {app: "+name+", public: port}")
	s.connect(t, s.Boxes[node], pod)
	s.reportRunning(t, pod.Namespace, name, pod.Addresses...)

	s.Boxes[node].Serve(pod.Netns, lab.Port{Proto: types.ProtoTCP, Port: echoPort}, lab.Port{Proto: types.ProtoUDP, Port: echoPort})
	serve(t, pod.Netns, fmt.Sprint(":", pushPort), func(c net.Conn) {
		s.pushed <- c
		<-t.Context().Done()
	})
	serve(t, pod.Netns, fmt.Sprint(":", httpPort), func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1024))
		_, _ = io.WriteString(c, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
	})

	var ports, targets []string
	for i, p := range []struct {
		protocol string
		port     uint16
	}{{"TCP", echoPort}, {"UDP", echoPort}, {"TCP", httpPort}, {"TCP", pushPort}} {
		target := fmt.Sprintf("name: p%d, protocol: %s, port: %d", i, p.protocol, p.port)
		targets = append(targets, "{"+target+"}")
		ports = append(ports, fmt.Sprintf("{%s, nodePort: %d}", target, nodePorts+p.port))
	}

	s.server.Apply(fmt.Sprintf(`---
{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: network},
  spec: {type: NodePort, ipFamilyPolicy: RequireDualStack, selector: {app: %[1]s}, ports: [%s]}}`, name, strings.Join(ports, ", ")))
	for i, family := range []string{"IPv4", "IPv6"} {
		s.server.Apply(fmt.Sprintf(`---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: %s-%d, namespace: network, labels: {kubernetes.io/service-name: %[1]s}},
  addressType: %[3]s, ports: [%s], endpoints: [{addresses: [%q], nodeName: %s}]}`,
			name, i, family, strings.Join(targets, ", "), pod.Addresses[i], s.nodes[node].Name))
	}
	return backend{pod, nodePorts}
}

// publicPorts returns the node ports of n1 that lead to a port of the two backends, in both families.
func (s *exposed) publicPorts(port uint16) (all []netip.AddrPort) {
	for _, b := range []backend{s.near, s.far} {
		for _, addr := range s.nodes[0].Uplink {
			all = append(all, netip.AddrPortFrom(addr, b.nodePorts+port))
		}
	}
	return all
}

func (b backend) ownPorts() (all []netip.AddrPort) {
	for _, addr := range b.Addresses {
		all = append(all, netip.AddrPortFrom(addr, echoPort))
	}
	return all
}

func dial(ctx context.Context, from lab.Netns, d net.Dialer, network string, to netip.AddrPort) (c net.Conn, err error) {
	d.Timeout = box.Scaled(500 * time.Millisecond)
	err = from.Do(func() error {
		c, err = d.DialContext(ctx, network, to.String())
		return err
	})
	return c, err
}

// exchange writes a byte into one connection, and reads it from another or the same.
func exchange(writer, reader net.Conn) error {
	_ = reader.SetDeadline(time.Now().Add(box.Scaled(500 * time.Millisecond)))
	if _, err := writer.Write([]byte{'x'}); err != nil {
		return err
	}
	_, err := reader.Read(make([]byte, 1))
	return err
}

// require waits until all calls by TCP and UDP pass, or all fail.
func (s *exposed) require(t *testing.T, passes bool, from lab.Netns, to []netip.AddrPort) {
	t.Helper()
	var calls sync.WaitGroup
	for _, port := range to {
		for _, network := range []string{"tcp", "udp"} {
			isAsWanted := func() bool {
				c, err := dial(t.Context(), from, net.Dialer{}, network, port)
				if err == nil {
					err = exchange(c, c)
					_ = c.Close()
				}
				return (err == nil) == passes
			}
			calls.Go(func() {
				assert.True(t, box.Soon(time.Minute, 100*time.Millisecond, isAsWanted), "%s to %s must pass: %t", network, port, passes)
			})
		}
	}
	calls.Wait()
}

func (s *exposed) admit(t *testing.T, rules string) {
	s.run(t, 0, `echo '{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: public, namespace: network},
  spec: {endpointSelector: {matchExpressions: [{key: public, operator: Exists}]}, ingress: [`+rules+`]}}' | sed '1i ---' | kubectl apply -f -`)
}

func (s *exposed) awaitTable(t *testing.T, exists bool) {
	s.Boxes[0].Eventually(fmt.Sprint("the table exists: ", exists), func() bool {
		return strings.Contains(box.Sh(t, s.Boxes[0].Node(), "nft list tables"), "inet weir\n") == exists
	})
}

func (s *exposed) auditNamesServices(t *testing.T) {
	const check = "weir check enforcement --live"
	s.admit(t, "{fromEntities: [cluster]}")
	s.await(t, check, asNodes+": network/far, network/near")
	s.awaitTable(t, false)

	s.admit(t, "{fromEntities: [cluster]}, {fromCIDR: [0.0.0.0/0]}")
	require.Contains(t, s.run(t, 1, check), asNodes, "the clients with IPv6")
	s.admit(t, "{fromEntities: [cluster, world]}")
	require.NotContains(t, s.run(t, 0, check+" || true"), asNodes)
}

func (s *exposed) clusterAdmitsNoStranger(t *testing.T) {
	s.admit(t, "{fromEntities: [cluster]}")
	var open []net.Conn
	for _, port := range s.publicPorts(echoPort) {
		c, err := dial(t.Context(), s.stranger, net.Dialer{}, "tcp", port)
		require.NoError(t, err)
		require.NoError(t, exchange(c, c))
		defer func() { _ = c.Close() }()
		open = append(open, c)
	}

	// The backend's node goes first, so it judges these connections before it can tell their client from a node.
	s.restartAgent(t, s.Boxes[1], "--chained-mode=enforce")
	s.settle()
	for _, c := range open {
		require.NoError(t, exchange(c, c))
	}
	s.restartAgent(t, s.Boxes[0], "--chained-mode=enforce")
	s.awaitTable(t, true)

	s.require(t, false, s.stranger, s.publicPorts(echoPort))
	for _, c := range open {
		require.Error(t, exchange(c, c), "the open connection to %s", c.RemoteAddr())
	}

	n1 := s.Boxes[0].Node()
	s.require(t, true, n1, append(s.publicPorts(echoPort), s.far.ownPorts()...))
	s.require(t, true, s.near.Netns, s.far.ownPorts())

	// flannel masquerades the hosts that route to a pod through another node.
	box.Sh(t, n1, `nft 'table inet plugin { chain out { type nat hook postrouting priority 100; iifname "out" masquerade; }; }'`)
	s.require(t, false, s.stranger, s.far.ownPorts())
}

func (s *exposed) bootedNodeAdmitsNoStranger(t *testing.T) {
	n1, n2 := s.Boxes[0], s.Boxes[1]
	toFar := s.publicPorts(echoPort)[2:]
	require.NoError(t, n1.KillAgent())
	box.Sh(t, n1.Node(), "nft delete table inet weir")
	s.require(t, true, s.stranger, toFar)

	s.run(t, 0, `kubectl patch node n1 --subresource=status --type=merge -p '{"status": {"nodeInfo": {"bootID": "second"}}}'`)
	s.require(t, false, s.stranger, toFar)
	s.restartAgent(t, n2)
	s.require(t, false, s.stranger, toFar)

	require.NoError(t, n1.StartReady(box.WaitReady))
	s.require(t, true, n1.Node(), s.far.ownPorts())
	s.require(t, false, s.stranger, toFar)
}

func (s *exposed) blockAdmitsNoStranger(t *testing.T) {
	s.admit(t, "{}")
	s.require(t, false, s.Boxes[0].Node(), s.far.ownPorts())

	s.server.Apply(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: nodes, namespace: network}, spec: {podSelector: {},
  ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8}}, {ipBlock: {cidr: 198.18.0.0/15}}, {ipBlock: {cidr: "fd00::/8"}}]}]}}`)
	s.require(t, true, s.Boxes[0].Node(), s.far.ownPorts())
	s.require(t, true, s.far.Netns, s.near.ownPorts())
	s.require(t, false, s.stranger, s.publicPorts(echoPort))
	s.await(t, "weir status --live", "forwarded-clients")
}

func (s *exposed) worldAdmitsStrangers(t *testing.T) {
	s.run(t, 0, "kubectl -n network delete networkpolicy nodes")
	s.admit(t, "{fromEntities: [world]}")
	s.require(t, true, s.stranger, append(s.publicPorts(echoPort), s.far.ownPorts()...))
	s.require(t, false, s.Boxes[0].Node(), s.far.ownPorts())

	var clients, servers []net.Conn
	for i, port := range s.publicPorts(pushPort) {
		c, err := dial(t.Context(), s.stranger, net.Dialer{LocalAddr: &net.TCPAddr{Port: 700 + i}}, "tcp", port)
		require.NoError(t, err)
		defer func() { _ = c.Close() }()

		server := <-s.pushed
		require.Less(t, netip.MustParseAddrPort(server.RemoteAddr().String()).Port(), uint16(1024), "a privileged port stays one")
		clients = append(clients, c)
		servers = append(servers, server)
	}

	// Under this policy, a packet of the server is the first that is judged.
	s.admit(t, fmt.Sprintf(`{fromEntities: [world], toPorts: [{ports: [{port: "%d"}]}, {ports: [{port: "%d", protocol: TCP}], rules: {http: [{path: /open}]}}]}`,
		pushPort, httpPort))
	s.require(t, false, s.stranger, s.publicPorts(echoPort))
	for i, c := range clients {
		require.NoError(t, exchange(servers[i], c), "the server speaks to %s", c.LocalAddr())
	}

	for _, port := range s.publicPorts(httpPort) {
		for path, status := range map[string]int{"/open": http.StatusNoContent, "/closed": http.StatusForbidden} {
			box.Await(t, func() error { return s.get(t.Context(), port, path, status) })
		}
	}
}

// get sends a request of the stranger, and checks the status of its answer.
func (s *exposed) get(ctx context.Context, to netip.AddrPort, path string, status int) error {
	c, err := dial(ctx, s.stranger, net.Dialer{}, "tcp", to)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	_ = c.SetDeadline(time.Now().Add(box.Scaled(2 * time.Second)))
	_, _ = fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: public\r\nConnection: close\r\n\r\n", path)
	answer, err := io.ReadAll(c)
	if !strings.HasPrefix(string(answer), fmt.Sprint("HTTP/1.1 ", status)) {
		return fmt.Errorf("%s%s answers %q: %w", to, path, answer, err)
	}
	return nil
}
