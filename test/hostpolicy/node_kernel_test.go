package hostpolicy

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// single is one node without routing, with a pod and an outside host.
type single struct {
	*box.Box
	t              *testing.T
	root           string
	node, pod, out end
	old            []net.Conn // established before the programs were attached
}

// The parts build on each other.
func TestHostPolicyOnOneNode(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ping"), testutils.Tool("curl"), testutils.Tool("ip"))
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, AgentFlags: []string{"--policy-check=200ms", "--conntrack-entries=8192"},
		Files: map[string]string{"pod.yaml": box.PodYAML("t", "a", "", ""), "b.yaml": box.PodYAML("t", "b", "", ""),
			"host.yaml": hostPolicy("{}", "ingress: [{}], egress: [{}]")}})
	pod := b.Add(lab.Pod{Namespace: "t", Name: "a", Ports: ports})
	s := &single{Box: b, t: t, root: filepath.Join(env.BPFRoot, "node"), pod: end{pod.Netns, pod.Addresses}, out: end{b.Record.Hosts[0].Netns, outside.Addresses},
		node: end{b.Node(), []netip.Addr{lab.NodeAddr(outside.Addresses[0]), lab.NodeAddr(outside.Addresses[1])}}}
	b.Serve(s.node.ns, ports...)
	b.Serve(s.out.ns, ports...)

	s.offStoresThePolicy()
	s.theGraceAudits()
	s.denyAllKeepsTheBuiltInRule()
	s.aTranslationDoesNotEscape()
	s.restartsLoseAndOpenNothing()
	s.driftIsRepaired()
	s.theProxyKeepsThePodsIdentity()
	s.aRemovedPodLeavesNoFlows()
	s.evictedConnectionsGoOn()
	s.offAndCleanupRemoveThePrograms()
}

func (s *single) everything() [][]lab.Result {
	return [][]lab.Result{flows(s.out, s.node, ports...), flows(s.pod, gateway(s.Box, s.pod), ports...), flows(s.node, s.out, ports...), flows(s.node, s.pod, ports...)}
}

func (s *single) offStoresThePolicy() {
	says(s.t, s.Box, "status", "stored but not enforced")
	says(s.t, s.Box, "policy list", "stored but not enforced")
	says(s.t, s.Box, "why 203.0.113.9 node:22", ": allow", "--host-policy=off")
	_, err := s.Agent.PutPolicy(s.t.Context(), "new.yaml", []byte(strings.Replace(hostPolicy("{}", "ingress: [{}]"), "name: host", "name: new", 1)))
	require.ErrorContains(s.t, err, "hostPolicy=audit", "unlike a file, the API can refuse it")
	require.False(s.t, hostpolicy.Attached(s.root))
	allowed(s.t, s.Box, s.everything()...)
	s.old = slices.Concat(dial(s.t, s.out, s.node, ssh), dial(s.t, s.node, s.out, web), dial(s.t, s.pod, s.node, ssh))
}

func (s *single) theGraceAudits() {
	s.Box.Restart(s.t, "--host-policy=enforce")
	says(s.t, s.Box, "status", "first host policy denies nothing until")
	allowed(s.t, s.Box, s.everything()...)
	says(s.t, s.Box, "observe --ip 203.0.113.9 --type audit", "203.0.113.9", "the node is selected by")
	says(s.t, s.Box, "why 203.0.113.9 node:22", ": deny", "audit mode")
}

