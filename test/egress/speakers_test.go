package egress

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	// The hold time is so long that the route of a dead gateway outlasts the test.
	bgpObjects = `{apiVersion: cilium.io/v2, kind: CiliumBGPClusterConfig, metadata: {name: gateways}, spec: {
  nodeSelector: {matchLabels: {role: egress}},
  bgpInstances: [{name: rack, localASN: 64513, peers: [{name: router, peerASN: 64512, peerAddress: 198.19.0.254, peerConfigRef: {name: router}}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumBGPPeerConfig, metadata: {name: router}, spec: {
  gracefulRestart: {enabled: true}, timers: {holdTimeSeconds: 900, connectRetryTimeSeconds: 1},
  families: [{afi: ipv4, safi: unicast}, {afi: ipv6, safi: unicast}]}}`

	birdConfig = `router id 198.19.0.254;
protocol device {}
protocol kernel { merge paths; ipv4 { export all; }; }
protocol kernel { merge paths; ipv6 { export all; }; }
template bgp node { local as 64512; passive; hold time 900; error wait time 1, 1; ipv4 { import all; export none; }; ipv6 { import all; export none; }; }
protocol bgp n2 from node { neighbor 198.19.0.2 as 64513; }
protocol bgp n3 from node { neighbor 198.19.0.3 as 64513; }
`
)

// exit is one family of a policy with failover, and a pod of n1 that uses it.
type exit struct {
	name    string
	app     string
	family  int
	address netip.Addr // zero: each gateway sends from its own
	pod     *lab.AttachedPod
}

// group is the name under which the speakers know the exit.
func (e *exit) group() string {
	if e.address.IsValid() {
		return e.address.String()
	}
	return e.name + "/0"
}

// speakerSite is a site with a speaker on each node, and BIRD on the router.
type speakerSite struct {
	*site
	top       *testing.T // which the processes last for
	dir       string
	processes map[string]*apiserver.Process // a speaker has the name of its node
	exits     []*exit
	probes    atomic.Int64 // so far
}

