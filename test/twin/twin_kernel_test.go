package twin

import (
	"flag"
	"fmt"
	"maps"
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
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var (
	firstSeed = flag.Uint64("seed", 2, "of the first round; the next rounds count on. Seed 2 has a policy and restarts the agents")
	rounds    = flag.Int("rounds", 1, "the least number of rounds")
	duration  = flag.Duration("for", 0, "begin further rounds for this long")
	only      = flag.Int("only", -1, "play only this scenario of each round")
	modeNames = flag.String("modes", "", "names of modes, with commas; empty: all with -for or -only, and otherwise "+shortModes)
	release   = flag.String("release", "", "run the programs of this commit instead of those in bin/")
	maxIdle   = flag.Duration("idle", time.Hour, "leave out longer silences")
	hold      = flag.Duration("hold", 0, "keep the clusters in /run/weir-twin-* for this long after a fault")
)

const (
	firstPhase, eventPhase = "at first", "after the event"

	scenariosPerRound = 100
	shortModes        = "native,native+nftables,tunnel+kube-proxy,encryption,audit"
	// kube-proxy draws backends and ports by chance, so plain Linux plays the first scenarios that differ more often.
	maxSuspects = 5
	replays     = 30
)

func TestNoApplicationCanTellWeirFromPlainLinux(t *testing.T) {
	bin := filepath.Dir(box.Binary(t, "weir-agent"))
	if *release != "" {
		bin = box.FormerBinaries(t, *release)
	}
	w := startTwin(t, bin, *modeNames)
	w.addVPN()
	w.addUnusualHosts()
	w.eachCluster(func(c *cluster) {
		if !c.isPlain() && !c.audits() {
			c.denyEgress()
		}
	})
	if *only < 0 {
		stopFlood := w.floodLimitedPod()
		w.playRound(slices.Concat(icmpScenarios(), unusualScenarios()), false)
		stopFlood()
	}

	for round, begin := 0, time.Now(); round < *rounds || time.Since(begin) < *duration; round++ {
		seed := *firstSeed + uint64(round)
		var scenarios []*scenario
		for i := range scenariosPerRound {
			s := newScenario(seed, i, *maxIdle)
			if i%4 == 0 {
				s.useVPN()
			} else if i%8 == 2 {
				s.callUnderDeny()
			} else if i%8 == 6 {
				s.usePrivilegedPorts()
			} else if i%8 == 7 {
				s.callOtherNode()
			}
			if *only < 0 || *only == i {
				scenarios = append(scenarios, s)
			}
		}
		w.setPolicy(seed%2 == 0)
		for _, batch := range w.batches(scenarios) {
			w.playRound(batch, seed%3 == 2)
		}
	}
	w.finish()
}

func TestFlowsThatTheLastReleaseOpenedSurviveTheUpgrade(t *testing.T) {
	w := startTwin(t, box.FormerBinaries(t, box.LastRelease(t)), "tunnel,native+kube-proxy")
	var scenarios []*scenario
	for _, transport := range []transport{tcp, connectedUDP} {
		for i, kind := range []way{direct, clusterIP, nodePort1, nodePort2, loadBalancer, nodePort1, loadBalancer, hostPort} {
			for k, backend := range pods[:3] {
				client := map[bool]host{true: pods[0], false: outside}[i < 5]
				scenarios = append(scenarios, &scenario{family: (i + k) % 2, client: client, backends: []host{backend}, ways: []way{kind},
					transport: transport, pool: 1, burst: 1, size: 16, ending: clientClose, bound: true})
			}
		}
	}
	for _, c := range w.clusters {
		c.bin = filepath.Dir(box.Binary(t, "weir-agent"))
	}
	w.playRound(scenarios, true)
	w.finish()
}

func TestRareCombinationsWorkBesideKubeProxy(t *testing.T) {
	w := startTwin(t, filepath.Dir(box.Binary(t, "weir-agent")), "tunnel+kube-proxy,encryption+kube-proxy")
	near, far := pods[0], pods[2]
	var first, second []*scenario
	for family := range 2 {
		// Both nodes move the client's ports. The client's route to the far node has no MTU, which that node then meets.
		first = append(first, &scenario{family: family, client: near, backends: []host{far}, ways: []way{hostPort, nodePort1},
			transport: tcp, pool: 200, size: 16, local: true, addsRoute: true})
		second = append(second, &scenario{family: family, client: nodes[1], backends: []host{near}, ways: []way{nodePort2}, transport: tcp, pool: 4, size: 20000})
	}
	w.playRound(first, false)
	w.playRound(second, false)
	w.finish()
}

type twin struct {
	t         *testing.T
	api       *apiserver.Server
	clusters  []*cluster // plain Linux first
	bpfRoot   string
	apiNetns  lab.Netns
	hasPolicy bool
	usedSlots int
	idling    []*play
	suspects  []*play
	counts    map[string]int

	afterFirstPhase func() // may be nil
}

// play is a scenario with its client on each cluster.
type play struct {
	*scenario
	clients []*client
	done    chan struct{} // closed after the silence
	restart bool

	overlapped bool // a later round has changed Services during the silence
}

// startAPI returns a twin without clusters.
func startAPI(t *testing.T) *twin {
	env := testutils.Kernel(t, append(apiserver.Needs("kube-proxy", "curl", "ip", "nft", "iptables", "wireguard-go"), testutils.File(debianPlugins+"/ptp"))...)
	w := &twin{t: t, api: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), counts: map[string]int{}, bpfRoot: env.BPFRoot, apiNetns: lab.Netns(env.Path())}
	w.createHosts()
	return w
}