// G12: the pod's connections to its node are denied in both families.
func (s *single) denyAllKeepsTheBuiltInRule() {
	t := s.t
	s.Box.Restart(t, "--host-policy-grace=200ms")
	s.Eventually("the grace is over", func() bool {
		out := weir(t, s.Box, "why", "203.0.113.9", "node:22")
		return strings.Contains(out, ": deny") && !strings.Contains(out, "audit mode")
	})
	denied(t, s.everything()...)
	require.NoError(t, echo(1000, s.old...), "connections that are older than the programs")
	says(t, s.Box, "why 203.0.113.9 node:22", ": deny", "the node is selected by CiliumClusterwideNetworkPolicy host", "established TCP connections")
	says(t, s.Box, "why 203.0.113.9 node:68/UDP", ": allow", `built-in host rule "DHCP client"`)
	says(t, s.Box, "observe --ip 203.0.113.9 --type drop", "203.0.113.9", "the node is selected by")

	dhcp := lab.Port{Proto: ntp.Proto, Port: 68}
	s.Serve(s.node.ns, dhcp)
	run(s.out.ns, "ip", "neigh", "flush", "all")
	run(s.node.ns, "ip", "neigh", "flush", "all")
	allowed(t, s.Box, flows(s.out, s.node, dhcp), flows(s.node, s.node, ports...), flows(s.pod, s.out, ports...), flows(s.out, s.pod, ports...))
	for _, store := range s.out.addrs {
		var c net.Conn
		require.NoError(t, s.node.ns.Do(func() (err error) {
			c, err = attach.DialAsAgent(t.Context(), "tcp", netip.AddrPortFrom(store, web.Port).String())
			return err
		}))
		require.NoError(t, echo(1, c), "a connection of the agent")
		c.Close()
	}
}

// kube-proxy translates a Service to a pod of the host network, or to any other.
func (s *single) aTranslationDoesNotEscape() {
	service := end{addrs: []netip.Addr{netip.MustParseAddr("192.0.2.77"), netip.MustParseAddr("2001:db8:77::1")}}
	require.Equal(s.t, "<nil>", run(s.node.ns, "nft", fmt.Sprintf(`table inet proxy {
		chain in { type nat hook prerouting priority -100; ip daddr %s dnat ip to %s; ip6 daddr %s dnat ip6 to %s; }
		chain out { type nat hook output priority -100; meta nfproto ipv4 tcp dport 30022 dnat ip to %s:22; meta nfproto ipv6 tcp dport 30022 dnat ip6 to [%s]:22; }
	}`, service.addrs[0], s.node.addrs[0], service.addrs[1], s.node.addrs[1], s.out.addrs[0], s.out.addrs[1])))
	translated := [][]lab.Result{flows(s.pod, service, ssh), flows(s.node, s.node, lab.Port{Proto: ssh.Proto, Port: 30022})}
	denied(s.t, translated...)
	s.Write("host.yaml", hostPolicy("{}", "ingress: [{fromEndpoints: [{}]}], egress: [{toEntities: [world]}]"))
	s.InForce(1)
	allowed(s.t, s.Box, translated...)
	for _, a := range s.out.addrs { // in fragments; only the node may ask
		s.Eventually("a large ping passes", func() bool {
			return strings.Contains(run(s.node.ns, "ping", "-c1", "-W1", "-s4000", a.String()), " 1 received")
		})
		require.Contains(s.t, run(s.out.ns, "ping", "-c1", "-W0.2", "-s4000", lab.NodeAddr(a).String()), " 0 received")
	}
}

// counted opens a UDP and a TCP port on the node, and counts what arrives there.
func (s *single) counted(port string, arrived *atomic.Int64) (stop func()) {
	var udp net.PacketConn
	var tcp net.Listener
	require.NoError(s.t, s.node.ns.Do(func() (err error) {
		if udp, err = net.ListenPacket("udp", ":"+port); err == nil {
			tcp, err = net.Listen("tcp", ":"+port)
		}
		return err
	}))
	var readers sync.WaitGroup
	readers.Go(func() {
		for _, _, err := udp.ReadFrom(make([]byte, 1)); err == nil; _, _, err = udp.ReadFrom(make([]byte, 1)) {
			arrived.Add(1)
		}
	})
	readers.Go(func() {
		for c, err := tcp.Accept(); err == nil; c, err = tcp.Accept() {
			arrived.Add(1)
			c.Close()
		}
	})
	return func() { udp.Close(); tcp.Close(); readers.Wait() }
}

