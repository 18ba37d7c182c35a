package cmd

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/leaks"
	"github.com/weirnet/weir/proxy/podnames"
)

// The test binary is weir-proxy if it gets that command's first flag.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "--socket" {
		os.Exit(Execute(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(leaks.Check(m))
}

// node plays the agent: it has the maps, and talks to the newest proxy.
type node struct {
	t                  *testing.T
	dir, socket, netns string
	root               bpf.Root
	names              *podnamesmap.Map
	chosen             *proxymap.Map
	conn               *wire.Conn
}

func newNode(t *testing.T, env *testutils.Env) *node {
	dir, err := os.MkdirTemp("", "weir") // short enough for a socket
	require.NoError(t, err)
	n := &node{t: t, dir: dir, socket: filepath.Join(dir, "s"), netns: testutils.NewNetns(t).Path()}
	n.root, err = bpf.OpenRoot(filepath.Join(env.BPFRoot, "root"))
	require.NoError(t, err)
	rows, err := flowmap.OpenOrCreate(n.root, 16)
	require.NoError(t, err)
	endpoints, err := lxcmap.OpenOrCreateConfig(n.root)
	require.NoError(t, err)
	require.NoError(t, endpoints.Close())
	n.names, err = podnamesmap.OpenOrCreate(n.root)
	require.NoError(t, err)
	n.chosen, err = proxymap.OpenOrCreate(n.root)
	require.NoError(t, err)
	t.Cleanup(func() { rows.Close(); n.names.Close(); n.chosen.Close(); os.RemoveAll(n.root.Path); os.RemoveAll(dir) })
	return n
}

func (n *node) start() *exec.Cmd {
	ready := filepath.Join(n.t.TempDir(), "ready")
	p := exec.Command(os.Args[0], "--socket", n.socket, "--state-dir", n.dir, "--bpf-root", n.root.Path, "--netns", n.netns, "--ready-file", ready)
	p.Stderr = n.t.Output()
	require.NoError(n.t, p.Start())
	n.t.Cleanup(func() { p.Process.Kill(); p.Wait() })
	require.Eventually(n.t, func() bool { _, err := os.Stat(ready); return err == nil }, time.Minute, 10*time.Millisecond)
	c, err := net.Dial("unix", n.socket)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	n.conn = wire.NewConn(c)
	m, err := n.conn.Receive()
	require.NoError(n.t, err)
	require.Equal(n.t, p.Process.Pid, m.Hello.PID)
	return p
}

func (n *node) call(m wire.Message) wire.Message {
	m.ID = 1
	require.NoError(n.t, n.conn.Send(m))
	for {
		reply, err := n.conn.Receive()
		require.NoError(n.t, err)
		if reply.ID == m.ID {
			return reply
		}
	}
}

// learn teaches an address of a.test and returns its identity in the kernel.
func (n *node) learn(text string) int {
	addr := netip.MustParseAddr(text)
	n.call(wire.Message{Learn: answerWith(addr)})
	return n.identity(asker, addr)
}

// asker is the endpoint whose queries the tests answer.
const asker = 1

func answerWith(addr netip.Addr) *wire.Answer {
	return &wire.Answer{Endpoint: asker, Server: netip.MustParseAddrPort("192.0.2.53:53"), Names: []string{"a.test"}, Addrs: []netip.Addr{addr}}
}

func (n *node) identity(endpoint uint16, addr netip.Addr) int {
	entry, _ := n.names.Get(podnamesmap.NewKey(endpoint, 0, addr))
	return int(entry.Identity)
}

// listeners returns the cookies of the sockets that the programs would choose.
func (n *node) listeners() (cookies [4]uint64) {
	for i := range cookies {
		_ = n.chosen.Named()[proxymap.ListenersName].Lookup(uint32(i), &cookies[i])
	}
	return cookies
}

var withName = wire.Message{Policy: &wire.Policy{Revision: 1, NameSets: []types.NameSet{{Selectors: []types.NameMatch{"a.test"}, IPv4: 4, IPv6: 6}}}}

func TestASuccessorReplacesAProxyThatHangs(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	require.NoError(t, ping(n.socket), "a proxy that waits for the first rule has no socket")
	require.Error(t, ping(filepath.Join(os.DevNull, "proxy.sock")), "no proxy can ever be asked there")
	frozen := n.start()
	n.call(withName)
	require.NoError(t, ping(n.socket))
	before := n.listeners()

	require.NoError(t, frozen.Process.Signal(syscall.SIGSTOP))
	var probe sync.WaitGroup
	probe.Go(func() {
		assert.Eventually(t, func() bool { return ping(n.socket) != nil }, time.Minute, time.Millisecond)
	})
	n.start()
	probe.Wait()
	require.NoError(t, ping(n.socket))
	require.NotEqual(t, before, n.listeners())
	require.Equal(t, 4, n.learn("192.0.2.1"))

	require.NoError(t, frozen.Process.Signal(syscall.SIGCONT))
	require.NoError(t, frozen.Wait(), "the former proxy retires when it wakes up")
	require.Equal(t, 4, n.learn("192.0.2.2"))
}

func TestTrap9ARefusedPolicyLeavesTheFormerOne(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	n.start()
	require.Equal(t, &wire.Ack{Revision: 1}, n.call(withName).Ack)
	nack := n.call(wire.Message{Policy: &wire.Policy{Revision: 2, Sets: map[types.L7SetID]types.L7Set{
		1: {Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 9, HTTP: []types.HTTPMatch{{Path: strings.Repeat("a{1000}", 6)}}}}}}}}).Ack
	require.EqualValues(t, 9, nack.Rule)
	require.Contains(t, nack.Error, "limit")
	require.Equal(t, 4, n.learn("192.0.2.1"))
}

