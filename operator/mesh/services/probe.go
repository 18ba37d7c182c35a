package services

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/datapath/probe"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/workload"
)

// A peer that dies just after a round is silent 7.5 s later, which leaves time to tell the nodes within ten.
const (
	probeEvery   = 2 * time.Second
	probeTimeout = 1500 * time.Millisecond // the kernel repeats a SYN after one second
	nodesEach    = 3                       // round and family
	lostRounds   = 3
)

// knock reports whether a host answers within a time.
type knock func(ctx context.Context, host netip.Addr, limit time.Duration) bool

// knockByTCP lets the kernel choose the source address.
func knockByTCP(ctx context.Context, host netip.Addr, limit time.Duration) bool {
	return probe.TCP(ctx, netip.Addr{}, host, limit)
}

// prober asks the gateway addresses of the peers' nodes, whose packets take the path of the pods. It uses TCP,
// because the operator may not open raw sockets.
type prober struct {
	knock knock
	log   *slog.Logger

	mu    sync.Mutex
	peers map[string]*probed
}

// probed is the state of one peer.
type probed struct {
	uid    types.UID
	nodes  []*meshapi.WeirPeerNode
	paths  [2]path // IPv4 and IPv6
	sweep  sweep
	result meshapi.Probe // without the silent nodes, which sweep has
}

// path is the state of one family.
type path struct {
	answered netip.Addr   // the last that did; invalid: none has since the operator's start
	lost     int          // rounds since then
	asked    []netip.Addr // in the last round
}

func newProber(ctx context.Context, group *sync.WaitGroup, knock knock, log *slog.Logger) *prober {
	p := &prober{knock: knock, log: log}
	group.Go(func() { eachRound(ctx, p.round) })
	return p
}

func eachRound(ctx context.Context, round func(context.Context)) {
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			round(ctx)
		}
	}
}

// follow sets the peers. A new one begins with its stored result, so a restart does not revive a dead peer.
func (p *prober) follow(views []meshapi.View) {
	p.mu.Lock()
	defer p.mu.Unlock()

	next := map[string]*probed{}
	for _, v := range views {
		peer := p.peers[v.Peer.Name]
		if peer == nil || peer.uid != v.Peer.UID {
			stored := v.Peer.Status.Probe
			peer = &probed{uid: v.Peer.UID, sweep: newSweep(stored.SilentNodes), result: meshapi.Probe{State: stored.State, Message: stored.Message}}
		}
		peer.nodes = v.Nodes
		next[v.Peer.Name] = peer
	}
	p.peers = next
}

// result names all silent nodes, which may be more than a status takes.
func (p *prober) result(peer string) (result meshapi.Probe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.peers[peer]; known != nil {
		result = known.result
		result.SilentNodes = slices.Sorted(maps.Keys(known.sweep.silent))
		result.SilentCount = len(result.SilentNodes)
	}
	return result
}

// silentFamilies returns all addresses of a family in which a peer has never answered, although it has in the other.
func (p *prober) silentFamilies(peer string) (all []netip.Prefix) {
	p.mu.Lock()
	defer p.mu.Unlock()

	paths := p.peers[peer].paths
	for i, zero := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		if !paths[i].answered.IsValid() && paths[1-i].answered.IsValid() {
			all = append(all, netip.PrefixFrom(zero, 0))
		}
	}
	return all
}

func (p *prober) round(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()

	p.mu.Lock()
	defer p.mu.Unlock()
	for name, peer := range p.peers {
		hosts := slices.Concat(peer.choose(), peer.sweep.choose(peer.nodes))
		slices.SortFunc(hosts, netip.Addr.Compare)
		hosts = slices.Compact(hosts)
		asking.Go(func() {
			answered := p.ask(ctx, hosts)
			if ctx.Err() == nil {
				p.record(name, peer, answered)
			}
		})
	}
}

