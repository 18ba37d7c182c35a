//go:build soak

package services

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
)

var (
	firstSeed = flag.Uint64("seed", 1, "TestEdgeRandomFailures: of the first round; the next rounds count on")
	rounds    = flag.Uint64("rounds", 12, "TestEdgeRandomFailures: the number of rounds")
)

func TestEdgePartialFailures(t *testing.T) {
	k := startLinkedSite(t, testutils.Kernel(t, needsOfSpeakers()...))
	k.startSpeakers(0, 1, 2)
	for range 6 {
		k.add("l2", false, 0, 1)
	}
	k.step("a node with a pulled cable takes no address of the others", func() { k.isolate(func() func() { return k.unplug("n3") }) })
	k.step("nor does one whose link stays up", func() { k.isolate(func() func() { return k.silence(2) }) })
	k.step("with Local, an outdated owner falls silent", k.outdateLocalOwner)
	k.step("with only BGP, dead agents lose their routes by either way of the roll call", k.killAgentsOfBGP)
}

// isolate cuts n3 off from the cluster. It has no backend.
func (k *linkedSite) isolate(cut func() (mend func())) {
	var others []target
	for _, t := range k.targets {
		k.awaitServed(t, 0, 1)
		if k.awaitOwner(t) != 2 {
			others = append(others, t)
		}
	}
	require.NotEmpty(k, others)
	require.Less(k, len(others), len(k.targets), "n3 has an address too")

	// The router's table shows whether n3 has announced one of them even for a moment.
	mend := cut()
	isolated := k.device(k.nodes[2].ns, "eth1").HardwareAddr.String()
	for end := time.Now().Add(25 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, t := range others {
			require.NotContains(k, box.Sh(k, k.Node(), "ip neighbour show %s; ip neighbour show %s", t.addrs[0], t.addrs[1]), isolated)
		}
	}
	for _, t := range k.targets {
		require.NotEqual(k, 2, k.awaitOwner(t))
		k.awaitServed(t, 0, 1)
	}
	require.Contains(k, k.speakerWarnings(2), "this node leaves addresses to other nodes")
	require.Contains(k, k.speakerWarnings(0), "on other nodes")

	mend()
	k.awaitCalm()
}

func (k *linkedSite) outdateLocalOwner() {
	t := k.add("l2", true, 2)
	k.awaitServed(t, 2)

	mend := k.dropAPIServer(2)
	k.place(t, 0)
	k.awaitWeir(0, "status", "on other nodes, the speaker cannot read the API server: n3")
	k.awaitWeir(2, "status", "this node leaves addresses to other nodes: the speaker cannot read the API server")
	require.Equal(k, 0, k.awaitOwner(t))
	k.awaitServed(t, 0)

	mend()
	k.awaitCalm()
}

func (k *linkedSite) killAgentsOfBGP() {
	k.request(http.MethodDelete, apiCilium+"l2announcementpolicies/lan", "")
	k.request(http.MethodPost, apiCilium+"bgpadvertisements", `{apiVersion: cilium.io/v2, kind: CiliumBGPAdvertisement,
  metadata: {name: pods, labels: {to: router}}, spec: {advertisements: [{advertisementType: PodCIDR}]}}`)
	t := k.add("bgp", false, 1)
	k.awaitRoutes(t.addrs[0], 0, 1, 2)

	// n2 has its port closed, and n3 is as if behind a router.
	defer k.drop(fmt.Sprintf("ip daddr %s %s", k.nodes[1].addrs[0], speakersPort))()
	defer k.drop(fmt.Sprintf("ip saddr %s %s", k.nodes[1].addrs[0], speakersPort))()
	defer k.drop("iifname {n3, side-n3} " + rollCallFrames)()
	k.startSpeakers(0, 1, 2)
	k.awaitCalm()

	k.Log("An agent that needs 45 s to return loses nothing.")
	k.awaitServed(t, 1)
	k.withoutLoss(ways(k.client, t.addrs, servicePort), func() {
		restart := k.killAgent(1)
		k.startSpeakers(1)
		wait.Sleep(k.Context(), 45*time.Second)
		restart()
		k.awaitCalm()
	})

	k.Log("While the API server is down for all, dead agents keep their routes.")
	restart := []func(){k.killAgent(1), k.killAgent(2)}
	k.api.Stop()
	k.withoutLoss(ways(k.client, t.addrs, servicePort), func() { wait.Sleep(k.Context(), 100*time.Second) })

	k.api.Resume()
	k.place(t, 0)
	k.awaitRoutes(t.addrs[0], 0)
	k.awaitServed(t, 0)
	k.awaitWeir(0, "status", "on other nodes, the agent does not run: n2, n3")
	for node, spec := range lab.NodeSpecs(3) {
		k.awaitRoutes(spec.Pools[0], node)
	}

	k.Log("A new speaker does not bring the routes back.")
	k.startSpeakers(1)
	wait.Sleep(k.Context(), 10*time.Second)
	k.awaitRoutes(lab.NodeSpecs(3)[1].Pools[0], 1)
	require.NoError(k, k.try(t, 0))

	for _, start := range restart {
		start()
	}
	k.awaitRoutes(t.addrs[0], 0, 1, 2)
	k.awaitCalm()
}

