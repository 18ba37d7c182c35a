package conntrack

import (
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const (
	ptpPlugin = "/usr/lib/cni/ptp"
	dnsRule   = `
{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: client, labels: {app: client}}, spec: {nodeName: box, containers: []}, status: {phase: Running, podIP: 10.78.0.2}}
---
{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: dns, labels: {app: dns}}, spec: {nodeName: box, containers: []}, status: {phase: Running, podIP: 10.78.0.3}}
---
{apiVersion: v1, kind: Service, metadata: {namespace: x, name: dns}, spec: {clusterIP: 10.96.0.10, ports: [{port: 53, protocol: UDP}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: x, name: dns, labels: {kubernetes.io/service-name: dns}},
  addressType: IPv4, ports: [{port: 53, protocol: UDP}], endpoints: [{addresses: [10.78.0.3]}]}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: x, name: names}, spec: {endpointSelector: {matchLabels: {app: client}},
  egress: [{toEndpoints: [{matchLabels: {app: dns}}], toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchName: allowed.example}]}}]}]}}
`
)

// limitedCgroup returns the folder of a new cgroup with a memory limit of 256 MiB.
func limitedCgroup(t *testing.T) string {
	own, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, err)
	parent, file := "/sys/fs/cgroup", "memory.max"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); v1 != nil {
		parent, file = filepath.Join(parent, "memory", string(v1[1])), "memory.limit_in_bytes"
	}
	dir, err := os.MkdirTemp(parent, "weir-test-")
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.Eventually(t, func() bool { return os.Remove(dir) == nil }, time.Minute, 50*time.Millisecond)
	})
	require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte("256M"), 0))
	return dir
}

// onLargeMachine returns binaries whose agent runs in a cgroup, and sees 64 CPUs and 256 GiB. A file in a tmpfs
// stands for the values that the kernel would keep for each of these CPUs.
func onLargeMachine(t *testing.T, cgroup string) string {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"stat": "cpu 0" + strings.Repeat("\ncpu0 0", 64), "meminfo": "MemTotal: 268435456 kB\n",
		"weir-agent": fmt.Sprintf(`#!/bin/sh -e
echo $$ >%s/cgroup.procs
GOMAXPROCS=64 exec unshare -m sh -ec 'cd %s; mount --bind stat /proc/stat; mount --bind meminfo /proc/meminfo
	mkdir -p percpu; mount -t tmpfs none percpu; fallocate -l 13M percpu/values; exec "$0" "$@"' %s "$@" --regenerations-in-parallel=64
`, cgroup, dir, box.Binary(t, "weir-agent")),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	require.NoError(t, os.Symlink(box.Binary(t, "weir-cni"), filepath.Join(dir, "weir-cni")))
	return dir
}

func TestAnAgentOnALargeMachineServesWithinItsMemoryLimit(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("unshare"), testutils.File(ptpPlugin))
	for _, mode := range []string{"--chained", "--kube-proxy-replacement=pods", "--kube-proxy-replacement=full"} {
		t.Run(mode, func(t *testing.T) {
			cgroup, netnsDir := limitedCgroup(t), t.TempDir()
			o := box.Options{BPFRoot: env.BPFRoot, Binaries: onLargeMachine(t, cgroup), Files: map[string]string{"x.yaml": dnsRule},
				AgentFlags: []string{mode, "--service-cidrs=10.96.0.0/16"}}
			var pods [2]lab.Netns
			if mode == "--chained" {
				o.IPv4, o.IPv6, o.AgentFlags = "none", "none", append(o.AgentFlags, "--chained-mode=enforce", "--cni-conf-dir=", "--chained-netns-dirs="+netnsDir)
				for i := range pods { // before the agent's mounts are split off
					var err error
					pods[i], err = lab.NewNetns(filepath.Join(netnsDir, fmt.Sprint(i)))
					require.NoError(t, err)
					t.Cleanup(func() { assert.NoError(t, pods[i].Remove()) })
				}
			}
			b := box.Start(t, o)
			fillBackups(t, b)
			for i, name := range []string{"client", "dns"} {
				if mode == "--chained" {
					addChained(t, b, pods[i], name, i+2)
				} else {
					pods[i] = b.Add(lab.Pod{Namespace: "x", Name: name}).Netns
				}
			}
			awaitSweep(t, b)
			requireFilteredDNS(t, pods[0], pods[1])
			b.InForce(1)
			require.Contains(t, box.Sh(t, b.Node(), "cd %s; cat memory.oom_control || cat memory.events", cgroup), "oom_kill 0")
			t.Log(box.Sh(t, b.Node(), "cd %s; cat memory.max_usage_in_bytes memory.kmem.usage_in_bytes || cat memory.peak", cgroup))

			if mode == "--chained" {
				requireWarningNearLimit(t, b, cgroup)
			}

			require.NoError(t, b.StopAgent())
			out, err := box.OutputIn(b.Node(), exec.CommandContext(t.Context(), b.Record.Agent, append(b.Record.AgentArgs, "--conntrack-entries=1048576")...))
			require.Error(t, err)
			require.Regexp(t, "conntrack-entries 1048576.* memory limit is 256 MiB", out)
		})
	}
}

