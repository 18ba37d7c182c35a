package l7

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

// renew gives a connection the full patience again.
func renew(c net.Conn) net.Conn {
	c.SetDeadline(time.Now().Add(patience))
	return c
}

func (w *world) requireDenied(t *testing.T, to netip.AddrPort) {
	t.Helper()
	require.ErrorContains(t, w.client.Netns.Do(func() error {
		c, err := net.DialTimeout("tcp", to.String(), 200*time.Millisecond)
		if err == nil {
			c.Close()
		}
		return err
	}), "timeout")
}

// underLoad repeats disturb while each ask runs in a loop, until each has made that many
// requests. Every request must get the right answer at its first attempt.
func underLoad(t *testing.T, requests int, disturb func(), asks ...func(i int, word string) error) {
	var loops sync.WaitGroup
	var stop atomic.Bool
	var finished atomic.Int64
	defer loops.Wait()
	defer stop.Store(true)
	for loop, ask := range asks {
		loops.Go(func() {
			for i := 1; !stop.Load(); i++ {
				word, want := "ok", error(nil)
				if i%5 == 0 {
					word, want = "secret", errForbidden
				}
				if err := ask(i, word); !errors.Is(err, want) {
					t.Errorf("loop %d, request %d for %s: %v", loop, i, word, err)
					return
				}
				if i == requests {
					finished.Add(1)
				}
				time.Sleep(2 * time.Millisecond) // leaves CPU for the disturbance
			}
		})
	}
	times := 0
	for ; times == 0 || int(finished.Load()) < len(asks) && !t.Failed(); times++ {
		disturb()
	}
	t.Logf("%d disturbances during at least %d requests of each loop", times, requests)
}

// newConnections are loops for underLoad with a new connection for each request.
func (w *world) newConnections() []func(int, string) error {
	return []func(int, string) error{
		func(i int, word string) error { return http1.once(w.client.Netns, at(w.near, i%2, portBoth), word) },
		func(i int, word string) error { return dnsUDP.once(w.client.Netns, at(w.near, i%2, 53), word) },
	}
}

func (w *world) keptAlive(t *testing.T) func(int, string) error {
	c := connect(t, w.client.Netns, "tcp", at(w.near, 0, portBoth))
	return func(_ int, word string) error { _, err := askHTTP1(renew(c), word); return err }
}

func (w *world) changingRules(t *testing.T) {
	ask, round := w.keptAlive(t), 0
	underLoad(t, rounds(200, 5000), func() {
		round++
		w.apply(t, strings.ReplaceAll(rules, "(ok|", fmt.Sprintf("(ok|%d|", round)))
		require.NoError(t, ask(0, fmt.Sprint(round)))
		require.ErrorIs(t, ask(0, fmt.Sprint(round-1)), errForbidden)
	}, w.keptAlive(t))
	w.apply(t, plainRules)
	require.NoError(t, ask(0, "any"), "the connection survives the end of its rules")
	w.apply(t, rules)
	require.ErrorIs(t, ask(0, "secret"), errForbidden)
}

func (w *world) agentDies(t *testing.T) {
	pid, size := w.onlyProxy(t), 65536
	w.lookUp(t, nearService[0], w.outside.Addresses[0], "ok")
	named := func(_ int, word string) error {
		if word != "ok" {
			return dnsUDP.once(w.client.Netns, at(w.far, 0, 53), word)
		}
		return http1.once(w.client.Netns, netip.AddrPortFrom(w.outside.Addresses[0], portNamed), word)
	}
	underLoad(t, rounds(200, 10_000), func() {
		w.restartAgent(t, fmt.Sprint("--conntrack-entries=", size))
		size = 70_000 // the second agent has new tables, and so new programs, as after an upgrade
		w.restartAgent(t, fmt.Sprint("--conntrack-entries=", size))
	}, append(w.newConnections(), w.keptAlive(t), named)...)
	require.Equal(t, []int{pid}, w.proxies())
}

