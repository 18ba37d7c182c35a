package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const poolSize = 100

func TestFailover(t *testing.T) {
	env := testutils.Kernel(t, append(needs(), apiserver.Needs("bird")...)...)
	modes := []options{{mode: native}}
	if testmode.Long() {
		modes = append(modes, options{mode: tunnel}, options{mode: encrypted})
	}

	for _, o := range modes {
		t.Run(fmt.Sprint(o.mode), func(t *testing.T) {
			s := startSpeakerSite(t, env, o)
			step := func(name string, run func(*testing.T)) {
				passed := t.Run(name, func(t *testing.T) {
					s.awaitCalm(t)
					run(t)
					s.requireRightSources(t)
				})
				if !passed {
					t.FailNow()
				}
			}

			step("a planned move cuts no busy or waiting connection on any node", s.moveUnderLoad)
			step("each gateway dies and returns while the API server is down", s.cutGateways)
			if !testmode.Long() || o.mode != native {
				return
			}
			step("a gateway loses its label", s.maintainGateway)
			step("a gateway's speaker restarts", s.restartSpeaker)
			step("a gateway's speaker is killed", s.killSpeaker)
			step("a gateway has the speaker of the last release without failover", s.runFormerSpeaker)
			step("the pods' node has no speaker", s.stopSourceSpeaker)
			step("a gateway's gossip is blocked", s.isolateGossip)
			step("the gossip is split", s.splitGossip)
			step("the agents restart", s.restartAgents)
			step("a gateway's agent stays down", s.stopGatewayAgent)
			step("the link with the address goes down", s.unplugSideLink)
			step("a pool hands the address out", s.handOutAddress)
		})
	}
}

func (s *speakerSite) cutGateways(t *testing.T) {
	s.api.Stop()
	s.cutGateway(t, s.n2, s.n3)
	s.cutGateway(t, s.n3, s.n2)
	if testmode.Long() { // for the later steps
		s.api.Resume()
	}
}

func (s *speakerSite) cutGateway(t *testing.T, dead, standby *box.Box) {
	exits := slices.DeleteFunc(slices.Clone(s.exits), func(e *exit) bool {
		usual, _ := s.usualGateway(e)
		return usual != dead
	})
	pools := make([]pool, len(exits)) // empty where the address does not move
	for i, e := range exits {
		if e.address.IsValid() {
			pools[i] = s.openPool(t, e, e.pod, poolSize)
		}
	}

	name := dead.Record.NodeName
	mend := s.drop(t, "iifname "+name, "oifname "+name)
	begin := time.Now()
	outages := make([]time.Duration, len(exits))
	var all sync.WaitGroup
	for i, e := range exits {
		all.Go(func() { pools[i] = pools[i].survivors(t) }) // these requests meet the dead gateway
		all.Go(func() {
			assert.NoError(t, s.waitForGateway(e, e.pod, standby))
			outages[i] = time.Since(begin)
		})
	}
	all.Wait()

	for i, e := range exits {
		t.Logf("%s resumed %.1f s after the death of %s; %d open connections go on", e.name, outages[i].Seconds(), name, len(pools[i]))
	}
	require.False(t, t.Failed())
	sessions := box.Sh(t, s.Node(), "ss -Htn state established sport = :179")
	require.Len(t, strings.Split(strings.TrimSpace(sessions), "\n"), 2, "BIRD must still have the routes of the dead gateway")

	// The first gateway will know an old window of these. If that mattered, more than one would be lost.
	for _, p := range pools {
		busy := p[:min(3, len(p))]
		require.Len(t, busy.talk(1<<20), len(busy))
	}
	mend()
	s.awaitCalm(t)
	for _, p := range pools {
		p.survivors(t)
	}
}

// moveAndReturn checks that all traffic of the first exit's gateway moves during a fault, and that the exit's connections survive.
func (s *speakerSite) moveAndReturn(t *testing.T, fault func(gateway *box.Box) (mend func())) {
	first := s.exits[0]
	gateway, standby := s.usualGateway(first)
	open := s.openPool(t, first, first.pod, poolSize)
	local := s.run(gateway, fmt.Sprint("local", time.Now().UnixNano()), first.app)
	s.awaitGateway(t, first, local, gateway)

	begin := time.Now()
	mend := fault(gateway)
	for _, e := range s.exits {
		s.awaitGateway(t, e, e.pod, standby)
	}
	t.Logf("the traffic moved after %.1f s", time.Since(begin).Seconds())
	s.awaitGateway(t, first, local, standby)
	t.Logf("that of the gateway's own pod after %.1f s", time.Since(begin).Seconds())
	open = open.survivors(t)

	mend()
	s.awaitCalm(t)
	s.awaitGateway(t, first, local, gateway)
	open.survivors(t)
}

func (s *speakerSite) maintainGateway(t *testing.T) {
	s.moveAndReturn(t, func(gateway *box.Box) func() {
		s.setRole(t, gateway, "null")
		return func() { s.setRole(t, gateway, "egress") }
	})
}

