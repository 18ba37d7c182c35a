package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

const podNameKey = "statefulset.kubernetes.io/pod-name"

// datagrams is a steady stream that is either allowed or denied all the time.
type datagrams struct {
	name          string
	allowed       bool
	sent, arrived atomic.Int64
}

// start sends until ctx ends, and receives until the test ends.
func (d *datagrams) start(ctx context.Context, t *testing.T, senders *sync.WaitGroup, from, to lab.Netns, dst netip.AddrPort) {
	var in, out *net.UDPConn
	require.NoError(t, to.Do(func() (err error) { in, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(dst)); return err }))
	require.NoError(t, from.Do(func() (err error) { out, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(dst)); return err }))
	t.Cleanup(func() { in.Close(); out.Close() })
	raw, err := in.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 1<<24) }))
	require.NoError(t, err)
	go func() {
		for buf := make([]byte, 1); ; d.arrived.Add(1) {
			if _, err := in.Read(buf); err != nil {
				return
			}
		}
	}()
	senders.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			d.sent.Add(1)
			_, _ = out.Write([]byte{0}) // a failure counts as a loss
		}
	})
}

// Two sets of policies have the same verdicts: one selects by an ordinary label, the other by
// a filtered one. With an identity that lacks the filtered label, the second set would
// reverse the verdicts. The sets replace each other under traffic.
func TestAFilteredLabelComesAndGoesWithoutAWrongPacket(t *testing.T) {
	env := testutils.Kernel(t)
	policies := func(key string) string {
		return strings.ReplaceAll(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, specs: [
 {endpointSelector: {matchLabels: {KEY: db}},
  ingress: [{fromEndpoints: [{matchLabels: {KEY: good}}, {matchExpressions: [{key: KEY, operator: NotIn, values: [bad, good]}]}]}],
  ingressDeny: [{fromEndpoints: [{matchLabels: {KEY: far-bad}}]},
   {fromEndpoints: [{matchLabels: {pod: far-good}, matchExpressions: [{key: KEY, operator: DoesNotExist}]}]}]},
 {endpointSelector: {matchLabels: {KEY: good}},
  egress: [{toEndpoints: [{matchLabels: {KEY: db}}], toPorts: [{ports: [{port: data, protocol: UDP}]}]}]}]}
`, "KEY", key)
	}
	pod := func(name, ports string) string { return box.PodYAML("x", name, podNameKey+"="+name, ports) }
	pods := strings.Replace(pod("db", "data=7000"), "7000", "7000, protocol: UDP", 1) + pod("good", "") + pod("bad", "")
	var hosts []lab.Host
	for i, name := range []string{"far-good", "far-bad"} {
		hosts = append(hosts, lab.Host{Name: name, Addresses: []netip.Addr{netip.AddrFrom4([4]byte{198, 51, 100, byte(7 + i)})}})
		pods += runningPod(pod(name, ""), "elsewhere", hosts[i].Addresses)
	}
	o := box.Options{BPFRoot: env.BPFRoot, Hosts: hosts, Files: map[string]string{"pods.yaml": pods, "p.yaml": policies("pod")}}
	if testmode.Long() {
		o.Binaries = box.FormerBinaries(t, box.LastLayout2) // whose filter lets the label count
	}
	b := box.Start(t, o)
	for _, name := range []string{"good", "bad"} {
		b.Add(lab.Pod{Namespace: "x", Name: name})
	}
	db := b.Add(lab.Pod{Namespace: "x", Name: "db"})
	b.Settle()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var senders sync.WaitGroup
	streams := []*datagrams{{name: "good", allowed: true}, {name: "bad"}, {name: "far-good", allowed: true}, {name: "far-bad"}}
	for i, d := range streams {
		from, err := b.Lab.Source(d.name)
		require.NoError(t, err)
		d.start(ctx, t, &senders, from.Netns, db.Netns, netip.AddrPortFrom(db.Addresses[0], uint16(7000+i)))
	}
	// check waits until every pod has one identity, with or without the label.
	check := func(when, key string) {
		t.Helper()
		b.Settle()
		b.Eventually(when+": the identities follow the selectors by "+key, func() bool {
			ids, err := b.Agent.Identities(t.Context(), nil)
			require.NoError(t, err)
			with := func(key string) int {
				return len(slices.DeleteFunc(slices.Clone(ids), func(id gen.Identity) bool { return !strings.Contains(fmt.Sprint(id.Labels), "k8s:"+key+"=") }))
			}
			return with("pod") == 5 && with(podNameKey) == map[string]int{podNameKey: 5}[key]
		})
		for _, d := range streams {
			if d.allowed {
				b.Eventually(when+": all packets of "+d.name+" arrive", func() bool { return d.arrived.Load() == d.sent.Load() })
			} else {
				require.Zero(t, d.arrived.Load(), "%s: packets of %s", when, d.name)
			}
		}
	}

	require.NoError(t, b.KillAgent())
	b.Record.Agent, b.Record.Plugin = box.Binary(t, "weir-agent"), box.Binary(t, "weir-cni")
	restart(t, b)
	check("after the upgrade", "pod")
	keys := []string{podNameKey, "pod"}
	for _, key := range slices.Repeat(keys, testmode.Size(2, 30)) {
		b.Write("p.yaml", policies(key))
		check("while the agent runs", key)
	}
	for _, key := range keys {
		require.NoError(t, b.StopAgent())
		b.Write("p.yaml", policies(key))
		restart(t, b)
		check("changed while the agent was stopped", key)
	}
	for i, key := range slices.Repeat(keys, testmode.Size(1, 20)) {
		before := endpointOf(t, b, db).Identity.ID
		b.Write("p.yaml", policies(key))
		for limit := time.Now().Add(time.Minute); endpointOf(t, b, db).Identity.ID == before; { // without a pause, to hit the move
			require.True(t, time.Now().Before(limit), "the identity does not change")
		}
		time.Sleep(time.Duration(i/2) * 200 * time.Microsecond)
		require.NoError(t, b.KillAgent())
		restart(t, b)
		check("killed during the change", key)
	}
	stop()
	senders.Wait()
	check("at the end", "pod")
	for _, d := range streams {
		require.NotZero(t, d.sent.Load())
		t.Logf("%s: %d sent, %d arrived", d.name, d.sent.Load(), d.arrived.Load())
	}
}

// Rules by port name have entries only for the identities that have the name.
func TestAFilteredLabelKeepsThePortNamesOfRemotePods(t *testing.T) {
	env := testutils.Kernel(t)
	policy := func(key string) string {
		return `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {},
 egress: [{toEndpoints: [{matchLabels: {` + key + `: far}}], toPorts: [{ports: [{port: data, protocol: UDP}, {port: "7001", protocol: UDP}]}]}],
 egressDeny: [{toEndpoints: [{}], toPorts: [{ports: [{port: admin, protocol: UDP}]}]}]}}`
	}
	far := lab.Host{Name: "far", Addresses: []netip.Addr{netip.MustParseAddr("198.51.100.7")}}
	pods := box.PodYAML("x", "near", "", "") + `---
{apiVersion: v1, kind: Pod, metadata: {name: far, namespace: x, labels: {pod: far, ` + podNameKey + `: far}}, status: {podIP: 198.51.100.7},
 spec: {nodeName: elsewhere, containers: [{name: c, ports: [{name: data, containerPort: 7000, protocol: UDP}, {name: admin, containerPort: 7001, protocol: UDP}]}]}}`
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{far}, AgentFlags: []string{"--routing=native", "--strict-sources=false"},
		Files: map[string]string{"pods.yaml": pods, "p.yaml": policy("pod")}})
	near := b.Add(lab.Pod{Namespace: "x", Name: "near"})
	b.Settle()
	to, err := b.Lab.Source(far.Name)
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var senders sync.WaitGroup
	var allowed, denied datagrams
	allowed.start(ctx, t, &senders, near.Netns, to.Netns, netip.AddrPortFrom(far.Addresses[0], 7000))
	denied.start(ctx, t, &senders, near.Netns, to.Netns, netip.AddrPortFrom(far.Addresses[0], 7001))
	for _, key := range slices.Repeat([]string{podNameKey, "pod"}, testmode.Size(10, 100)) {
		b.Write("p.yaml", policy(key))
		b.Settle()
	}
	stop()
	senders.Wait()
	require.Zero(t, denied.arrived.Load())
	require.NotZero(t, allowed.sent.Load())
	b.Eventually("all allowed packets arrive", func() bool { return allowed.arrived.Load() == allowed.sent.Load() })
}
