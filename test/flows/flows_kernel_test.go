package flows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Each step uses the flows of those before it.
func TestFlowsOfALab(t *testing.T) {
	s := startSite(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("curl"), testutils.Tool(apiserver.Program("promtool"))))
	spray(t, s.far, 1999, outside, overfill) // now, so that the next sweep comes during the other steps
	began := time.Now()
	open := dial(t, s.web, "tcp", s.api.Addresses[1], 80)
	require.NoError(t, s.KillAgent())
	meanwhile := send(t, s.web, outside, 7)
	require.NoError(t, s.StartReady(box.WaitReady))
	require.Equal(t, "t/web", s.newest(t, of(meanwhile)).Source.Pod)
	_ = t.Run("step 1 names", s.names) &&
		t.Run("trap 8 denials name their policies", s.denials) &&
		t.Run("step 5 export, stats, suggest and replay", s.summaries) &&
		t.Run("step 9 and trap 7 requests, names and secrets", s.requests) &&
		t.Run("step 2 every filter", s.filters) &&
		t.Run("steps 1 and 3 a paused monitor, and ends", func(t *testing.T) { s.ends(t, open, began) }) &&
		t.Run("step 6 metrics, dashboards and rules", s.metrics) &&
		t.Run("pushed out", s.other.pushedOut) &&
		t.Run("sent is got plus lost", s.overload) &&
		(!testmode.Long() || t.Run("churn", s.churn))
}

func dial(t *testing.T, from *lab.AttachedPod, network string, to netip.Addr, port uint16) (c net.Conn) {
	t.Helper()
	require.NoError(t, from.Netns.Do(func() (err error) {
		c, err = net.DialTimeout(network, netip.AddrPortFrom(to, port).String(), time.Minute)
		return err
	}))
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(5 * time.Minute))
	return c
}

// of returns the flags that select the flows of a connection.
func of(c net.Conn) string {
	from, to := netip.MustParseAddrPort(c.LocalAddr().String()), netip.MustParseAddrPort(c.RemoteAddr().String())
	return fmt.Sprintf(" --from %s --port %d --filter destination_port=%d", from.Addr(), from.Port(), to.Port())
}

// send sends one datagram.
func send(t *testing.T, from *lab.AttachedPod, to netip.Addr, port uint16) net.Conn {
	c := dial(t, from, "udp", to, port)
	_, err := c.Write([]byte("hello"))
	require.NoError(t, err)
	return c
}

// spray sends a datagram to each of the first ports of an address.
func spray(t *testing.T, from *lab.AttachedPod, fromPort int, to netip.Addr, ports uint16) {
	require.NoError(t, from.Netns.Do(func() error {
		c, err := net.ListenUDP("udp4", &net.UDPAddr{Port: fromPort})
		if err == nil {
			defer c.Close()
		}
		for port := uint16(1); port <= ports && err == nil; port++ {
			_, err = c.WriteToUDPAddrPort(nil, netip.AddrPortFrom(to, port))
		}
		return err
	}))
}

// overfill is a number of connections that exceeds the table, but not a pod's share of events.
const overfill = tableSize + 500

func (s *site) pushedOut(t *testing.T) {
	var count int
	await(t, "a sweep that finds the table too small", func() bool {
		time.Sleep(time.Second)
		_, value, _ := strings.Cut(s.scrape(t, 9962), "\nweir_flow_ends_unknown_total ")
		fmt.Sscan(value, &count)
		return count >= overfill-tableSize
	})
	require.Contains(t, s.scrape(t, 9962), "\nweir_connections_lost_total 0\n", "none of them was established")
	t.Logf("%d of %d connections were pushed out", count, overfill)
	require.Less(t, count, overfill-tableSize/3, "the others are in the table")
	require.Regexp(t, `t/far:1999 -> .* UDP pushed out of the full conntrack table; egress: `, s.weir(t, 0, "observe --all --type end"))
}

// overload sends more denied packets than the pod's share of events, first to a running agent,
// then while none runs. A notice has only a number, which includes the pod's stray drops.
func (s *site) overload(t *testing.T) {
	const sent = 15_000 // fewer than the history holds
	s.weir(t, 0, "endpoint audit pod-name:t/api off")
	strays := -s.drops(t)
	for port, killed := range []bool{false, true} {
		port, began := 3000+port, time.Now()
		if killed {
			require.NoError(t, s.KillAgent())
		}
		spray(t, s.api, port, s.far.Addresses[0], sent)
		if killed {
			require.NoError(t, s.StartReady(box.WaitReady))
		}
		var got, lost uint64
		p := gen.GetFlowsParams{Since: &began, Until: new(time.Now().Add(2 * time.Minute)), Follow: true,
			Mask: []string{"source.port"}, Allow: new(fmt.Sprintf(`[{"source_port":["%d"],"type":["drop","lost"]}]`, port))}
		err := s.Agent.Flows(t.Context(), p, func() {}, client.Decoding("read the flows", func(e gen.Event) error {
			if e.Lost == 0 {
				got++
			} else if e.LostAt != "ends" {
				lost += e.Lost
			}
			if got+lost >= sent {
				return io.EOF
			}
			return nil
		}))
		t.Logf("agent killed: %t; sent %d, got %d, lost %d", killed, sent, got, lost)
		require.ErrorIs(t, err, io.EOF)
		strays -= int(got + lost)
	}
	require.GreaterOrEqual(t, strays+s.drops(t), 0, "more events were told than the kernel has dropped packets")
}