func (w *twin) addCluster(c *cluster) *cluster {
	c.t, c.api, c.bpfRoot = w.t, w.api, filepath.Join(w.bpfRoot, c.name)
	c.start()
	w.clusters = append(w.clusters, c)
	return c
}

func startTwin(t *testing.T, bin, modes string) *twin {
	w := startAPI(t)
	chosen := weirModes
	if modes == "" && *duration == 0 && *only < 0 {
		modes = shortModes
	}
	if modes != "" {
		chosen = nil
		for name := range strings.SplitSeq(modes, ",") {
			i := slices.IndexFunc(weirModes, func(m mode) bool { return m.name == name })
			require.GreaterOrEqual(t, i, 0, "there is no mode %q; give native, tunnel, encryption or shortcut, each also with +kube-proxy; native+nftables; tunnel+legacy; firewall; direct; bypass; bypass+tunnel; audit; or audit-removed", name)
			chosen = append(chosen, weirModes[i])
		}
	}
	for _, m := range chosen {
		if reference := m.reference(); w.indexOf(reference) < 0 {
			w.addCluster(&cluster{mode: reference})
		}
	}
	for _, m := range chosen {
		w.addCluster(&cluster{mode: m, bin: bin})
	}
	return w
}

// indexOf returns the place of a mode's cluster, and so of its client in each play; -1: it has none.
func (w *twin) indexOf(m mode) int {
	return slices.IndexFunc(w.clusters, func(c *cluster) bool { return c.name == m.name })
}

func await(t *testing.T, what string, check func() error) {
	t.Helper()
	require.NoError(t, box.Poll(2*time.Minute, 50*time.Millisecond, check), "waiting for %s", what)
}