func TestEdgeUpgradeOfSpeakers(t *testing.T) {
	released := filepath.Join(t.TempDir(), "weir-speaker")
	build := exec.CommandContext(t.Context(), "go", "build", testmode.FormerBuildFlag, "-buildvcs=false", "-o", released, "./speaker")
	build.Dir = box.FormerSource(t, box.LastRelease(t))
	box.Must(t, build)

	k := startLinkedSite(t, testutils.Kernel(t, needsOfSpeakers()...))
	for node := range k.nodes {
		k.startSpeaker(node, released)
	}
	routed := k.add("bgp", false, 0)
	owners := map[string]int{}
	for range 6 {
		target := k.add("l2", false, 0)
		k.awaitServed(target, 0)
		k.awaitCalm()
		owners[target.name] = k.awaitOwner(target)
	}
	k.awaitRoutes(routed.addrs[0], 0, 1, 2)

	replace := func(node int, program string) {
		k.withoutLoss(ways(k.client, routed.addrs, servicePort), func() {
			k.terminate(k.nodes[node].name)
			k.startSpeaker(node, program)
			for _, target := range k.targets[1:] {
				k.until("the owner is the same", func() bool { return slices.Equal(k.answeringFor(target), []int{owners[target.name]}) })
				k.awaitServed(target, 0)
			}
			wait.Sleep(k.Context(), 15*time.Second) // as the chart does
		})
	}

	current := box.Binary(t, "weir-speaker")
	k.step("both releases choose the same owners", func() { replace(2, current) })
	k.step("the old ones take over from a new one whose agent is dead", func() {
		restart := k.killAgent(2)
		for _, target := range k.targets[1:] {
			k.awaitText(`^\[[01]\]$`, func() string { return fmt.Sprint(k.answeringFor(target)) })
		}
		restart()
		k.awaitCalm()
	})
	k.step("the others follow", func() { replace(1, current); replace(0, current) })
	k.step("without the API server, each release starts from the other's plan", func() {
		k.stopAPIServer()
		replace(2, released)
		replace(2, current)
	})
}

// failure is one of the things that a round breaks on a node.
type failure struct {
	name     string
	isolates bool // no other node reaches its pods
	cause    func(node int) (mend func())
}

func (k *linkedSite) failures() []failure {
	return []failure{
		{"cluster link down", true, func(node int) func() { return k.unplug(k.nodes[node].name) }},
		{"cluster link silent", true, k.silence},
		{"client link down", false, func(node int) func() { return k.unplug("side-" + k.nodes[node].name) }},
		{"agent dead", false, k.killAgent},
		{"speaker dead", false, k.killSpeaker},
		{"API server out of reach", false, k.dropAPIServer},
	}
}

// TestEdgeRandomFailures logs the times of docs/performance.md. All timers have their defaults.
func TestEdgeRandomFailures(t *testing.T) {
	k := startLinkedSite(t, testutils.Kernel(t, needsOfSpeakers()...))
	k.startSpeakers(0, 1, 2)
	for range 4 { // so that each node owns one
		k.add("l2", false, 0)
	}
	k.add("l2", true, 0)
	k.add("l2", true, 0)
	k.add("bgp", false, 0)
	k.add("bgp", true, 0)

	for seed := *firstSeed; seed < *firstSeed+*rounds; seed++ {
		k.step(fmt.Sprint("seed ", seed), func() { k.playRound(rand.New(rand.NewPCG(seed, 0))) })
	}
}

