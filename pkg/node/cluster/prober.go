package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/datapath/probe"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	code      = "node-probe"
	nodesEach = 50               // round
	timeout   = 3 * time.Second  // of a probe
	recheck   = 10 * time.Second // the longest pause between rounds while a warning stands
)

// ProbePath says which of a node's addresses is asked.
type ProbePath string

// The paths. The first letter is the tag of their echoes.
const (
	ToNode ProbePath = "node"
	ToPods ProbePath = "pods"
)

// ProbeResult of the probes of one address.
type ProbeResult string

// The results.
const (
	OK      ProbeResult = "ok"
	Lost    ProbeResult = "lost"
	OneWay  ProbeResult = "one-way"
	MTUHole ProbeResult = "mtu-hole"
	NoTCP   ProbeResult = "no-tcp"
	NoICMP  ProbeResult = "no-icmp"
)

// Meaning explains a result other than OK.
func (r ProbeResult) Meaning() string {
	return map[ProbeResult]string{
		Lost:    "nothing answers",
		OneWay:  "nothing answers, but the probes of that node arrive here",
		MTUHole: "small packets pass, but full ones are lost without an ICMP error",
		NoTCP:   "ICMP passes, but TCP to port 4240 does not",
		NoICMP:  "only TCP is answered, perhaps by a firewall that rejects it",
	}[r]
}

// Probe is the last result for one address of a node.
type Probe struct {
	Node   string
	Path   ProbePath
	Addr   netip.Addr
	Result ProbeResult
	Time   time.Time

	from netip.Addr // the source of that node's own probes
}

// hearing is a kind of probes from another node.
type hearing struct {
	from netip.Addr
	tag  byte
}

// Prober holds the results. It is safe for concurrent use. Set its fields before Run.
type Prober struct {
	Every    time.Duration  // between two rounds; 0: there are none
	Pools    []netip.Prefix // of this node's pods
	Nodes    func() []Node
	MTU      func() int // of the packets that pods send to other nodes, in bytes
	Warnings *health.Registry

	mu      sync.Mutex
	results map[string][]Probe    // by node
	heard   map[hearing]time.Time // only of known nodes
}

// Probes returns the last results by node, path and family.
func (p *Prober) Probes() (out []Probe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(p.results)) {
		out = append(out, p.results[node]...)
	}
	return out
}

// Run probes until ctx ends. Without a raw socket it warns and returns.
func (p *Prober) Run(ctx context.Context) {
	if p.Every == 0 {
		return
	}
	pingers := map[bool]*probe.Pinger{} // by Is4
	for _, pool := range p.Pools {
		pinger, err := probe.Listen(pool.Addr().Is4(), p.hear)
		if err != nil {
			p.Warnings.Set(health.Warning{Code: code, Text: "other nodes cannot be probed: " + err.Error(), Next: "give the agent CAP_NET_RAW, or set --node-probe=0"})
			return
		}
		defer pinger.Close()
		pingers[pool.Addr().Is4()] = pinger
	}
	for pause := p.Every; wait.Sleep(ctx, pause); {
		chosen := p.choose()
		var probing sync.WaitGroup
		for _, probes := range chosen {
			for i, one := range probes {
				probing.Go(func() { probes[i].Result, probes[i].Time = p.ask(ctx, pingers[one.Addr.Is4()], one), time.Now() })
			}
		}
		if probing.Wait(); ctx.Err() == nil {
			p.mu.Lock()
			maps.Copy(p.results, chosen)
			p.mu.Unlock()

			standing := warnings(p.Probes())
			p.Warnings.Replace(code, standing...)
			pause = p.Every
			if len(standing) > 0 {
				pause = min(pause, recheck)
			}
		}
	}
}

func (p *Prober) hear(from netip.Addr, tag byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.heard[hearing{from, tag}]; known {
		p.heard[hearing{from, tag}] = time.Now()
	}
}