// The second restart loads new programs, and the third one has no Node object any more.
func (s *single) restartsLoseAndOpenNothing() {
	t := s.t
	s.Write("node.yaml", "{apiVersion: v1, kind: Node, metadata: {name: box, labels: {role: edge}}}")
	s.Write("host.yaml", hostPolicy("{matchLabels: {role: edge}}", `ingress: [{fromCIDR: [203.0.113.0/24, "2001:db8::/64"], toPorts: [{ports: [{port: "123"}]}]}], egress: [{}]`))
	s.InForce(1)
	allowed(t, s.Box, flows(s.out, s.node, ntp))
	good := slices.Concat(s.old, dial(t, s.out, s.node, ntp))
	require.NoError(t, echo(1400, good...))
	bad := slices.Concat(dial(t, s.out, s.node, lab.Port{Proto: ntp.Proto, Port: 9}), dial(t, s.pod, s.node, lab.Port{Proto: ntp.Proto, Port: 9}))

	var arrived, echoed, sent atomic.Int64
	defer s.counted("9", &arrived)()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var streams errgroup.Group
	streams.Go(func() (err error) {
		for ; ctx.Err() == nil && err == nil; time.Sleep(time.Millisecond) {
			err = echo(1, good...)
			echoed.Add(int64(len(good)))
		}
		return err
	})
	streams.Go(func() error {
		return s.out.ns.Do(func() error {
			for i := 0; ctx.Err() == nil; i++ {
				for _, c := range bad {
					c.Write(make([]byte, 1+i%2*3000)) // every other one in fragments
				}
				if c, err := net.DialTimeout("tcp", netip.AddrPortFrom(s.node.addrs[i%2], 9).String(), 2*time.Millisecond); err == nil {
					c.Close()
				}
				sent.Add(int64(len(bad)) + 1)
			}
			return nil
		})
	})
	s.Box.Restart(t, "--host-policy-grace=5m")
	s.Box.Restart(t, "--ipcache-entries=4096")
	s.Remove("node.yaml")
	s.Settle()
	restarts := 1
	if testmode.Long() {
		restarts = 50
	}
	for range restarts {
		s.Box.Restart(t)
	}
	s.InForce(1)
	denied(t, flows(s.out, s.node, ssh), flows(s.pod, gateway(s.Box, s.pod), ntp))
	stop()
	require.NoError(t, streams.Wait())
	t.Logf("%d kills; %d echoes, 0 lost; %d denied datagrams and connections, %d opened", restarts+2, echoed.Load(), sent.Load(), arrived.Load())
	require.Zero(t, arrived.Load())
	require.Len(t, s.links(), 4)

	s.Write("host.yaml", hostPolicy("{}", `ingress: [{toPorts: [{ports: [{port: "9"}]}]}]`))
	s.InForce(1)
	s.Eventually("the denied stream would have arrived", func() bool { bad[1].Write(make([]byte, 3000)); return arrived.Load() > 0 })
	good[len(good)-1].SetDeadline(time.Now().Add(200 * time.Millisecond))
	good[len(good)-1].Write([]byte{0})
	_, err := good[len(good)-1].Read([]byte{0})
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "a UDP flow is judged again")
}

func (s *single) links() []string {
	pins, _ := filepath.Glob(filepath.Join(s.root, "host", "links", "*"))
	return pins
}

func (s *single) driftIsRepaired() {
	t := s.t
	pins := s.links() // those of the hook input come first
	l, err := link.LoadPinnedLink(pins[0], nil)
	require.NoError(t, err)
	require.NoError(t, l.Detach())
	require.NoError(t, l.Close())
	require.NoError(t, os.Remove(pins[1]))
	root, err := bpf.OpenRoot(s.root)
	require.NoError(t, err)
	words, err := lxcmap.OpenConfig(root)
	require.NoError(t, err)
	defer words.Close()
	require.NoError(t, words.SetHost(lxcmap.Host{}))
	says(t, s.Box, "status", "a program of host policy was removed", "the flags of the node were changed")
	s.Eventually("both families are closed again", func() bool {
		return answered(t, flows(s.out, s.node, ssh)) == nil && len(s.links()) == 4
	})
}