func TestG22OnlyRootReachesTheProxyAndItHasFewCapabilities(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	p := n.start()
	n.call(withName)
	for _, path := range []string{n.socket, filepath.Join(n.dir, policyFile)} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode().Perm(), path)
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	require.Contains(t, string(status), "CapPrm:\t0000008000003402")
}

func TestTheNextProxyGoesOnWithoutTheAgent(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	first := n.start()
	n.call(withName)
	n.learn("192.0.2.1")
	before := n.listeners()
	require.NotContains(t, before, uint64(0))

	second := n.start()
	require.NoError(t, first.Wait())
	require.Equal(t, before, n.listeners(), "a hand-over keeps the sockets")
	require.Len(t, n.call(wire.Message{ListNames: true}).Names, 1)
	require.Equal(t, 6, n.learn("2001:db8::1"))

	second.Process.Kill()
	second.Wait()
	require.Zero(t, n.listeners())
	require.NoError(t, os.WriteFile(filepath.Join(n.dir, answersFile), []byte("{damaged"), 0o600))
	n.start()
	require.Equal(t, 4, n.learn("192.0.2.2"))
	all, _ := n.names.Dump()
	require.Len(t, all, 3)

	before, n.netns = n.listeners(), testutils.NewNetns(t).Path()
	last := n.start()
	require.NotEqual(t, before, n.listeners(), "sockets of another namespace are useless")
	require.NotContains(t, n.listeners(), uint64(0))
	last.Process.Signal(syscall.SIGTERM)
	require.NoError(t, last.Wait())
}

func TestAnAnswerBeforeTheFirstPolicyIsLearnedWithIt(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	n.start()
	addr := netip.MustParseAddr("192.0.2.1")
	c, err := net.Dial("unix", n.socket)
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, wire.NewConn(c).Send(wire.Message{Learn: answerWith(addr)})) // as a draining proxy does

	n.call(withName)
	require.Eventually(t, func() bool { return n.identity(asker, addr) == 4 }, time.Minute, 10*time.Millisecond)
}

func TestStoredAnswersOfTheWholeNodeGoToThePodsThatSelectThem(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	boot, err := bpf.BootID()
	require.NoError(t, err)
	addr := netip.MustParseAddr("192.0.2.1")
	expires := podnamesmap.Now() + 3600
	former := &proxy{options: options{stateDir: n.dir}, log: slog.New(slog.DiscardHandler), boot: boot}
	former.save(policyFile, withName.Policy)
	former.save(namesFile, []podnames.NodeRecord{{Name: "a.test", Addr: addr, TTL: 3600, Seen: podnamesmap.Now(), Expires: expires}})

	n.start()
	n.call(withName)
	n.start() // the answers outlive a proxy that got no Trust

	trust := wire.Trust{Clients: []wire.Client{{Endpoint: 1, Selectors: []types.NameMatch{"a.test"}}, {Endpoint: 2}}}
	require.Empty(t, n.call(wire.Message{Trust: &trust}).Ack.Error)
	require.Equal(t, 4, n.identity(1, addr))
	require.Zero(t, n.identity(2, addr))
}

func TestTheStatusSaysWhichProblemsAFormerAgentHasGot(t *testing.T) {
	n := newNode(t, testutils.Kernel(t))
	n.start()
	awaitStatus := func(cut uint64) *wire.Status {
		for {
			m, err := n.conn.Receive()
			require.NoError(t, err)
			if m.Status != nil && m.Status.Problems[wire.DrainCut] == cut {
				return m.Status
			}
		}
	}

	for agent := range uint64(2) {
		c, err := net.Dial("unix", n.socket)
		require.NoError(t, err)
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		n.conn = wire.NewConn(c)
		require.NoError(t, n.conn.Send(withName))
		require.NoError(t, n.conn.Send(wire.Message{Cut: 3}))
		require.Equal(t, 3*agent, awaitStatus(3 * (agent + 1)).Reported[wire.DrainCut])
		require.NoError(t, c.Close())
	}
}