// requireWarningNearLimit only shows the agent a lower limit; a real one might kill it.
func requireWarningNearLimit(t *testing.T, b *box.Box, cgroup string) {
	warns := func() bool {
		status, err := b.Agent.Status(t.Context())
		require.NoError(t, err)
		return strings.Contains(fmt.Sprint(status), "memory-limit")
	}
	require.False(t, warns())
	box.Sh(t, b.Node(), `echo 20000000 >%s; for file in %s/memory.max %[2]s/memory.limit_in_bytes; do [ ! -e $file ] || nsenter -m -t %d mount --bind %[1]s $file; done`,
		filepath.Join(t.TempDir(), "limit"), cgroup, b.Record.AgentPID)
	b.Eventually("status warns", warns)
}

func addChained(t *testing.T, b *box.Box, pod lab.Netns, name string, host int) {
	box.Sh(t, b.Node(), `export CNI_COMMAND=ADD CNI_CONTAINERID=%s CNI_NETNS=%s CNI_IFNAME=eth0 CNI_PATH=%s CNI_ARGS='IgnoreUnknown=1;K8S_POD_NAMESPACE=x;K8S_POD_NAME=%[1]s'
		result=$(echo '{"cniVersion": "1.0.0", "name": "n", "type": "ptp",
			"ipam": {"type": "static", "addresses": [{"address": "10.78.0.%[4]d/24", "gateway": "10.78.0.1"}], "routes": [{"dst": "0.0.0.0/0"}]}}' | $CNI_PATH/ptp)
		echo '{"cniVersion": "1.0.0", "name": "n", "type": "weir-cni", "socket": %q, "runDir": %q, "chained": {"mode": "enforce"}, "prevResult":' "$result}" | %s`,
		name, pod, filepath.Dir(ptpPlugin), host, b.Socket(), filepath.Dir(b.Socket()), b.Record.Plugin)
}

// fillBackups makes the node hold as many open connections as it can. The kernel charges them to the agent.
func fillBackups(t *testing.T, b *box.Box) {
	outer, err := ebpf.LoadPinnedMap(bpf.Root{Path: b.Record.BPFRoot}.Map(backupmap.Name), nil)
	require.NoError(t, err)
	var table *ebpf.Map
	require.NoError(t, outer.Lookup(uint32(0), &table))
	require.NoError(t, outer.Close())
	defer func() { require.NoError(t, table.Close()) }()
	key, value := make([]byte, table.KeySize()), make([]byte, table.ValueSize())
	key[40], value[56] = byte(backupmap.Conntrack4), 1 // its kind, and its time of opening
	for _, expiresAt := range []int{0, 24} {           // of the backup, and of its entry
		binary.NativeEndian.PutUint32(value[expiresAt:], math.MaxUint32)
	}
	for i := range table.MaxEntries() {
		binary.BigEndian.PutUint32(key, i)
		if table.Put(key, value) != nil { // the kernel refills its free lists in the background
			require.Eventually(t, func() bool { return table.Put(key, value) == nil }, time.Minute, time.Millisecond)
		}
	}
	backups, err := backupmap.Open(bpf.Root{Path: b.Record.BPFRoot})
	require.NoError(t, err)
	require.NoError(t, backups.Expire(0)) // counts them
	require.NoError(t, backups.Close())
}

func requireFilteredDNS(t *testing.T, client, server lab.Netns) {
	socket := listen(t, server, 53)
	go func() {
		_ = dns.ActivateAndServe(nil, socket, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) { _ = w.WriteMsg(new(dns.Msg).SetReply(query)) }))
	}()
	for name, code := range map[string]int{"allowed.example.": dns.RcodeSuccess, "other.example.": dns.RcodeRefused} {
		conn, err := client.Dial(t.Context(), "udp", net.JoinHostPort("10.96.0.10", "53"))
		require.NoError(t, err)
		answer, _, err := (&dns.Client{Timeout: time.Minute}).ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeA), &dns.Conn{Conn: conn})
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		require.Equal(t, code, answer.Rcode, name)
	}
}