// drops returns the number of packets that the node has dropped.
func (s *site) drops(t *testing.T) (sum int) {
	for _, m := range regexp.MustCompile(`\nweir_drop_packets_total{.*} (\d+)`).FindAllStringSubmatch(s.scrape(t, 9962), -1) {
		n, _ := strconv.Atoi(m[1])
		sum += n
	}
	return sum
}

func (s *site) names(t *testing.T) {
	e := s.newest(t, "--to svc:t/cache --pod t/far --verdict allow", func() {
		_ = s.Try(s.web.Netns, s.web.Addresses[0], netip.MustParseAddr("10.96.0.1"), lab.Port{Proto: tcp80.Proto, Port: 8000})
	})
	require.Equal(t, []any{"t/web", "Deployment/cache", uint16(80)}, []any{e.Source.Pod, e.Destination.Workload, e.Destination.Port})
	require.EqualValues(t, 1, e.Version)
	require.Equal(t, e, s.newest(t, "--filter uuid="+e.UUID+" --filter node_name="+s.Record.NodeName))
	require.Equal(t, e, s.newest(t, "--filter uuid="+e.UUID+" --filter node_labels=!zone --filter interface=0"))
	direct := s.newest(t, of(dial(t, s.api, "tcp", s.far.Addresses[0], 80)))
	require.Equal(t, []string{"t/far", ""}, []string{direct.Destination.Pod, direct.Destination.Service})
	require.Equal(t, outside.String(), s.newest(t, "--to world"+of(send(t, s.web, outside, 9))).Destination.IP)
	require.Regexp(t, `(?s)^[^\n]*agent-started\n.*policy-updated CiliumNetworkPolicy t/api.*endpoint-created \d+ t/web`, s.weir(t, 0, "observe --all --type agent"))
	require.Empty(t, s.weir(t, 0, "observe --namespace none"))
}

// A default deny and an audit name their policy too (cilium/cilium#45373).
func (s *site) denials(t *testing.T) {
	id := s.newest(t, "--from t/api").Source.Endpoint
	for _, mode := range [][2]string{{"on", "audit"}, {"off", "dropped"}} {
		s.weir(t, 0, fmt.Sprintf("endpoint audit %d %s", id, mode[0]))
		for direction, pods := range map[gen.Direction][2]*lab.AttachedPod{"ingress": {s.web, s.api}, "egress": {s.api, s.web}} {
			for port, why := range map[uint16]string{66: string(direction) + `Deny\[0\] \(\S+policies.yaml:\d+\)`, 67: "default deny"} {
				flags := fmt.Sprintf("--since 10m --policy CiliumNetworkPolicy/t/api --verdict %s --from %s --port %d", mode[1], pods[0].Key(), port)
				require.Equal(t, direction, s.newest(t, flags, func() { send(t, pods[0], pods[1].Addresses[0], port) }).Direction)
				require.Regexp(t, string(direction)+" denied.*"+why, s.weir(t, 0, "observe --last 1 "+flags))
			}
		}
	}
	for _, pods := range [][2]*lab.AttachedPod{{s.api, s.web}, {s.web, s.api}} {
		dropped := of(send(t, pods[0], pods[1].Addresses[0], 68))
		s.newest(t, "--verdict deny"+dropped)
		require.Empty(t, s.weir(t, 0, "observe --all --verdict allow"+dropped), "t/web allows the packet, but it did not pass")
	}
	require.Regexp(t, `(?s)-> t/api:68 UDP ingress denied.*in force now.*default deny`, s.weir(t, 1, "why --last DENIED"))
}

