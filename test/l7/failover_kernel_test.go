package l7

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const (
	portClosed    uint16 = 8020
	portOnlyFar   uint16 = 8021 // near refuses it, and far drops its IPv6
	portStalling  uint16 = 8022
	portTLS       uint16 = 8443 // like portOnlyFar
	failoverPorts        = `toPorts: [{ports: [{port: "8000", endPort: 8199, protocol: TCP}], rules: {http: [{}]}}, {ports: [{port: "8443", protocol: TCP}], serverNames: [a.test]}]`
)

// The control has no proxy. nginx and gRPC's keepalive, which takes ten seconds, are only in the long form.
func TestClientsFailOverAsWithoutTheProxy(t *testing.T) {
	w := startWorld(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("curl")))
	serveTLS(t, w.far.Netns, portTLS)
	serveTCP(t, w.far.Netns, portOnlyFar, func(c *net.TCPConn) {
		if _, err := c.Read(make([]byte, 4096)); err == nil {
			_, _ = c.Write([]byte("HTTP/1.0 200 OK\r\n\r\nserved a.test"))
		}
	})
	sh(t, w.far.Netns, "nft 'table ip6 silent { chain in { type filter hook input priority 0; tcp dport { %d, %d } drop; }; }'", portOnlyFar, portTLS)
	const plain = `egress: [{toEntities: [all]}]`
	egress, ingress := "egress: [{toEndpoints: [{matchLabels: {role: server}}], "+failoverPorts+"}]", "ingress: [{"+failoverPorts+"}]"
	for _, c := range [][3]string{{"control", plain, plain}, {"egress", egress, plain}, {"both ends", egress, ingress}} {
		w.apply(t, policyOf("client", c[1])+strings.Replace(policyOf("far", c[2]), "pod: far", "role: server", 1))
		t.Run(c[0]+"/curl", w.curlFailsOver)
		t.Run(c[0]+"/gRPC", w.grpcFailsOver)
		t.Run(c[0]+"/stalled uploads", w.stalledUploads)
		if rounds(0, 1) == 1 {
			t.Run(c[0]+"/nginx", w.nginxLosesNothing)
			t.Run(c[0]+"/keepalive", w.keepaliveNoticesSilence)
		}
	}
}

func (w *world) curlFailsOver(t *testing.T) {
	far := w.far.Addresses
	for scheme, port := range map[string]uint16{"http": portOnlyFar, "https": portTLS} {
		for _, dead := range []string{w.near.Addresses[0].String(), fmt.Sprintf("[%s]", w.near.Addresses[1]), fmt.Sprintf("[%s]", far[1])} {
			out, _ := runTool(w.client.Netns, "", "curl -q -ksS -m20 --noproxy * --resolve a.test:%d:%s,%s %s://a.test:%[1]d/", port, dead, far[0], scheme)
			require.Equal(t, "served a.test", out, "%s after %s", scheme, dead)
		}
	}
}

func (w *world) channel(t *testing.T, balancer string, servers ...netip.AddrPort) *grpc.ClientConn {
	var state resolver.State
	for _, s := range servers {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: s.String()})
	}
	list := manual.NewBuilderWithScheme("list")
	list.InitialState(state)
	client, err := grpc.NewClient("list:///server", grpc.WithResolvers(list), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig": [{%q: {}}]}`, balancer)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return w.client.Netns.Dial(ctx, "tcp", to) }))
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func callOften(t *testing.T, client *grpc.ClientConn, times int) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for i := 0; i < times && !t.Failed(); i++ {
		assert.NoError(t, grpcUnary(ctx, client, "/ok/x", new(wrapperspb.StringValue)), "call %d", i)
	}
}

func (w *world) grpcFailsOver(t *testing.T) {
	for family, balancer := range []string{"pick_first", "round_robin"} {
		callOften(t, w.channel(t, balancer, at(w.far, family, portClosed), at(w.near, family, portClosed), at(w.far, family, portEgress+grpcOffset)), 100)
	}
}

func (w *world) stalledUploads(t *testing.T) {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(s); method == "/ok/stall" {
			<-s.Context().Done()
		}
		return s.SendMsg(wrapperspb.String(""))
	}))
	defer server.Stop()
	l := listenIn(t, w.far.Netns, portStalling)
	go func() { _ = server.Serve(l) }()
	client, part := w.channel(t, "pick_first", at(w.far, 0, portStalling)), wrapperspb.Bytes(make([]byte, 64<<10))
	var sent atomic.Int64
	for range 16 {
		s, err := client.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, "/ok/stall")
		require.NoError(t, err)
		go func() {
			for s.SendMsg(part) == nil {
				sent.Add(1)
			}
		}()
	}
	for before := int64(-1); before != sent.Load(); time.Sleep(200 * time.Millisecond) {
		before = sent.Load()
	}
	callOften(t, client, 10)
}

func (w *world) nginxLosesNothing(t *testing.T) {
	front := netip.MustParseAddrPort("127.0.0.1:8030")
	for _, pod := range []*lab.AttachedPod{w.client, w.far} {
		startConfigured(t, pod.Netns, "failover/nginx", w.far.Addresses[0], "nginx -p . -e stderr -c config")
		until(t, "nginx listens", func() bool { return sh(t, pod.Netns, "ss -Hltn sport = 8031") != "" })
	}
	for range 40 {
		require.NoError(t, http1.once(w.client.Netns, front, "ok"))
	}
	var callers sync.WaitGroup
	client := w.channel(t, "pick_first", at(w.far, 0, 8031))
	for range 8 {
		callers.Go(func() { callOften(t, client, 300) })
	}
	callers.Wait()
}