// ask returns the hosts that answer.
func (p *prober) ask(ctx context.Context, hosts []netip.Addr) []netip.Addr {
	answered := make([]netip.Addr, len(hosts))
	var knocking sync.WaitGroup
	for i, host := range hosts {
		knocking.Go(func() {
			if p.knock(ctx, host, probeTimeout) {
				answered[i] = host
			}
		})
	}
	knocking.Wait()
	return slices.DeleteFunc(answered, func(a netip.Addr) bool { return !a.IsValid() })
}

func (p *prober) record(name string, peer *probed, answered []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()

	former := peer.result.State
	peer.record(answered)
	peer.sweep.record(answered)
	if peer.result.State != former {
		p.log.Info("the probe of a peer has a new result", "peer", name, "result", peer.result.State, "detail", peer.result.Message)
	}
}

// choose returns the addresses of the next round. The node that answered last is always among them, so that a
// peer with many dead nodes does not seem silent by chance. The others are random, those that are ready first.
func (p *probed) choose() (hosts []netip.Addr) {
	var ready, silent []netip.Addr
	for _, i := range rand.Perm(len(p.nodes)) {
		if spec := p.nodes[i].Spec; spec.Silent {
			silent = append(silent, gatewaysOf(spec)...)
		} else {
			ready = append(ready, gatewaysOf(spec)...)
		}
	}

	for i := range p.paths {
		path := &p.paths[i]
		all := slices.DeleteFunc(slices.Concat(ready, silent), func(a netip.Addr) bool { return familyOf(a) != i })
		if last := slices.Index(all, path.answered); last >= 0 {
			all = slices.Insert(slices.Delete(all, last, last+1), 0, path.answered)
		}
		path.asked = all[:min(len(all), nodesEach)]
		hosts = append(hosts, path.asked...)
		if len(all) == 0 { // the peer has given the family up
			path.answered = netip.Addr{}
		}
	}
	return hosts
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return 0
	}
	return 1
}

// gatewaysOf returns a node's own address in each of its pod prefixes.
func gatewaysOf(node meshapi.NodeSpec) (out []netip.Addr) {
	for _, text := range node.PodCIDRs {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			out = append(out, workload.DefaultGateway(prefix))
		}
	}
	return out
}

// record takes the answers of a round. One family that has stopped answering makes the peer silent. One that has
// never answered does not, because a network may carry only the other family.
func (p *probed) record(answered []netip.Addr) {
	var broken, unproven []netip.Addr
	var anyBroken, anyAnswer bool
	for i := range p.paths {
		path := &p.paths[i]
		path.lost++
		if first := slices.IndexFunc(answered, func(a netip.Addr) bool { return familyOf(a) == i }); first >= 0 {
			path.answered = answered[first]
			path.lost = 0
		}

		anyAnswer = anyAnswer || path.answered.IsValid()
		switch {
		case path.lost < lostRounds:
		case path.answered.IsValid():
			anyBroken = true
			broken = append(broken, path.asked...)
		default:
			unproven = append(unproven, path.asked...)
		}
	}

	former := p.result.State
	switch {
	case anyBroken:
		p.setResult(meshapi.Silent, broken)
	case anyAnswer:
		p.setResult(meshapi.Answering, unproven)
	case p.paths[0].lost < lostRounds: // too early to tell
	case former == meshapi.Answering || former == meshapi.Silent:
		p.setResult(meshapi.Silent, unproven)
	default:
		p.setResult(meshapi.Unanswered, unproven)
	}
}

// setResult keeps the message while the state lasts, so that random nodes cause no write of the status in each round.
func (p *probed) setResult(state meshapi.ProbeState, unanswered []netip.Addr) {
	if state == meshapi.Answering && unanswered == nil {
		p.result = meshapi.Probe{State: state}
		return
	}
	if state == p.result.State && p.result.Message != "" {
		return
	}

	names := make([]string, len(unanswered))
	for i, a := range unanswered {
		names[i] = a.String()
	}
	message := fmt.Sprintf("the operator's node gets no answer from TCP port 4240 of %s", strings.Join(names, ", "))
	if len(names) == 0 {
		message = "the peer has no node with a pod CIDR"
	}
	p.result = meshapi.Probe{State: state, Message: message}
}