func (w *world) proxyDies(t *testing.T) {
	w.restartAgent(t) // without a back-off
	pid, open := w.onlyProxy(t), w.keptAlive(t)
	require.NoError(t, open(0, "ok"))
	killed := time.Now()
	require.NoError(t, unix.Kill(pid, unix.SIGKILL))
	until(t, "the open connection ends", func() bool { return !errors.Is(open(0, "secret"), errForbidden) })
	w.awaitProxies(t)
	t.Logf("the proxy is back after %s", time.Since(killed))

	require.NoError(t, os.Rename(w.binary, w.binary+".away"))
	require.NoError(t, unix.Kill(w.onlyProxy(t), unix.SIGKILL))
	until(t, "the status tells it", func() bool { return strings.Contains(w.warnings(t), "find weir-proxy") })
	began := time.Now()
	for f := range 2 {
		for from, port := range map[lab.Netns]uint16{w.client.Netns: portEgress, w.outside.Netns: portIngress, w.n1.Node(): portHost} {
			require.ErrorIs(t, http1.once(from, at(w.near, f, port), "secret"), unix.ECONNREFUSED, from)
		}
		for _, p := range dnsProtocols {
			require.ErrorIs(t, p.once(w.client.Netns, netip.AddrPortFrom(farService[f], 53), "secret"), unix.ECONNREFUSED, p.name)
		}
	}
	t.Logf("a refusal takes %s", time.Since(began)/10)
	require.NoError(t, http1.once(w.client.Netns, at(w.near, 0, portPlain), "any"))

	// The next attempt also repairs the proxy's network.
	sh(t, w.n1.Node(), "ip link delete lxc_proxy")
	require.NoError(t, os.Rename(w.binary+".away", w.binary))
	w.awaitProxies(t)
	until(t, "the warning goes", func() bool { return !strings.Contains(w.warnings(t), "may be refused") })
}

func (w *world) proxyIsUpgraded(t *testing.T) {
	first := w.onlyProxy(t)
	handOvers := func() int { return strings.Count(w.proxyLog(), "took over") }
	t.Run("no request fails and a WebSocket lives", func(t *testing.T) {
		long := w.webSocket(t)
		underLoad(t, rounds(200, 5000), func() {
			before := handOvers()
			require.NoError(t, os.Chtimes(w.binary, time.Time{}, time.Now()))
			w.restartAgent(t)
			until(t, "a new proxy takes over", func() bool { return handOvers() > before })
			w.awaitProxies(t)
			require.NoError(t, long(0, "ok"))
		}, w.newConnections()...)
	})
	until(t, "the first proxy ends with its last connection", func() bool { return !slices.Contains(w.proxies(), first) })
}

func (w *world) socketIsRemoved(t *testing.T) {
	first := w.onlyProxy(t)
	long := w.webSocket(t)
	open := w.keptAlive(t)
	require.NoError(t, open(0, "ok"))

	require.NoError(t, os.Remove(filepath.Join(w.n1.Dir(), "run", "proxy.sock")))
	w.restartAgent(t)
	until(t, "the first proxy retires", func() bool { return strings.Contains(w.proxyLog(), fmt.Sprintf("msg=draining pid=%d ", first)) })
	w.awaitProxies(t)

	require.NoError(t, open(0, "ok"))
	until(t, "it ends with its last connection", func() bool { return !slices.Contains(w.proxies(), first) })
	require.NoError(t, long(0, "ok"), "the WebSocket has moved")
}

func (w *world) proxyIsStuck(t *testing.T) {
	pid := w.onlyProxy(t)
	require.NoError(t, unix.Kill(pid, unix.SIGSTOP))
	defer unix.Kill(pid, unix.SIGCONT)
	until(t, "the proxy has stopped", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return strings.Contains(string(stat), ") T ")
	})
	w.n1.Write("rules.yaml", strings.NewReplacer("8005", "8009", "(ok|", "(ok|new|").Replace(rules))
	until(t, "the status tells it", func() bool { return strings.Contains(w.warnings(t), "has not answered") })
	w.InForce(2)
	w.requireDenied(t, at(w.near, 0, portPlain))
	require.NoError(t, unix.Kill(pid, unix.SIGCONT))
	eventually(t, func() error { return http1.once(w.client.Netns, at(w.near, 0, portBoth), "new") })
	w.apply(t, rules)
}

// externalProxy runs the proxy as a DaemonSet does: it enters the namespace by itself.
func (w *world) externalProxy(t *testing.T) {
	former, run := w.onlyProxy(t), filepath.Join(w.n1.Dir(), "run")
	w.restartAgent(t, "--proxy=external")
	require.NoError(t, unix.Kill(former, unix.SIGKILL))
	until(t, "the former proxy is gone", func() bool {
		return errors.Is(http1.once(w.client.Netns, at(w.near, 0, portBoth), "ok"), unix.ECONNREFUSED)
	})
	cmd := exec.Command(w.binary, "--socket", run+"/proxy.sock", "--state-dir", t.TempDir(), "--bpf-root", w.n1.Record.BPFRoot, "--netns", run+"/proxy.netns")
	require.NoError(t, w.n1.Node().Do(cmd.Start))
	stop := sync.OnceFunc(func() { cmd.Process.Kill(); cmd.Wait() })
	defer stop()
	w.awaitProxies(t) // its state is empty, so the agent has sent the rules
	require.Empty(t, w.proxies())
	stop()
	w.restartAgent(t, "--proxy="+w.binary)
	w.awaitProxies(t)
}
