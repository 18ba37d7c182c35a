package services

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	localPolicy = "externalTrafficPolicy: Local"

	routerConfig = `router id 198.19.0.254;
protocol device {}
protocol kernel { merge paths; ipv4 { export all; }; }
protocol kernel { merge paths; ipv6 { export all; }; }
`
	routerSession = "protocol bgp { local as 64512; neighbor %s as 64513; connect delay time 1; %s { import all; export none; }; }\n"
)

func TestBIRD(t *testing.T) {
	env := testutils.Kernel(t, append(tools, testutils.Tool(apiserver.Program("bird")))...)
	s := startSite(t, env, "native", announceFlag(t), "--policy-check=1h") // so only an event can cause a repair
	s.startBGP()
	clients, n1 := ways(s.client, balancer, servicePort), s.Boxes[0]
	events := filepath.Join(t.TempDir(), "routes")
	box.Daemon(t, s.n1.ns, events, "ip", "monitor", "route")
	withdrawals := func() int {
		text, err := os.ReadFile(events)
		require.NoError(s, err)
		return strings.Count(string(text), "Deleted blackhole")
	}

	s.step("all nodes announce, and restarts lose no request", func() {
		s.service("", s.far)
		s.awaitNextHops(s.n1, s.n2)
		require.Contains(s, s.weir(0, "service get x/web"), "\nannounced: "+balancer[1].String())
		s.restartUnderTraffic(clients)
		require.Zero(s, withdrawals())
	})
	s.step("with Local, the address follows the ready backend", func() {
		s.serviceWith(localPolicy, targetPort, backend{end: s.far}, backend{s.near, "conditions: {ready: false, serving: true, terminating: true}"})
		s.awaitNextHops(s.n2)
		s.reach(clients, s.far, s.client.addrs)
		n1.Eventually("the monitor shows both withdrawals", func() bool { return withdrawals() == 2 })
		require.Contains(s, s.weir(0, "service get x/web"), "no ready backend on this node")
		s.service(localPolicy, s.near)
		s.awaitNextHops(s.n1)
		s.reach(clients, s.near, s.client.addrs)
	})
	s.step("removed routes are repaired and reported", func() {
		require.NotContains(s, s.weir(0, "status"), "announced addresses")
		box.Sh(s, s.n1.ns, "ip route del %s table 179; ip route del %s table 179", balancer[0], balancer[1])
		s.awaitAnnounced(s.n1, balancer)
		n1.Eventually("status shows the repair", func() bool { return strings.Contains(s.weir(0, "status"), "announced addresses") })
	})
	s.step("a removed setting and cleanup withdraw the addresses", func() {
		s.service("", s.far)
		s.awaitNextHops(s.n1, s.n2)
		(&kubeSite{site: s, node: s.Boxes[1]}).restart("--announce-table=0")
		s.awaitNextHops(s.n1)
		require.NoError(s, n1.StopAgent())
		cleanup := n1.Record.Agent + " cleanup " + strings.Join(n1.Record.AgentArgs, " ")
		require.Contains(s, box.Sh(s, s.n1.ns, "%s --dry-run", cleanup), "route to 192.0.2.80 in table 179")
		box.Sh(s, s.n1.ns, "%s --announce-table=0", cleanup)
		s.awaitNextHops()
	})
}

// step runs a subtest on which the later ones depend.
func (s *site) step(name string, check func()) {
	parent := s.T
	passed := parent.Run(name, func(t *testing.T) { s.T = t; check() })
	s.T = parent
	if !passed {
		parent.FailNow()
	}
}

// pageBlocks returns the blocks of a page with these words behind the fence, moved to the network of the lab.
func pageBlocks(t *testing.T, page, words string) (blocks []string) {
	text, err := os.ReadFile("../../docs/" + page)
	require.NoError(t, err)
	toLab := strings.NewReplacer("198.51.100.", "198.19.0.", "2001:db8:5::", "fd00:198:19::")
	for _, match := range regexp.MustCompile("(?s)```"+words+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, toLab.Replace(match[1]))
	}
	require.NotEmpty(t, blocks, "%s has no block %q", page, words)
	return blocks
}

func announceFlag(t *testing.T) string {
	var values struct {
		Agent struct{ Settings map[string]int }
	}
	require.NoError(t, yaml.UnmarshalStrict([]byte(pageBlocks(t, "load-balancers.md", "yaml test=TestBIRD")[0]), &values))
	return fmt.Sprint("--announce-table=", values.Agent.Settings["announce-table"])
}