// targets returns the probes of a node that runs an agent.
func targets(n Node) (out []Probe) {
	for _, path := range n.Paths {
		i := slices.IndexFunc(n.Addresses, func(a netip.Addr) bool { return a.Is4() == path.Prefix.Addr().Is4() })
		if i < 0 || !path.OfPods() {
			continue
		}
		a := n.Addresses[i]
		if own := (Probe{Node: n.Name, Path: ToNode, Addr: a, from: a}); !slices.Contains(out, own) {
			out = append(out, own)
		}
		gateway := workload.DefaultGateway(path.Prefix)
		if listed := slices.IndexFunc(n.Addresses, path.Prefix.Contains); listed >= 0 {
			gateway = n.Addresses[listed]
		}
		out = append(out, Probe{Node: n.Name, Path: ToPods, Addr: gateway, from: a})
	}
	return out
}

// choose returns the probes of a round by node, and forgets the nodes that are gone.
func (p *Prober) choose() map[string][]Probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	results, heard := map[string][]Probe{}, map[hearing]time.Time{}
	var faulty, others [][]Probe
	for _, n := range p.Nodes() {
		probes, last := targets(n), p.results[n.Name]
		if len(probes) == 0 {
			continue
		}
		results[n.Name] = last
		for _, one := range probes {
			heard[one.hearing()] = p.heard[one.hearing()]
		}
		if slices.ContainsFunc(last, func(one Probe) bool { return one.Result != OK }) {
			faulty = append(faulty, probes)
		} else {
			others = append(others, probes)
		}
	}
	p.results, p.heard = results, heard
	chosen := map[string][]Probe{}
	for _, group := range [][][]Probe{faulty, others} {
		for _, i := range rand.Perm(len(group))[:min(len(group), nodesEach)] {
			chosen[group[i][0].Node] = group[i]
		}
	}
	return chosen
}

func (one Probe) hearing() hearing { return hearing{one.from, one.Path[0]} }

func (p *Prober) ask(ctx context.Context, pinger *probe.Pinger, one Probe) ProbeResult {
	var tcp bool
	var knocking sync.WaitGroup
	knocking.Go(func() { tcp = probe.TCP(ctx, netip.Addr{}, one.Addr, timeout) })
	small := pinger.Ping(ctx, one.Addr, one.Path[0], 0, timeout)
	full := small && (one.Path == ToNode || pinger.Ping(ctx, one.Addr, one.Path[0], p.MTU(), timeout))
	knocking.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case small && !full:
		return MTUHole
	case small && tcp:
		return OK
	case small:
		return NoTCP
	case tcp:
		return NoICMP
	}
	// A node that has just gone down was heard in its last round too, so the first result is Lost.
	last := p.results[one.Node]
	i := slices.IndexFunc(last, func(l Probe) bool { return l.Addr == one.Addr })
	if heard := p.heard[one.hearing()]; i >= 0 && (last[i].Result == Lost && heard.After(last[i].Time) || last[i].Result == OneWay && time.Since(heard) < 2*p.Every+2*timeout) {
		return OneWay
	}
	return Lost
}

// warnings returns one warning for each kind of fault.
func warnings(probes []Probe) (out []health.Warning) {
	const named = 3
	byResult, breaks, up := map[ProbeResult][]string{}, map[ProbeResult]health.Breaks{}, map[netip.Addr]bool{}
	for _, one := range probes { // a node's own address comes before its pods
		silent := one.Result == Lost || one.Result == OneWay
		if one.Path == ToNode {
			up[one.from] = !silent
		}
		if one.Result == MTUHole || silent && up[one.from] { // else the node is down, or a firewall drops only probes
			breaks[one.Result] = health.BreaksPods
		}
		byResult[one.Result] = append(byResult[one.Result], fmt.Sprintf("%s (%s)", one.Node, one.Addr))
	}
	delete(byResult, OK)
	for result, all := range byResult {
		list := strings.Join(all[:min(named, len(all))], ", ")
		if len(all) > named {
			list += fmt.Sprintf(" and %d more addresses", len(all)-named)
		}
		out = append(out, health.Warning{Code: code, Subject: string(result), Breaks: breaks[result],
			Text: fmt.Sprintf("probes of %s: %s", list, result.Meaning()), Next: "weir node probes"})
	}
	slices.SortFunc(out, func(a, b health.Warning) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}
