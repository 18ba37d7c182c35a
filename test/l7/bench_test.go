package l7

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// BenchmarkProxy compares round trips of a pod with L7 rules and of one without. It has fixed
// counts; run it with -benchtime=1x.
func BenchmarkProxy(b *testing.B) {
	l := startNamesLab(b, testutils.Kernel(b, testutils.Tool("ip"), testutils.Tool("dnsmasq")))
	l.apply(strings.Replace(nameRules, "  egress:\n", speedRules, 1))
	l.startSpeedServers(b)
	l.compareSpeed(b)
	b.Run("query-rate", l.measureQueryRate)
	b.Run("memory", l.measureMemory)
}

func (l *namesLab) measureMemory(b *testing.B) {
	outside := l.Record.Hosts[0].Addresses[0]
	rules := strings.NewReplacer("toEndpoints: [{matchLabels: {pod: dns}}]", fmt.Sprintf("toCIDR: [%s/32]", outside), "{matchLabels: {pod: client}}", "{}").Replace(nameRules)
	l.apply(strings.Replace(rules, "  egress:\n", speedRules, 1))
	b.Run("10000-names", func(b *testing.B) {
		c := connect(b, l.client.Netns, "udp", netip.AddrPortFrom(outside, 53))
		log := l.takeAccessLog(b)
		for n := range 10_000 {
			_, err := resolveOn(c, nameOf(site(sitesEnd+n, 0), "ok"), 0)
			require.NoError(b, err)
		}
		var held []time.Duration
		for a := range log {
			if a.DNS != nil && a.Destination.Addr() == outside {
				if held = append(held, a.DNS.Held); len(held) == 10_000 {
					break
				}
			}
		}
		reportTimes(b, "hold", held)
		l.reportMemory(b)
	})
	b.Run("and-10000-connections", func(b *testing.B) {
		var files syscall.Rlimit
		require.NoError(b, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
		room := int(files.Cur/12-10) * 4 // of one proxy, for four client addresses
		for n := range 10_000 {
			if n > 0 && n%room == 0 {
				l.addProxy(b)
			}
			from := []*lab.AttachedPod{l.client, l.neighbour}[n%2]
			_, err := askHTTP1(connect(b, from.Netns, "tcp", at(l.dns, n/2%2, speedHTTP)), "ok")
			require.NoError(b, err)
		}
		l.reportMemory(b)
	})
	require.NoError(b, l.StartReady(box.WaitReady)) // for the deletion of the pods
}

// takeAccessLog takes the agent's place, by sending the stored policy to the proxy again.
func (l *namesLab) takeAccessLog(b testing.TB) <-chan wire.Access {
	require.NoError(b, l.KillAgent())
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", l.proxyPID(b)))
	require.NoError(b, err)
	args := strings.FieldsFunc(string(line), func(r rune) bool { return r == 0 || r == '=' })
	stored, err := os.ReadFile(filepath.Join(args[slices.Index(args, "--state-dir")+1], "policy.json"))
	require.NoError(b, err)
	conn, err := net.Dial("unix", args[slices.Index(args, "--socket")+1])
	require.NoError(b, err)
	b.Cleanup(func() { conn.Close() })
	renew(conn).Write(bytes.Replace(stored, []byte(`"content"`), []byte(`"policy"`), 1))
	log := make(chan wire.Access, 1<<15)
	go func() {
		defer close(log)
		c := wire.NewConn(conn)
		for m, err := c.Receive(); err == nil; m, err = c.Receive() {
			for _, a := range m.Log {
				log <- a
			}
		}
	}()
	return log
}

// reportTimes reports two percentiles in microseconds, and returns the median.
func reportTimes(b *testing.B, name string, times []time.Duration) float64 {
	slices.Sort(times)
	percentile := func(p int) float64 { return times[len(times)*p/100].Seconds() * 1e6 }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(percentile(50), name+"-p50-us")
	b.ReportMetric(percentile(99), name+"-p99-us")
	return percentile(50)
}

func (l *namesLab) allProxies() []int {
	return (&proxy.Process{RunDir: filepath.Join(l.Dir(), "run")}).PIDs()
}

// addProxy starts a successor, while the former proxy keeps its connections. So the benchmark
// also runs where the limit of open files is too low for one process; the sum is an upper bound.
func (l *namesLab) addProxy(b *testing.B) {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", l.allProxies()[0]))
	require.NoError(b, err)
	args := slices.DeleteFunc(strings.Split(string(line), "\x00"), func(arg string) bool { return arg == "" || arg == "--netns=" })
	ready := filepath.Join(b.TempDir(), "ready")
	next := &exec.Cmd{Path: box.Binary(b, "weir-proxy"), Args: append(args, "--ready-file", ready), Dir: filepath.Join(l.Dir(), "run")}
	require.NoError(b, next.Start())
	b.Cleanup(func() { next.Process.Kill(); next.Wait() })
	eventually(b, func() error { _, err := os.Stat(ready); return err })
}

func (l *namesLab) reportMemory(b *testing.B) {
	total, pids := 0, l.allProxies()
	for _, pid := range pids {
		pages, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
		var size, resident int
		_, err := fmt.Sscan(string(pages), &size, &resident)
		require.NoError(b, err)
		total += resident
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(total*os.Getpagesize()>>20), "MiB")
	b.ReportMetric(float64(len(pids)), "processes")
}