func (s *single) theProxyKeepsThePodsIdentity() {
	s.Write("http.yaml", `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: a, namespace: t},
  spec: {endpointSelector: {}, egress: [{toEntities: [host], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: /ok}]}}]}]}}`)
	get := func(a netip.Addr, path string) string {
		return run(s.pod.ns, "curl", "--noproxy", "*", "-s", "-m1", "-o", os.DevNull, "-w", "%{http_code}", "http://"+netip.AddrPortFrom(a, 80).String()+path)
	}
	s.InForce(2)
	for _, a := range s.node.addrs {
		s.Eventually("the proxy answers", func() bool { return get(a, "/other") == "403<nil>" })
		require.NotEqual(s.t, "200<nil>", get(a, "/ok"))
	}
	s.Write("host.yaml", hostPolicy("{}", "ingress: [{fromEndpoints: [{matchLabels: {pod: a}}]}]"))
	for _, a := range s.node.addrs {
		s.Eventually("the node admits the pod", func() bool { return get(a, "/ok") == "200<nil>" })
	}
	s.Remove("http.yaml")
	s.InForce(1)
}

// Otherwise the next pod with these addresses could pass as the responder.
func (s *single) aRemovedPodLeavesNoFlows() {
	m, err := ebpf.LoadPinnedMap(filepath.Join(s.root, "host", "maps", "weir_hostflows"), nil)
	require.NoError(s.t, err)
	defer m.Close()
	known := func(peers []netip.Addr) (families int) {
		for _, a := range peers {
			found := false
			require.NoError(s.t, bpf.Chunks(m, func(keys [][40]byte, _ [][16]byte) bool {
				found = slices.ContainsFunc(keys, func(k [40]byte) bool { return k[36] == syscall.IPPROTO_UDP && bytes.HasPrefix(k[16:], a.AsSlice()) })
				return !found
			}))
			if found {
				families++
			}
		}
		return families
	}
	pod := s.Add(lab.Pod{Namespace: "t", Name: "b", Ports: ports})
	allowed(s.t, s.Box, flows(s.node, end{pod.Netns, pod.Addresses}, ntp), flows(s.node, s.out, ntp))
	require.Equal(s.t, 2, known(pod.Addresses))
	require.NoError(s.t, s.DelPod(s.t.Context(), pod.Key()))
	s.Eventually("the flows of the pod are gone", func() bool { return known(pod.Addresses) == 0 })
	require.Equal(s.t, 2, known(s.out.addrs))
}

// The policy denies new connections of the outside host, and the kernel shows the programs no socket.
func (s *single) evictedConnectionsGoOn() {
	require.NoError(s.t, echo(1, s.old...))
	box.Sh(s.t, s.node.ns, "sysctl -q net.ipv4.tcp_early_demux=0")
	defer box.Sh(s.t, s.node.ns, "sysctl -q net.ipv4.tcp_early_demux=1")
	m, err := ebpf.LoadPinnedMap(filepath.Join(s.root, "host", "maps", "weir_hostflows"), nil)
	require.NoError(s.t, err)
	defer m.Close()
	require.NoError(s.t, bpf.Chunks(m, func(keys [][40]byte, _ [][16]byte) bool { require.NoError(s.t, bpf.Delete(m, keys)); return true }))
	require.NoError(s.t, echo(1, s.old...))
}

func (s *single) offAndCleanupRemoveThePrograms() {
	t := s.t
	s.Box.Restart(t, "--host-policy=off")
	require.False(t, hostpolicy.Attached(s.root))
	allowed(t, s.Box, s.everything()...)

	s.Box.Restart(t, "--host-policy=enforce", "--host-policy-grace=0")
	require.NoError(t, s.StopAgent())
	denied(t, flows(s.out, s.node, ssh))
	cleanup := append([]string{s.Record.Agent, "cleanup"}, s.Record.AgentArgs...)
	require.Contains(t, run(s.node.ns, append(slices.Clone(cleanup), "--dry-run")...), "programs of host policy")
	require.Equal(t, "<nil>", run(s.node.ns, cleanup...))
	allowed(t, s.Box, flows(s.out, s.node, ssh))
}
