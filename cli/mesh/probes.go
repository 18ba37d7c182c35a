package mesh

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// roundTakes is the time that an agent needs for its probes if they are lost.
	roundTakes     = 10 * time.Second
	askProbesEvery = 3 * time.Second
)

// AddNodeProbes adds what the agents' probes say of the paths to the peers. Only these send full packets.
func AddNodeProbes(ctx context.Context, peers []Peer, here Survey) {
	answers, _ := askAgents[[]gen.Node](ctx, here.answering, "node", "probes") // the others count as not checked
	for i := range peers {
		peers[i].addNodeProbes(answers, here.nodes)
	}
}

// probesOf yields one agent's probes of the paths to a peer's pods, with the peer's node.
func probesOf(known []gen.Node, peer string) iter.Seq2[string, gen.NodeProbe] {
	return func(yield func(string, gen.NodeProbe) bool) {
		for _, to := range known {
			for _, probe := range to.Probes {
				if mesh.PeerOf(to.Name) == peer && probe.Path == "pods" && !yield(to.Name, probe) {
					return
				}
			}
		}
	}
}

func (p *Peer) addNodeProbes(answers map[string][]gen.Node, nodes int) {
	faulty := map[string][]string{} // the paths, by what is wrong
	probing := map[string]bool{}
	for from, known := range answers {
		for to, probe := range probesOf(known, p.Name) {
			probing[from] = true
			if probe.Meaning != "" {
				faulty[probe.Meaning] = append(faulty[probe.Meaning], fmt.Sprintf("from %s to %s (%s)", from, to, probe.Address))
			}
		}
	}

	for _, meaning := range slices.Sorted(maps.Keys(faulty)) {
		slices.Sort(faulty[meaning])
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s at the last probe %s", meaning, spell.FirstFew(faulty[meaning], 3)))
	}

	const next = "; weir status --live shows them a minute after the join"
	switch {
	case len(probing) == 0:
		p.Unchecked = append(p.Unchecked, "full packets, and the paths to "+p.Name+" from other nodes than the operator's"+next)
	case len(probing) < nodes:
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("the paths to %s from %d of %d nodes%s", p.Name, nodes-len(probing), nodes, next))
	}
}

// CheckFullPackets waits until an agent has sent full packets to the other cluster, unless its next probes are
// further away than limit. The answers are as large, so the agents of one cluster test both directions.
func (p *Plan) CheckFullPackets(ctx context.Context, limit time.Duration, say func(string)) (problems []string, checked bool) {
	agents := sample(p.sides[0].Agents)
	peer := p.Members[1].Name
	first, _ := askAgents[[]gen.Node](ctx, agents, "node", "probes") // any agent will do

	// Only a new peer needs new probes: the present ones may be from before a leave.
	if !slices.ContainsFunc(p.Members[:], Member.isNew) {
		return judgeFullPackets(nil, first, peer)
	}

	interval, _ := time.ParseDuration(p.Setting(0, "node-probe")) // the agent has checked it
	if interval == 0 || interval > limit {
		return nil, false
	}
	say(fmt.Sprintf("small packets pass; waiting up to %s for the agents to try full ones", interval+roundTakes))

	deadline := time.Now().Add(interval + roundTakes)
	for !checked && time.Now().Before(deadline) && wait.Sleep(ctx, min(interval, askProbesEvery)) {
		answers, _ := askAgents[[]gen.Node](ctx, agents, "node", "probes")
		problems, checked = judgeFullPackets(first, answers, peer)
	}
	return problems, checked
}

// judgeFullPackets takes the agents' answers by node, and ignores the probes that the outdated ones had already.
func judgeFullPackets(outdated, answers map[string][]gen.Node, peer string) (problems []string, checked bool) {
	var holes []string
	for from, known := range answers {
		seen := map[string]time.Time{}
		for _, probe := range probesOf(outdated[from], peer) {
			seen[probe.Address] = probe.Time
		}

		for to, probe := range probesOf(known, peer) {
			switch {
			case probe.Time.Equal(seen[probe.Address]):
			case probe.Result == "mtu-hole":
				holes = append(holes, from+" and "+to)
			case probe.Result == "ok", probe.Result == "no-tcp":
				checked = true
			}
		}
	}
	if len(holes) == 0 {
		return nil, checked
	}

	return []string{"full packets are lost between " + slices.Min(holes) + ", so large transfers hang; " +
		"lower the setting mtu in both clusters to that of the network between them, or run weir mesh leave"}, true
}