// batches splits a round whose pools would leave the idle scenarios too few file descriptors.
func (w *twin) batches(scenarios []*scenario) (all [][]*scenario) {
	var limit syscall.Rlimit
	require.NoError(w.t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	room := 0
	for _, s := range scenarios {
		sockets := 2 * s.pool * len(s.ways) * len(w.clusters)
		if sockets > room {
			all, room = append(all, nil), int(limit.Cur*3/5)
		}
		all[len(all)-1], room = append(all[len(all)-1], s), room-sockets
	}
	return all
}

// playRound returns while its idle scenarios go on.
func (w *twin) playRound(scenarios []*scenario, restart bool) (plays []*play) {
	for _, p := range w.idling {
		p.overlapped = true
	}
	for _, s := range scenarios {
		w.createServices(s)
		p := &play{scenario: s, done: make(chan struct{}), restart: restart}
		for _, c := range w.clusters {
			p.clients = append(p.clients, &client{scenario: s, cluster: c, lastServer: map[int]string{}, seen: observations{}})
		}
		plays = append(plays, p)
	}
	w.eachCluster((*cluster).forgetPathMTUs)
	w.awaitObjects()
	w.eachCluster((*cluster).enlargeWireGuardBuffers)
	w.talk(plays, firstPhase, false)
	if w.afterFirstPhase != nil {
		w.afterFirstPhase()
	}
	w.eachCluster(func(c *cluster) {
		if c.removed = c.name == auditRemoved.name; c.removed || c.audits() && restart { // so the backends change without agents
			c.killAgents()
		}
	})
	for _, s := range scenarios {
		w.changeBackends(s)
	}
	w.awaitObjects()
	time.Sleep(time.Second) // an agent looks at the node's connected UDP sockets so often
	w.talk(plays, eventPhase, true)
	if restart {
		w.eachCluster((*cluster).killAgents)
		w.talk(plays, "without agents", true)
		w.eachCluster((*cluster).startAgents)
		w.talk(plays, "after the restart", true)
	}
	w.judgeEarlierRounds()
	w.beginSilences(plays)
	return plays
}

// judgeEarlierRounds ends the scenarios whose silence is over, or whose slot is needed soon.
func (w *twin) judgeEarlierRounds() {
	w.idling = slices.DeleteFunc(w.idling, func(p *play) bool {
		select {
		case <-p.done:
		default:
			if (w.usedSlots-p.slot)%slots < slots/2 {
				return false
			}
		}
		w.judge(p)
		return true
	})
}

// beginSilences first ends the scenarios that have none. When a UDP Service goes, kube-proxy also sweeps the masqueraded
// flows to the node ports of other nodes. A late answer is then lost, but only on the clusters that swept after the request.
func (w *twin) beginSilences(plays []*play) {
	var idle []*play
	for _, p := range plays {
		if p.idle > 0 {
			idle = append(idle, p)
		} else {
			close(p.done)
			w.judge(p)
		}
	}
	if len(idle) == 0 {
		return
	}

	w.awaitObjects()
	for _, p := range idle {
		go func() {
			defer close(p.done)
			p.onAllClusters((*client).stayIdle)
		}()
	}
	w.idling = append(w.idling, idle...)
}

// endSilences deletes no Service while a scenario still waits for its answer.
func (w *twin) endSilences() {
	for _, p := range w.idling {
		<-p.done
	}
	for _, p := range w.idling {
		w.judge(p)
	}
}

func (w *twin) eachCluster(do func(*cluster)) {
	for _, c := range w.clusters {
		do(c)
	}
}

func (p *play) onAllClusters(do func(*client)) {
	var all sync.WaitGroup
	for _, c := range p.clients {
		all.Go(func() { do(c) })
	}
	all.Wait()
}

// talk starts the next scenario when the last one has ended or seems to wait, so that no queue overflows.
func (w *twin) talk(plays []*play, phase string, afterEvent bool) {
	var all sync.WaitGroup
	for _, p := range plays {
		ended := make(chan struct{})
		all.Go(func() {
			defer close(ended)
			p.onAllClusters(func(c *client) {
				c.afterEvent = afterEvent
				c.prepareServers(phase)
				assert.NoError(w.t, c.cluster.netns(c.client.name).Do(func() error { c.talk(phase); return nil }))
			})
		})
		for busy := true; busy; {
			before := answers.Load()
			select {
			case <-ended:
				busy = false
			case <-time.After(80 * time.Millisecond):
				busy = answers.Load() != before
			}
		}
	}
	all.Wait()
}

// faults describes the differences from plain Linux, and returns the names of the intended ones apart.
func (w *twin) faults(p *play) (text string, intentions []string) {
	modes := map[string][]string{}
	for _, c := range p.clients {
		linux := p.clients[w.indexOf(c.cluster.reference())]
		for _, s := range c.deniedAnswers() {
			if fault := fmt.Sprintf("a denied backend answers %s, by way %d (%s)", s.when, s.way+1, p.address(s.way)); p.expectsDrops(c.cluster.mode) {
				modes[fault] = append(modes[fault], c.cluster.name)
			}
		}
		for _, d := range differences(p.scenario, c.cluster.mode, linux.seen, c.seen) {
			if name := d.intention(); name != "" {
				intentions = append(intentions, name)
			} else {
				modes[d.String()] = append(modes[d.String()], d.mode.name)
			}
		}
	}
	if len(modes) > 0 {
		text = fmt.Sprintf("-seed %d -only %d: %s", p.seed, p.index, p.scenario)
	}
	for _, fault := range slices.Sorted(maps.Keys(modes)) {
		text += fmt.Sprintf("\n  %s %v", fault, modes[fault])
	}
	return text, intentions
}

// judge ends a scenario, and reports its faults or keeps it as a suspect.
func (w *twin) judge(p *play) {
	<-p.done
	faults, intentions := w.faults(p)
	for _, name := range intentions {
		w.counts["intended: "+name]++
	}
	w.counts["scenarios"]++
	w.counts["ways to a denied backend that work on Linux"] += len(p.clients[0].deniedAnswers())
	for s, results := range p.clients[0].seen {
		if s.what == openFlows || s.what == newFlows {
			w.counts["results on Linux"]++
			w.counts["on Linux: "+results[len(results)-1]]++
		}
	}
	switch {
	case faults == "":
	case len(w.suspects) < maxSuspects && *hold == 0 && p.seed != 0: // a scenario without a seed leaves nothing to chance
		w.t.Log("to be replayed on plain Linux: " + faults)
		w.suspects = append(w.suspects, p)
	default:
		w.t.Error(faults)
		time.Sleep(*hold)
	}
	p.onAllClusters(func(c *client) { closeAll(c.open); c.stopServers() })
	w.deleteServices(p.scenario)
}

// udpRollout makes kube-proxy sweep netfilter's UDP flows, as some scenario of each round does.
func udpRollout(family int) *scenario {
	return &scenario{family: family, client: pods[0], backends: pods[1:2], newcomer: pods[2], ways: []way{clusterIP},
		transport: connectedUDP, pool: 1, size: 16, event: replaced}
}

// judgeSuspect reports the results that plain Linux has in none of its replays. Weir gets no second try.
func (w *twin) judgeSuspect(p *play) {
	references := slices.DeleteFunc(slices.Clone(w.clusters), func(c *cluster) bool { return !c.isPlain() })
	linux := &twin{t: w.t, api: w.api, clusters: references, usedSlots: w.usedSlots, counts: map[string]int{}}
	var copies []*scenario
	for range replays {
		copies = append(copies, new(*p.scenario))
	}
	plays := linux.playRound(append(copies, udpRollout(p.family)), p.restart)[:replays]
	if p.overlapped { // so the replays meet a sweep in their silence too
		time.Sleep(2 * streamAfter) // until they have sent their last request
		linux.playRound([]*scenario{udpRollout(p.family)}, false)
	}
	linux.endSilences()
	w.usedSlots = linux.usedSlots
	for _, replay := range plays {
		for i, c := range replay.clients {
			p.clients[i].seen.add(c.seen)
		}
	}
	if faults, _ := w.faults(p); faults != "" {
		w.t.Error(faults)
	} else {
		w.counts["scenarios in which plain Linux differs from itself"]++
	}
}

func (w *twin) finish() {
	w.endSilences()
	for _, p := range w.suspects {
		w.judgeSuspect(p)
	}
	w.eachCluster((*cluster).requireAuditedFlows)
	w.eachCluster((*cluster).requireOutsideTraffic)
	for _, name := range slices.Sorted(maps.Keys(w.counts)) {
		w.t.Logf("%6d %s", w.counts[name], name)
	}
	if *only < 0 {
		require.Greater(w.t, 2*w.counts["on Linux: "+works], w.counts["results on Linux"], "too little works on plain Linux to judge Weir")
	}
}
