package mesh

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/mesh/podname"
	"github.com/weirnet/weir/pkg/spell"
)

// maxAskedAgents keeps the status of a large cluster quick.
const maxAskedAgents = 16

// AddNodeProbes adds what the agents' probes say of the paths to the peers. Only these send full packets.
func AddNodeProbes(ctx context.Context, peers []Peer, agents map[string]Agent) {
	asked := map[string]Agent{}
	for node, agent := range agents { // in a random order
		if len(asked) < maxAskedAgents {
			asked[node] = agent
		}
	}

	answers, _ := askAgents[[]gen.Node](ctx, asked, "node", "probes") // the others count as not checked
	for i := range peers {
		peers[i].addNodeProbes(answers, len(agents))
	}
}

func (p *Peer) addNodeProbes(answers map[string][]gen.Node, nodes int) {
	faulty := map[string][]string{} // the paths, by what is wrong
	probing := map[string]bool{}
	for from, known := range answers {
		for _, to := range known {
			for _, probe := range to.Probes {
				if podname.Peer(to.Name) != p.Name || probe.Path != "pods" {
					continue
				}
				probing[from] = true
				if probe.Meaning != "" {
					faulty[probe.Meaning] = append(faulty[probe.Meaning], fmt.Sprintf("from %s to %s (%s)", from, to.Name, probe.Address))
				}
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
