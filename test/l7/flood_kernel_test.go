package l7

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// startNode starts a world of n1 alone, with client, near and outside. For binaries, see box.Options.
func startNode(t *testing.T, bpfRoot, binaries, policies string, flags ...string) *world {
	b := box.Start(t, box.Options{
		BPFRoot: bpfRoot, Binaries: binaries, AgentFlags: flags, Hosts: []lab.Host{{Name: "outside", Addresses: addrs("203.0.113.10", "2001:db8::10")}},
		Files: map[string]string{"rules.yaml": policies, "pods.yaml": box.PodYAML("t", "client", "", "") + box.PodYAML("t", "near", "role=server", "")},
	})
	w := &world{n1: b, outside: b.Record.Hosts[0], client: b.Add(lab.Pod{Namespace: "t", Name: "client"}), near: b.Add(lab.Pod{Namespace: "t", Name: "near"})}
	serve(t, w.near.Netns, portBoth, portPlain)
	serve(t, w.outside.Netns, portNamed)
	b.InForce(strings.Count(policies, "kind:"))
	return w
}

func p99(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)*99/100]
}

// The long form sends 100,000 names at 200 a second. Its baseline is a second node without a
// flood, which is asked in turn and so meets the same load of the machine.
func TestTrap12AFloodOfNamesHarmsNoOtherPod(t *testing.T) {
	const limit, spec = 16384, `egress: [{toFQDNs: [{matchPattern: "*.%s.test"}]}, {toCIDR: [203.0.113.10/32], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}]`
	env, server := testutils.Kernel(t), netip.MustParseAddrPort("203.0.113.10:53")
	lookUp := func(w *world) error {
		_, err := resolve(w.near, "udp", server, nameOf(site(1, 0), "ok"), 0)
		return err
	}
	var nodes []*world
	for i := range rounds(1, 2) {
		root := filepath.Join(env.BPFRoot, fmt.Sprint(i))
		require.NoError(t, os.Mkdir(root, 0o700))
		nodes = append(nodes, startNode(t, root, "", policyOf("client", fmt.Sprintf(spec, "flood"))+policyOf("near", fmt.Sprintf(spec, "ok"))))
		eventually(t, func() error { return dnsProtocols[1].once(nodes[i].near.Netns, server, "ok") })
	}
	var times [2][]time.Duration
	stop := repeat(func(context.Context) {
		for i, w := range nodes {
			time.Sleep(23 * time.Millisecond)
			start := time.Now()
			assert.NoError(t, lookUp(w))
			times[i] = append(times[i], time.Since(start))
		}
	})
	defer stop()

	w, addr, names := nodes[0], netip.MustParseAddr("100.64.0.0"), rounds(limit+100, 100_000)
	c, start := connect(t, w.client.Netns, "udp", server), time.Now()
	for n := range names {
		time.Sleep(time.Until(start.Add(time.Duration(n*rounds(0, 5)) * time.Millisecond)))
		addr = addr.Next()
		_, err := resolveOn(c, nameOf(addr, "flood"), 0)
		require.NoError(t, err)
	}
	stop()
	until(t, "the status tells of the limit", func() bool { return strings.Contains(w.warnings(t), "because of a limit") })
	_, err := resolve(w.near, "udp", server, nameOf(server.Addr(), "ok"), 0)
	require.NoError(t, err)
	require.NoError(t, http1.once(w.near.Netns, netip.AddrPortFrom(server.Addr(), portNamed), "ok"), "the other pod still learns addresses")
	_, err = resolveOn(c, nameOf(server.Addr(), "flood"), 0)
	require.NoError(t, err)
	require.NoError(t, http1.once(w.client.Netns, netip.AddrPortFrom(server.Addr(), portNamed), "ok"), "the flooding pod gets its latest address")

	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.onlyProxy(t)))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, err = fmt.Sscan(peak, &kib)
	require.NoError(t, err)
	t.Logf("%d names; the proxy had at most %d MiB", names, kib>>10)
	require.Less(t, kib>>10, 200)
	if len(nodes) > 1 {
		t.Logf("p99 of %d lookups of the other pod: %s, and %s without the flood", len(times[0]), p99(times[0]), p99(times[1]))
		require.LessOrEqual(t, p99(times[0]), 2*p99(times[1]))
	}
}