func (s *speakerSite) setRole(t *testing.T, n *box.Box, value string) {
	code, answer := s.api.Do(http.MethodPatch, "/api/v1/nodes/"+n.Record.NodeName, "---\nmetadata: {labels: {role: "+value+"}}")
	require.Equal(t, http.StatusOK, code, answer)
}

// openWaiting returns both ends of connections to the bank whose clients send nothing, not even keepalives.
func (s *speakerSite) openWaiting(t *testing.T, pods []*lab.AttachedPod) (serverOf map[net.Conn]net.Conn) {
	var listener *net.TCPListener
	require.NoError(t, s.bank.ns.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp", &net.TCPAddr{})
		return err
	}))
	defer func() { _ = listener.Close() }()
	require.NoError(t, listener.SetDeadline(time.Now().Add(patience)))

	serverOf = map[net.Conn]net.Conn{}
	for _, pod := range pods {
		for _, a := range s.bank.addrs {
			client := dial(t, pod.Netns, "tcp", a, listener.Addr().(*net.TCPAddr).AddrPort().Port())
			server, err := listener.Accept()
			require.NoError(t, errors.Join(err, client.(*net.TCPConn).SetKeepAlive(false)))
			t.Cleanup(func() { _ = server.Close() })
			serverOf[client] = server
		}
	}
	return serverOf
}

// moveUnderLoad takes the label from each gateway, and gives it back.
func (s *speakerSite) moveUnderLoad(t *testing.T) {
	onLink := s.exits[:2]
	var pods []*lab.AttachedPod
	var open pool
	for i, n := range s.Boxes {
		// Of two connections with one port, a gateway changes one, which its successor cannot know.
		pod := s.run(n, fmt.Sprint("busy", i), onLink[0].app)
		box.Sh(t, pod.Netns, "sysctl -w net.ipv4.ip_local_port_range='2%d000 2%[1]d999'", i)
		pods = append(pods, pod)
		for _, e := range onLink {
			open = append(open, s.openPool(t, e, pod, 8)...)
		}
	}
	defer open.keepBusy(t)()

	rounds := 1
	if testmode.Long() {
		rounds = 4
	}
	for _, pair := range slices.Repeat([][2]*box.Box{{s.n2, s.n3}, {s.n3, s.n2}}, rounds) {
		waiting := s.openWaiting(t, pods)
		s.setRole(t, pair[0], "null")
		for _, pod := range pods {
			s.awaitGateway(t, onLink[0], pod, pair[1])
			s.awaitGateway(t, onLink[1], pod, pair[1])
		}
		for client, server := range waiting {
			_, err := server.Write([]byte{0})
			require.NoError(t, errors.Join(err, client.SetDeadline(time.Now().Add(patience))))
			_, err = client.Read(make([]byte, 1))
			require.NoError(t, err, "the server speaks first after the move")
		}

		s.setRole(t, pair[0], "egress")
		s.awaitCalm(t)
	}
}
func (s *speakerSite) restartSpeaker(t *testing.T) {
	s.moveAndReturn(t, func(gateway *box.Box) func() {
		s.stopSpeaker(t, gateway, syscall.SIGTERM)
		return func() { s.startSpeaker(gateway, box.Binary(t, "weir-speaker")) }
	})
}

func (s *speakerSite) killSpeaker(t *testing.T) {
	s.moveAndReturn(t, func(gateway *box.Box) func() {
		s.stopSpeaker(t, gateway, syscall.SIGKILL)
		return func() {
			gateway.AwaitWarning(t, "no speaker runs here")
			s.startSpeaker(gateway, box.Binary(t, "weir-speaker"))
		}
	})
}

func (s *speakerSite) runFormerSpeaker(t *testing.T) {
	const release = "56abf84f" // 0.4.0
	former := filepath.Join(s.dir, "former-speaker")
	build := exec.CommandContext(t.Context(), "go", "build", testmode.FormerBuildFlag, "-buildvcs=false", "-o", former, "./cmd/weir-speaker")
	build.Dir = box.FormerSource(t, release)
	box.Must(t, build)

	s.moveAndReturn(t, func(gateway *box.Box) func() {
		s.stopSpeaker(t, gateway, syscall.SIGTERM)
		s.startSpeaker(gateway, former)
		gateway.AwaitWarning(t, "its speaker does not know the policy")
		return func() {
			s.stopSpeaker(t, gateway, syscall.SIGTERM)
			s.startSpeaker(gateway, box.Binary(t, "weir-speaker"))
		}
	})
}

func (s *speakerSite) stopSourceSpeaker(t *testing.T) {
	s.stopSpeaker(t, s.n1, syscall.SIGTERM)
	s.n1.AwaitWarning(t, "follows no failover")
	s.awaitCalm(t)
	s.startSpeaker(s.n1, box.Binary(t, "weir-speaker"))
}

// isolateGossip leaves the gateway only the broadcasts of the roll call.
func (s *speakerSite) isolateGossip(t *testing.T) {
	const gossip = "meta l4proto { tcp, udp } th dport 7947"
	s.moveAndReturn(t, func(gateway *box.Box) func() {
		return s.drop(t, "iifname "+gateway.Record.NodeName+" "+gossip, "oifname "+gateway.Record.NodeName+" "+gossip)
	})
}