func startSpeakerSite(t *testing.T, env *testutils.Env, o options) *speakerSite {
	o.kube = true
	o.flags = append(o.flags, "--speaker")
	s := &speakerSite{site: startSite(t, env, o), top: t, dir: t.TempDir(), processes: map[string]*apiserver.Process{}}
	t.Cleanup(func() {
		for name := range s.processes {
			if t.Failed() {
				t.Log(apiserver.Tail(filepath.Join(s.dir, name+".log")))
			}
		}
	})

	s.start("operator", s.Node(), box.Binary(t, "weir-operator"), "--kubeconfig="+s.api.Admin,
		"--load-balancer", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
	box.Await(t, func() error {
		_, err := s.api.Kubectl(bgpObjects, "apply", "--validate=false", "-f", "-")
		return err
	})

	for name, text := range map[string]string{"key": "the key of the test's speakers", "bird.conf": birdConfig} {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	s.start("bird", s.Node(), apiserver.Program("bird"), "-f", "-c", filepath.Join(s.dir, "bird.conf"), "-s", filepath.Join(s.dir, "ctl"))
	for _, n := range s.Boxes {
		s.startSpeaker(n, box.Binary(t, "weir-speaker"))
	}
	s.addExits(
		&exit{name: "arp", app: "lan", address: netip.MustParseAddr("198.19.0.80")},
		&exit{name: "ndp", app: "lan", family: 1, address: netip.MustParseAddr("fd00:198:19::80")},
		&exit{name: "bgp4", app: "routed", address: netip.MustParseAddr("198.51.100.80")},
		&exit{name: "bgp6", app: "routed", family: 1, address: netip.MustParseAddr("2001:db8:80::80")},
		&exit{name: "node", app: "cloud"},
	)
	return s
}

// addExits applies their policies, and starts their pods.
func (s *speakerSite) addExits(exits ...*exit) {
	s.exits = append(s.exits, exits...)
	for _, e := range exits {
		p := policy{name: e.name, app: e.app, destinations: []string{"0.0.0.0/0", "::/0"}[e.family : e.family+1], failover: "node"}
		if e.address.IsValid() {
			p.failover, p.egressIP = "address", e.address.String()
		}
		s.apply(e.name, p.String())
	}

	// A policy that has not arrived yet lets a pod leave as usual.
	for _, n := range s.Boxes {
		for _, e := range exits {
			box.Await(s.top, func() error {
				if s.gatewayAt(n, e) == "" {
					return fmt.Errorf("the speaker of %s names no gateway for %s", n.Record.NodeName, e.name)
				}
				return nil
			})
		}
	}
	pods := map[string]*lab.AttachedPod{}
	for _, e := range exits {
		if pods[e.app] == nil {
			pods[e.app] = s.run(s.n1, e.app, e.app)
		}
		e.pod = pods[e.app]
	}
}

func (s *speakerSite) start(name string, ns lab.Netns, command ...string) {
	s.processes[name] = box.Daemon(s.top, ns, filepath.Join(s.dir, name+".log"), command[0], command[1:]...)
}

func speakerDir(n *box.Box) string { return filepath.Join(filepath.Dir(n.Socket()), "speaker") }

func (s *speakerSite) startSpeaker(n *box.Box, program string) {
	s.start(n.Record.NodeName, n.Node(), program, "--kubeconfig="+s.api.Admin, "--node-name="+n.Record.NodeName,
		"--dir="+speakerDir(n), "--gossip-key-file="+filepath.Join(s.dir, "key"))
}

func (s *speakerSite) stopSpeaker(t *testing.T, n *box.Box, signal syscall.Signal) {
	pid := s.processes[n.Record.NodeName].Pid()
	require.NoError(t, syscall.Kill(pid, signal))
	require.Eventually(t, func() bool { return syscall.Kill(pid, 0) != nil }, time.Minute, 20*time.Millisecond)
}

// gatewayAt returns the gateway that a node's speaker names.
func (s *speakerSite) gatewayAt(n *box.Box, e *exit) string {
	status := speaker.OpenFile[speaker.Status](speakerDir(n), speaker.StatusFile)
	_, _ = status.Read() // it then names none
	return status.Content.Gateways[e.group()]
}

// usualGateway returns the gateway of an exit while all is well, and the other candidate.
func (s *speakerSite) usualGateway(e *exit) (gateway, standby *box.Box) {
	if speaker.UsualGateway(e.group(), []string{"n2", "n3"}) == "n2" {
		return s.n2, s.n3
	}
	return s.n3, s.n2
}

// sourceBy returns the address that the outside must see while a node is the gateway.
func (e *exit) sourceBy(gateway *box.Box) netip.Addr {
	if e.address.IsValid() {
		return e.address
	}
	return netip.MustParseAddr("198.19.0." + gateway.Record.NodeName[1:])
}

// awaitGateway waits until a pod's new connections pass a gateway in both directions.
func (s *speakerSite) awaitGateway(t *testing.T, e *exit, pod *lab.AttachedPod, gateway *box.Box) {
	t.Helper()
	require.NoError(t, s.waitForGateway(e, pod, gateway))
}

// waitForGateway is awaitGateway for any goroutine.
func (s *speakerSite) waitForGateway(e *exit, pod *lab.AttachedPod, gateway *box.Box) error {
	err := box.Poll(3*patience, 50*time.Millisecond, func() error { return s.passes(e, pod, gateway) })
	if err != nil {
		return fmt.Errorf("%s of %s by %s: %w", e.name, pod.Name, gateway.Record.NodeName, err)
	}
	return nil
}

// passes gives up soon, so that its caller can measure the time of a failover.
func (s *speakerSite) passes(e *exit, pod *lab.AttachedPod, gateway *box.Box) error {
	// With a port that was used before, an old entry of a former gateway would count.
	const firstPort = 1024
	dialer := net.Dialer{Timeout: 100 * time.Millisecond, LocalAddr: &net.TCPAddr{Port: firstPort + int(s.probes.Add(1))}}
	var conn net.Conn
	err := pod.Netns.Do(func() (err error) {
		conn, err = dialer.Dial("tcp", netip.AddrPortFrom(s.bank.addrs[e.family], echoPort).String())
		return err
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()

	// The handshake has ended, so a gateway that has the connection has seen both directions.
	client := conn.LocalAddr().(*net.TCPAddr).AddrPort()
	var flows []*netlink.ConntrackFlow
	err = gateway.Node().Do(func() (err error) {
		flows, err = netlink.ConntrackTableList(netlink.ConntrackTable, []netlink.InetFamily{netlink.FAMILY_V4, netlink.FAMILY_V6}[e.family])
		return err
	})
	translated := slices.ContainsFunc(flows, func(f *netlink.ConntrackFlow) bool {
		return f.Forward.SrcIP.Equal(client.Addr().AsSlice()) && f.Forward.SrcPort == client.Port() && f.Reverse.DstIP.Equal(e.sourceBy(gateway).AsSlice())
	})
	if err == nil && !translated {
		return fmt.Errorf("the connection from %s takes another way", client)
	}
	return err
}

// awaitCalm waits until each exit uses its usual gateway.
func (s *speakerSite) awaitCalm(t *testing.T) {
	t.Helper()
	for _, e := range s.exits {
		gateway, _ := s.usualGateway(e)
		s.awaitGateway(t, e, e.pod, gateway)
	}
}

// requireRightSources checks all that the bank has seen since the last call.
func (s *speakerSite) requireRightSources(t *testing.T) {
	t.Helper()
	s.awaitCalm(t)
	var allowed []netip.Addr
	for _, e := range s.exits {
		allowed = append(allowed, e.sourceBy(s.n2), e.sourceBy(s.n3))
	}
	s.bank.sawOnly(t, allowed...)
}

// drop makes the switch drop some frames. The nodes' devices stay up.
func (s *speakerSite) drop(t *testing.T, matches ...string) (mend func()) {
	for _, match := range matches {
		for _, hook := range []string{"prerouting", "postrouting"} { // the router's own frames pass only one of them
			box.Sh(t, s.Node(), "nft 'table bridge fault { chain %s { type filter hook %[1]s priority 0; %s drop; }; }'", hook, match)
		}
	}
	return func() { box.Sh(t, s.Node(), "nft delete table bridge fault") }
}

// pool is open connections of a pod to the bank.
type pool []net.Conn

func (s *speakerSite) openPool(t *testing.T, e *exit, pod *lab.AttachedPod, size int) (p pool) {
	for range size {
		conn, err := pod.Netns.Dial(t.Context(), "tcp", netip.AddrPortFrom(s.bank.addrs[e.family], echoPort).String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		p = append(p, conn)
	}
	require.Len(t, p.talk(16), size)
	return p
}

// talk returns the connections that echo so many bytes.
func (p pool) talk(size int) pool {
	working := slices.Clone(p)
	var all sync.WaitGroup
	for i, conn := range p {
		all.Go(func() {
			if echoOn(conn, size) != nil {
				working[i] = nil
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(working, func(conn net.Conn) bool { return conn == nil })
}

// keepBusy sends on each connection until stop, and then expects the echo of all. The test fails if one breaks.
func (p pool) keepBusy(t *testing.T) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	for _, conn := range p {
		all.Go(func() {
			err := conn.SetDeadline(time.Now().Add(5 * patience))
			var sent int64
			for ; err == nil && !stopped.Load(); sent++ {
				time.Sleep(20 * time.Millisecond)
				_, err = conn.Write([]byte{'x'})
			}
			if err == nil {
				_, err = io.CopyN(io.Discard, conn, sent)
			}
			assert.NoError(t, err)
		})
	}
	return func() {
		stopped.Store(true)
		all.Wait()
	}
}

// survivors returns the connections that go on after a move. It may cost one.
func (p pool) survivors(t *testing.T) pool {
	t.Helper()
	working := p.talk(16)
	assert.GreaterOrEqual(t, len(working), len(p)-1, "of %d connections", len(p))
	return working
}

func echoOn(conn net.Conn, size int) error {
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	written := make(chan error)
	go func() {
		_, err := conn.Write(bytes.Repeat([]byte{'x'}, size))
		written <- err
	}()
	_, err := io.CopyN(io.Discard, conn, int64(size))
	return errors.Join(err, <-written)
}