func (w *world) keepaliveNoticesSilence(t *testing.T) {
	client := w.channel(t, "pick_first", at(w.far, 0, portEgress+grpcOffset), at(w.near, 0, portEgress+grpcOffset))
	callOften(t, client, 1)
	sh(t, w.far.Netns, "nft 'table ip lost { chain in { type filter hook input priority 0; policy drop; }; }'")
	defer sh(t, w.far.Netns, "nft delete table ip lost")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.Equal(t, codes.Unavailable, status.Code(grpcUnary(ctx, client, "/ok/x", new(wrapperspb.StringValue))))
	callOften(t, client, 10)
}

// awaitDNSProxy repeats its query as a resolver does, because one that comes before the proxy listens is dropped.
func (w *world) awaitDNSProxy(t *testing.T) {
	eventually(t, func() error {
		c, err := dial(w.client.Netns, "udp", at(w.near, 0, 53))
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()

		_ = c.SetDeadline(time.Now().Add(5 * time.Second))
		_, err = askDNS(c, "ok")
		return err
	})
}

func TestOnlyAServerThatThePolicyMeansIsDialledBeforeAVerdict(t *testing.T) {
	const (
		somePaths = `toPorts: [{ports: [{port: "8020", protocol: TCP}], rules: {http: [{path: /ok/.*}]}}]`
		someNames = `toPorts: [{ports: [{port: "8020", protocol: TCP}], serverNames: ["*.ok.test"]}]`
		lookups   = `{toEndpoints: [{matchLabels: {pod: near}}], ` + onlyOKNames + `}`
	)
	w := startNode(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("setpriv")).BPFRoot, "", policyOf("client", "egress: ["+lookups+"]"))
	near, looked, other := w.near.Addresses[0], w.outside.Addresses[0], w.outside.Addresses[1]
	w.awaitDNSProxy(t)
	w.lookUp(t, near, looked, "ok")
	servers := map[netip.Addr]lab.Netns{near: w.near.Netns, looked: w.outside.Netns, other: w.outside.Netns}
	// isEarly connects to a closed port. After a handshake it sends what no rule allows.
	isEarly := func(from lab.Netns, to netip.Addr) bool {
		sh(t, servers[to], "nft 'flush ruleset; table inet count { chain in { type filter hook input priority 0; tcp dport %d counter; }; }'", portClosed)
		c, err := dial(from, "tcp", netip.AddrPortFrom(to, portClosed))
		if err == nil {
			_, denial := askHTTP1(c, "secret")
			require.Error(t, denial)
			require.NoError(t, c.Close())
		} else {
			require.ErrorIs(t, err, syscall.ECONNREFUSED)
		}
		require.Equal(t, err == nil, strings.Contains(sh(t, servers[to], "nft list ruleset"), "packets 0 "))
		return err != nil
	}
	apply := func(pod, spec string) {
		w.n1.Write("rules.yaml", policyOf(pod, spec))
		w.n1.InForce(1)
	}
	for _, c := range []struct {
		rule  string
		to    netip.Addr
		early bool
	}{
		{"toEndpoints: [{matchLabels: {pod: near}}], " + somePaths, near, true},
		{"toEndpoints: [{matchLabels: {pod: near}}, {}], " + somePaths, near, false},
		{"toEndpoints: [{matchExpressions: [{key: pod, operator: NotIn, values: [a]}]}], " + somePaths, near, false},
		{"toEntities: [cluster], " + someNames, near, false},
		{"toCIDR: [203.0.113.10/32], " + somePaths, looked, true},
		{"toCIDR: [203.0.113.0/24], " + somePaths, looked, false},
		{"toFQDNs: [{matchName: 203-0-113-10.ok.test}], " + somePaths, looked, true},
		{`toFQDNs: [{matchPattern: "*.ok.test"}], ` + somePaths, looked, false},
		{someNames, looked, true},
		{someNames, other, false},
		{strings.Replace(somePaths, "path: /ok/.*", "", 1), other, true},
		{"toEntities: [world], " + somePaths, other, false},
	} {
		apply("client", "egress: ["+lookups+", {"+c.rule+"}]")
		require.Equal(t, c.early, isEarly(w.client.Netns, c.to), c.rule)
	}
	require.ErrorIs(t, http1.once(w.client.Netns, netip.AddrPortFrom(other, portClosed), "ok"), syscall.ECONNRESET)
	require.True(t, isEarly(w.client.Netns, other), "after an allowed request")
	require.False(t, isEarly(w.client.Netns, looked))
	apply("client", "egress: [{"+strings.Replace(somePaths, "ok", "new", 1)+"}]")
	require.False(t, isEarly(w.client.Netns, other), "under other rules")
	sh(t, w.n1.Node(), "%s --socket %s endpoint audit pod-name:t/client on", box.Binary(t, "weir"), w.n1.Socket())
	require.True(t, isEarly(w.client.Netns, other), "in audit")

	apply("near", "ingress: [{"+somePaths+"}]")
	require.True(t, isEarly(w.client.Netns, near))
	require.False(t, isEarly(w.outside.Netns, near))

	w.restartAgent(t, "--proxy=external")
	run := filepath.Join(w.n1.Dir(), "run")
	cmd := exec.Command("setpriv", "--bounding-set=-net_raw", box.Binary(t, "weir-proxy"),
		"--socket", run+"/proxy.sock", "--state-dir", t.TempDir(), "--bpf-root", w.n1.Record.BPFRoot, "--netns", run+"/proxy.netns")
	require.NoError(t, w.n1.Node().Do(cmd.Start))
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	until(t, "the status warns", func() bool { return strings.Contains(w.warnings(t), "CAP_NET_RAW") })
	require.False(t, isEarly(w.client.Netns, near))
}