// splitGossip lets both gateways take the address. Replies may get lost then, but the source must stay right.
func (s *speakerSite) splitGossip(t *testing.T) {
	first := s.exits[0]
	gateway, standby := s.usualGateway(first)
	pods := map[*box.Box]*lab.AttachedPod{gateway: s.run(gateway, "left", first.app), standby: s.run(standby, "right", first.app)}

	mend := s.drop(t, "meta l4proto { tcp, udp } th dport 7947", "ether type 0x88b5")
	for n, pod := range pods {
		box.Await(t, func() error {
			if named := s.gatewayAt(n, first); named != n.Record.NodeName {
				return fmt.Errorf("%s takes %q for the gateway", n.Record.NodeName, named)
			}
			return nil
		})
		n.AwaitWarning(t, "some speakers do not answer")
		for range 20 {
			_ = s.passes(first, pod, n)
		}
	}
	s.n1.AwaitWarning(t, "hears from no gateway")

	mend()
	for _, pod := range pods {
		s.awaitGateway(t, first, pod, gateway)
	}
}

// restartAgents expects that no speaker ever names another gateway, which would end the connections of the mode node.
func (s *speakerSite) restartAgents(t *testing.T) {
	pools := map[*exit]pool{}
	for _, e := range s.exits {
		pools[e] = s.openPool(t, e, e.pod, 4)
	}
	talk := func() {
		for e, p := range pools {
			gateway, _ := s.usualGateway(e)
			assert.Equal(t, gateway.Record.NodeName, s.gatewayAt(s.n1, e), e.name)
			assert.Len(t, p.talk(16), len(p), e.name)
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	var talking sync.WaitGroup
	defer talking.Wait()
	defer stop()
	talking.Go(func() {
		for wait.Sleep(ctx, 50*time.Millisecond) && !t.Failed() {
			talk()
		}
	})

	for _, n := range s.Boxes {
		require.NoError(t, n.StopAgent())
		require.NoError(t, n.StartReady(box.WaitReady))
	}
	time.Sleep(5 * time.Second) // for a late move
}

func (s *speakerSite) stopGatewayAgent(t *testing.T) {
	first := s.exits[0]
	gateway, standby := s.usualGateway(first)
	open := s.openPool(t, first, first.pod, poolSize)

	require.NoError(t, gateway.StopAgent())
	begin := time.Now()
	s.n1.AwaitWarning(t, "the agent does not run")
	s.awaitCalm(t)
	s.awaitGateway(t, first, first.pod, standby)
	t.Logf("the traffic moved after %.0f s", time.Since(begin).Seconds())
	open = open.survivors(t)

	require.NoError(t, gateway.StartReady(box.WaitReady))
	s.awaitCalm(t)
	open.survivors(t)
}

// unplugSideLink uses IPv6, whose addresses the kernel removes from a device that is down.
func (s *speakerSite) unplugSideLink(t *testing.T) {
	box.Sh(t, s.Node(), "ip link add side up type bridge mcast_snooping 0; ip address add fd00:5::fe/64 dev side nodad")
	plug := func(n *box.Box) {
		box.Sh(t, n.Node(), "ip link set eth1 up; ip address add fd00:5::%s/64 dev eth1 nodad", n.Record.NodeName[1:])
	}
	for _, n := range []*box.Box{s.n2, s.n3} {
		box.Sh(t, s.Node(), "ip link add side-%s up master side type veth peer name eth1 netns %s", n.Record.NodeName, n.Node())
		plug(n)
	}

	e := &exit{name: "side", app: "side", family: 1, address: netip.MustParseAddr("fd00:5::80")}
	s.addExits(e)
	gateway, standby := s.usualGateway(e)
	s.awaitGateway(t, e, e.pod, gateway)

	box.Sh(t, gateway.Node(), "ip link set eth1 down")
	begin := time.Now()
	s.awaitGateway(t, e, e.pod, standby)
	t.Logf("the traffic moved after %.1f s", time.Since(begin).Seconds())
	gateway.AwaitWarning(t, "the link of fd00:5::80 is down")
	plug(gateway)
}

// handOutAddress lets only n1 announce Services, so its claim would take all replies.
func (s *speakerSite) handOutAddress(t *testing.T) {
	first := s.exits[0]
	s.api.Apply(fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumLoadBalancerIPPool, metadata: {name: lan}, spec: {blocks: [{start: %s}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumL2AnnouncementPolicy, metadata: {name: lan}, spec: {
  loadBalancerIPs: true, nodeSelector: {matchExpressions: [{key: role, operator: DoesNotExist}]}}}`, first.address))
	s.n1.AwaitWarning(t, "CiliumLoadBalancerIPPool lan may give a Service the address")

	s.api.Apply("{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, ports: [{port: 80}]}}")
	s.n1.AwaitWarning(t, "the Service default/web has the address")
	open := s.openPool(t, first, first.pod, 4)
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		require.Len(t, open.talk(16), len(open))
	}
}
