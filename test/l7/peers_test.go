package l7

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// contestant is a way from a client to the servers, with the processes that work for it.
type contestant struct {
	client            *lab.AttachedPod
	address           netip.Addr
	httpPIDs, dnsPIDs []int // the proxy comes first
}

// BenchmarkPeers compares the proxy with HAProxy and dnsdist, which have the same rules and run in
// a pod of the same node. It has fixed counts; run it with -benchtime=1x.
func BenchmarkPeers(b *testing.B) {
	l := startNamesLab(b, testutils.Kernel(b, testutils.Tool("ip"), testutils.Tool("dnsmasq"), testutils.Tool("gcc")))
	l.apply(strings.Replace(nameRules, "  egress:\n", speedRules, 1))
	l.Write("peers.yaml", box.PodYAML("t", "peers", "", ""))
	server, third := l.dns.Addresses[0], l.Add(lab.Pod{Namespace: "t", Name: "peers"})
	startConfigured(b, l.dns.Netns, "peers/nginx", server, "nginx -p . -e stderr -c config")
	serveGRPC(b, l.dns.Netns, speedGRPC-grpcOffset)
	pids := []int{l.proxyPID(b), l.Record.AgentPID}
	both := [2]contestant{{l.client, server, pids, pids}, {l.neighbour, third.Addresses[0],
		[]int{startConfigured(b, third.Netns, "peers/haproxy", server, "haproxy -db -f config")},
		[]int{startConfigured(b, third.Netns, "peers/dnsdist", server, "dnsdist --supervised --disable-syslog -C config")}}}
	for _, c := range both {
		c.checkRules(b)
	}
	client := filepath.Join(b.TempDir(), "ask")
	sh(b, l.Node(), "gcc -O2 -o %s testdata/peers/ask.c", client)
	const count = 2000
	ask := func(how string, port int) measurement {
		return func(c contestant, b *testing.B) float64 {
			return numberIn(b, `(\S+)`, sh(b, c.client.Netns, "%s %s %s %d %d", client, how, c.address, port, count))
		}
	}
	for _, row := range []struct {
		name    string
		rounds  int
		measure measurement
	}{
		{"HTTP-KiB-per-idle-connection", 1, contestant.idleMemory}, // first, while the heaps have no free room
		{"HTTP-requests-per-CPU-second", 9, contestant.requestsPerCPUSecond},
		{"gRPC-calls-per-CPU-second-1-at-a-time", 5, callsPerCPUSecond(1)},
		{"gRPC-calls-per-CPU-second-32-at-a-time", 5, callsPerCPUSecond(32)},
		{"HTTP-p50-us-one-connection", 9, ask("http keep", speedHTTP)},
		{"HTTP-p50-us-new-connection", 9, ask("http new", speedHTTP)},
		{"DNS-p50-us-one-socket", 9, ask("dns keep", 53)},
		{"DNS-p50-us-new-socket", 9, ask("dns new", 53)},
		{"DNS-p50-us-single-lookup", 31, func(c contestant, b *testing.B) float64 {
			time.Sleep(150 * time.Millisecond) // until the proxy has no socket to share
			return numberIn(b, `(\S+)`, sh(b, c.client.Netns, "%s dns new %s 53 1", client, c.address))
		}},
		{"DNS-queries-per-CPU-second-new-socket", 9, func(c contestant, b *testing.B) float64 {
			before := cpuSeconds(b, c.dnsPIDs)
			ask("dns new", 53)(c, b)
			return count / (cpuSeconds(b, c.dnsPIDs) - before)
		}},
	} {
		b.Run(row.name, func(b *testing.B) { row.measure.compare(b, both, row.rounds) })
	}
}

type measurement func(contestant, *testing.B) float64

// compare reports medians. Weir and its peer take turns to go first, and each round gives a ratio.
func (measure measurement) compare(b *testing.B, both [2]contestant, rounds int) {
	var results [3][]float64
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			results[i] = append(results[i], measure(both[i], b))
		}
		results[2] = append(results[2], results[0][round]/results[1][round])
	}
	b.ReportMetric(0, "ns/op")
	for i, unit := range []string{"weir", "peer", "weir/peer"} {
		slices.Sort(results[i])
		b.ReportMetric(results[i][rounds/2], unit)
	}
}