// daemon runs a program until the test ends, and shows its log after a failure.
func (s *site) daemon(ns lab.Netns, program string, args ...string) {
	t, log := s.T, filepath.Join(s.TempDir(), program+".log")
	box.Daemon(t, ns, log, apiserver.Program(program), args...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(apiserver.Tail(log))
		}
	})
}

// startBGP replaces the router's static routes to the load balancer by sessions with both nodes.
func (s *site) startBGP() {
	box.Sh(s, s.Node(), "ip route del 192.0.2.80/31; ip route del 2001:db8:80::/64")
	for _, family := range []string{"ipv4", "ipv6"} { // by addresses, protocol and ports
		box.Sh(s, s.Node(), "cd /proc/sys/net/%s; echo 0x37 >fib_multipath_hash_fields; echo 3 >fib_multipath_hash_policy", family)
	}
	bird := func(ns lab.Netns, config string) {
		path := filepath.Join(s.TempDir(), "bird")
		require.NoError(s, os.WriteFile(path+".conf", []byte(config), 0o600))
		s.daemon(ns, "bird", "-d", "-c", path+".conf", "-s", path+".ctl")
	}
	config := routerConfig
	for _, n := range []end{s.n1, s.n2} {
		bird(n.ns, pageBlocks(s.T, "load-balancers.md", "text test=TestBIRD")[0])
		config += fmt.Sprintf(routerSession, n.addrs[0], "ipv4") + fmt.Sprintf(routerSession, n.addrs[1], "ipv6")
	}
	bird(s.Node(), config)
}

// awaitWords waits until the words that follow a keyword in the output of a command are the addresses.
func (s *site) awaitWords(ns lab.Netns, command, keyword string, want pair) {
	s.Helper()
	require.EventuallyWithT(s, func(t *assert.CollectT) {
		var found, wanted []string
		for _, match := range regexp.MustCompile(keyword+` (\S+)`).FindAllStringSubmatch(box.Sh(s, ns, "%s", command), -1) {
			found = append(found, match[1])
		}
		for _, a := range want {
			wanted = append(wanted, a.String())
		}
		assert.ElementsMatch(t, wanted, found)
	}, 3*patience, 50*time.Millisecond)
}

// awaitNextHops waits until the router leads both addresses of the load balancer to exactly these nodes.
func (s *site) awaitNextHops(nodes ...end) {
	s.Helper()
	var want pair
	for _, n := range nodes {
		want = append(want, n.addrs...)
	}
	s.awaitWords(s.Node(), fmt.Sprintf("ip route show %s; ip -6 route show %s", balancer[0], balancer[1]), "via", want)
}

func (s *site) awaitAnnounced(node end, want pair) {
	s.Helper()
	s.awaitWords(node.ns, "ip route show table all", "blackhole", want)
}

// restartUnderTraffic stops one agent, kills the other and starts both again. No request may fail
// meanwhile. Those by UDP are never repeated, so they show any lost packet.
func (s *site) restartUnderTraffic(all []way) {
	ctx, fail := context.WithCancelCause(s.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer fail(nil)
	rounds := make([]atomic.Int64, len(all))
	for i, w := range all {
		clients.Go(func() { fail(w.keepAsking(ctx, &rounds[i])) })
	}
	awaitAnswers := func() {
		for i := range rounds {
			for goal := rounds[i].Load() + 5; rounds[i].Load() < goal; time.Sleep(10 * time.Millisecond) {
				require.NoError(s, context.Cause(ctx))
			}
		}
	}
	awaitAnswers()
	require.NoError(s, errors.Join(s.Boxes[0].StopAgent(), s.Boxes[1].KillAgent()))
	awaitAnswers()
	for _, b := range s.Boxes {
		require.NoError(s, b.StartReady(box.WaitReady))
		awaitAnswers()
	}
	s.Logf("%d requests by %s, none lost", 2*rounds[0].Load(), all[0])
}

// keepAsking sends requests on one lasting connection and on new ones, until one fails or ctx ends.
func (w way) keepAsking(ctx context.Context, rounds *atomic.Int64) error {
	lasting, err := w.dial(patience)
	if err != nil {
		return err
	}
	defer func() { _ = lasting.Close() }()
	for wait.Sleep(ctx, 10*time.Millisecond) {
		if _, err := exchange(lasting, "again", patience); err != nil {
			return fmt.Errorf("lasting connection by %s: %w", w, err)
		}
		if _, err := w.ask("hello", patience); err != nil {
			return fmt.Errorf("new connection by %s: %w", w, err)
		}
		rounds.Add(1)
	}
	return nil
}