func (k *linkedSite) playRound(random *rand.Rand) {
	all := []int{0, 1, 2}
	backends := k.shuffleBackends(random, all, all)
	k.awaitRecovery(backends, 0)
	k.awaitCalm()

	healthy, reachable := slices.Clone(all), slices.Clone(all)
	var names []string
	var mends []func()
	for i := range 1 + random.IntN(2) {
		node := random.IntN(len(all))
		f := k.failures()[random.IntN(len(k.failures()))]
		delay := time.Duration(i*random.IntN(20)) * time.Second
		name := f.name + " on " + k.nodes[node].name
		if slices.Contains(names, name) {
			continue
		}

		wait.Sleep(k.Context(), delay)
		k.Log(name)
		names = append(names, name)
		mends = append(mends, f.cause(node))
		healthy = slices.DeleteFunc(healthy, func(n int) bool { return n == node })
		reachable = slices.DeleteFunc(reachable, func(n int) bool { return n == node && f.isolates })
	}

	// Some rounds outlast the timers, which may make things worse again.
	var linger time.Duration
	if random.IntN(4) == 0 {
		linger = 100 * time.Second
	}
	backends = k.shuffleBackends(random, healthy, reachable)
	times := k.awaitRecovery(backends, linger)
	k.Logf("%s: L2 works after %.1f s, BGP after %.1f s", strings.Join(names, ", "), times["l2"].Seconds(), times["bgp"].Seconds())
	k.until("some node warns", func() bool {
		return slices.ContainsFunc(all, func(node int) bool { return k.Boxes[node].Record.AgentPID != 0 && k.speakerWarnings(node) != "" })
	})

	for _, i := range random.Perm(len(mends)) {
		mends[i]()
	}
	k.awaitCalm()
}

// shuffleBackends gives each Service a backend on a healthy node, and perhaps one on a reachable node.
func (k *linkedSite) shuffleBackends(random *rand.Rand, healthy, reachable []int) (backends [][]int) {
	for _, t := range k.targets {
		nodes := []int{healthy[random.IntN(len(healthy))], reachable[random.IntN(len(reachable))]}
		nodes = slices.Compact(nodes[:1+random.IntN(2)])
		k.place(t, nodes...)
		backends = append(backends, nodes)
	}
	return backends
}

// awaitRecovery requires that each Service works for good within 120 s, and returns the longest time of each way.
func (k *linkedSite) awaitRecovery(backends [][]int, linger time.Duration) map[string]time.Duration {
	const (
		limit  = 120 * time.Second
		streak = 8 // batches without a failure
	)
	begin := time.Now()
	times := make([]time.Duration, len(k.targets))
	lastErrs := make([]error, len(k.targets))

	var clients sync.WaitGroup
	for i, t := range k.targets {
		clients.Go(func() {
			for good := 0; (good < streak || time.Since(begin) < linger) && times[i] <= limit; {
				err := k.tryAsAnyClient(t, backends[i], good)
				if err != nil || good == 0 {
					times[i] = time.Since(begin)
				}
				good++
				if err != nil {
					lastErrs[i] = err
					good = 0
				}

				pause := 250 * time.Millisecond
				if good > streak {
					pause = 2 * time.Second
				}
				wait.Sleep(k.Context(), pause)
			}
		})
	}
	clients.Wait()

	longest := map[string]time.Duration{}
	for i, t := range k.targets {
		if times[i] > limit {
			routes := box.Sh(k, k.Node(), "ip route show proto bird; ip -6 route show proto bird; ip neighbour")
			k.Fatalf("%s with backends on the nodes %v still fails after %s:\n%v\n%s", t.name, backends[i], limit, lastErrs[i], routes)
		}
		longest[t.way] = max(longest[t.way], times[i])
	}
	return longest
}

// tryAsAnyClient tries a batch of connections. With L2, the router first follows only the announcements.
// Later batches make it ask again, as a new client does, and only one node may answer.
func (k *linkedSite) tryAsAnyClient(t target, backends []int, batch int) error {
	if t.way == "l2" && batch%4 == 3 {
		box.Sh(k, k.Node(), "ip neighbour flush to %s; ip neighbour flush to %s", t.addrs[0], t.addrs[1])
		if nodes := k.answeringFor(t); len(nodes) != 1 {
			return fmt.Errorf("the nodes %v answer ARP", nodes)
		}
	}
	return k.try(t, backends...)
}