// startConfigured runs a command until the test ends, in a folder that has a file of testdata as
// "config". It returns the pid.
func startConfigured(t testing.TB, ns lab.Netns, file string, server netip.Addr, command string) int {
	config, err := os.ReadFile(filepath.Join("testdata", file))
	require.NoError(t, err)
	words := strings.Fields(command)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Stderr = t.TempDir(), os.Stderr
	require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, "config"), []byte(strings.ReplaceAll(string(config), "@SERVER@", server.String())), 0o600))

	// dnsdist reports its problems on the standard output. HAProxy has its access log there, whose writing is not measured.
	var output bytes.Buffer
	if words[0] != "haproxy" {
		cmd.Stdout, cmd.WaitDelay = &output, time.Second
	}
	require.NoError(t, ns.Do(cmd.Start), "servers.sh provides the programs")
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%s (%s) has printed:\n%s", words[0], cmd.ProcessState, &output)
		}
	})
	return cmd.Process.Pid
}

func (c contestant) checkRules(b *testing.B) {
	web, resolver := netip.AddrPortFrom(c.address, speedHTTP), netip.AddrPortFrom(c.address, 53)
	eventually(b, func() error { return http1.once(c.client.Netns, web, "ok") })
	require.ErrorIs(b, http1.once(c.client.Netns, web, "secret"), errForbidden)
	eventually(b, func() error { _, err := resolve(c.client, "udp", resolver, siteName(1), 0); return err })
	_, err := resolve(c.client, "udp", resolver, "n1.secret.test.", 0)
	require.ErrorContains(b, err, "REFUSED")
}

func (c contestant) requestsPerCPUSecond(b *testing.B) float64 {
	before := cpuSeconds(b, c.httpPIDs)
	out := sh(b, c.client.Netns, "wrk -t1 -c64 -d1s http://%s:%d/ok/x", c.address, speedHTTP)
	require.NotRegexp(b, "Non-2xx|errors", out)
	return numberIn(b, `(\d+) requests in`, out) / (cpuSeconds(b, c.httpPIDs) - before)
}

func callsPerCPUSecond(atOnce int) measurement {
	return func(c contestant, b *testing.B) float64 {
		call := speedOfGRPC(b, connect(b, c.client.Netns, "tcp", netip.AddrPortFrom(c.address, speedGRPC)))
		var callers sync.WaitGroup
		var calls atomic.Int64
		before, end := cpuSeconds(b, c.httpPIDs), time.Now().Add(time.Second)
		for range atOnce {
			callers.Go(func() {
				for time.Now().Before(end) && assert.NoError(b, call()) {
					calls.Add(1)
				}
			})
		}
		callers.Wait()
		return float64(calls.Load()) / (cpuSeconds(b, c.httpPIDs) - before)
	}
}

func (c contestant) idleMemory(b *testing.B) float64 {
	const connections = 1500
	resident := func() float64 {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", c.httpPIDs[0]))
		require.NoError(b, err)
		return numberIn(b, `Rss: +(\d+) kB`, string(text))
	}
	before := resident()
	for range connections {
		_, err := askHTTP1(connect(b, c.client.Netns, "tcp", netip.AddrPortFrom(c.address, speedHTTP)), "ok")
		require.NoError(b, err)
	}
	time.Sleep(2 * time.Second)
	return (resident() - before) / connections
}

// cpuSeconds reads the clocks of processes, after they have had time to finish their logs and close their sockets.
func cpuSeconds(b *testing.B, pids []int) (sum float64) {
	time.Sleep(250 * time.Millisecond)
	for _, pid := range pids {
		var used unix.Timespec
		require.NoError(b, unix.ClockGettime(int32(^pid<<3|2), &used)) // as clock_getcpuclockid(3)
		sum += time.Duration(used.Nano()).Seconds()
	}
	return sum
}

func numberIn(b *testing.B, pattern, text string) float64 {
	require.Regexp(b, pattern, text)
	number, err := strconv.ParseFloat(regexp.MustCompile(pattern).FindStringSubmatch(text)[1], 64)
	require.NoError(b, err)
	return number
}