func (s *site) summaries(t *testing.T) {
	s.newest(t, "--policy api"+of(dial(t, s.web, "tcp", s.api.Addresses[0], 80)))
	talkers, denied, _ := strings.Cut(s.weir(t, 0, "flows stats --top 99"), "DENIED")
	require.Regexp(t, `\n1 +t/api +t/cache +80/TCP`, talkers)
	require.NotContains(t, talkers, " 68/UDP")
	require.Regexp(t, `\n1 +t/web +t/api +68/UDP .*default deny`, denied)
	require.Contains(t, s.weir(t, 0, "policy suggest --history"), outside.String()+"/32")

	require.Regexp(t, `^t/web -> t/api 80/TCP: allow becomes deny .*\n  old ingress allow: .*p.yaml:7\)\n  new ingress deny`,
		s.replay(t, policies, strings.Replace(policies, `"80"`, `"81"`, 1)))

	hubble := t.TempDir() + "/hubble.json"
	require.NoError(t, os.WriteFile(hubble, []byte(s.weir(t, 0, "observe --all -o jsonpb")), 0o600))
	require.Regexp(t, `^t/web -> t/api 80/TCP: allow becomes deny`, s.weir(t, 1, "policy diff --replay "+hubble+folders(t, policies, strings.Replace(policies, `"80"`, `"81"`, 1))))
}

// replay judges the exported flows with two versions of policies, which must differ for them.
func (s *site) replay(t *testing.T, versions ...string) string {
	s.awaitExport(t)
	return s.weir(t, 1, "policy diff --replay "+s.exported+folders(t, versions...))
}

// folders writes each text to a folder, and returns the paths, each after a space.
func folders(t *testing.T, versions ...string) (args string) {
	for _, text := range versions {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(dir+"/p.yaml", []byte(text), 0o600))
		args += " " + dir
	}
	return args
}

// awaitExport returns the exported lines, once they have the newest line of weir observe.
func (s *site) awaitExport(t *testing.T) (lines string) {
	want := s.weir(t, 0, "observe --last 1 -o json")
	await(t, "the export", func() bool {
		text, _ := os.ReadFile(s.exported)
		lines = string(text)
		return strings.Contains(lines, want)
	})
	return lines
}

// pauseMonitor starts weir monitor and stops it by SIGSTOP. resume continues it, and returns its
// first event to a port.
func (s *site) pauseMonitor(t *testing.T) (resume func(port uint16) gen.Event) {
	out, err := os.Create(t.TempDir() + "/events")
	require.NoError(t, err)
	defer out.Close()
	cmd := exec.CommandContext(t.Context(), box.Binary(t, "weir"), "monitor", "-o", "json", "--socket", s.Socket())
	cmd.Stdout = out
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	var e gen.Event
	printed := func(port uint16) bool {
		text, _ := os.ReadFile(out.Name())
		for line := range bytes.Lines(text) {
			if e = (gen.Event{}); json.Unmarshal(line, &e) == nil && e.Destination.Port == port {
				return true
			}
		}
		return false
	}
	await(t, "the monitor's start", func() bool { send(t, s.api, outside, 8); return printed(8) })
	require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	return func(port uint16) gen.Event {
		require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
		await(t, "the monitor's event", func() bool { return printed(port) })
		return e
	}
}

// ends deletes the pod web. open is a connection from before the agent's restart.
func (s *site) ends(t *testing.T, open net.Conn, began time.Time) {
	closed := dial(t, s.web, "tcp", s.api.Addresses[0], 80)
	require.NoError(t, closed.(*net.TCPConn).CloseWrite())
	_, err := io.ReadAll(closed)
	require.NoError(t, err)
	if testmode.Long() {
		s.newest(t, "--type end"+of(closed)) // by the regular sweep
	}
	resume := s.pauseMonitor(t)
	last := send(t, s.web, s.far.Addresses[0], 9)
	require.NoError(t, s.Detach(t.Context(), s.web))
	require.Equal(t, "t/web", s.newest(t, "--type verdict"+of(last)).Source.Pod)

	e := resume(9)
	require.Equal(t, []any{"t/web", gen.RuleNotIsolated}, []any{e.Source.Pod, e.Rule.Kind})

	e = s.newest(t, "--type end"+of(last))
	require.Equal(t, []any{"t/web", "t/far", uint64(1), uint64(20 + 8 + 5)}, []any{e.Source.Pod, e.Destination.Pod, e.Closed.Packets, e.Closed.Bytes})
	require.Equal(t, "closed", s.newest(t, "--type end"+of(closed)).Closed.How)
	s.newest(t, "--type end --to svc:t/cache")
	e = s.newest(t, "--type end"+of(open))
	require.Equal(t, []any{"t/api", "purged", gen.RuleNotIsolated, "api"}, []any{e.Destination.Pod, e.Closed.How, e.Closed.Egress.Kind, e.Closed.Ingress.Policy.Name})
	require.WithinRange(t, e.Closed.Opened, began.Add(-3*time.Second), e.Closed.Ended)
	require.WithinRange(t, e.Closed.Ended, e.Closed.Opened, e.Time.Add(time.Second))
}
