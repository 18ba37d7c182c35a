package mesh

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxAskedAgents keeps the commands quick in a large cluster.
const maxAskedAgents = 16

// agentCodes are the warnings by which a node misses a peer's pods, or the peer its pods, while the WeirPeers look well.
var agentCodes = []string{"mesh-unread", "mesh-refused", "mesh-unproved", "store-away", "store-writes"}

// AgentsOf returns the agents of an installation by node.
func AgentsOf(api *kubeclient.Client, found kubeclient.Installation) map[string]Agent {
	agents := map[string]Agent{}
	for node, pod := range found.Agents {
		agents[node] = func(ctx context.Context, args ...string) ([]byte, error) { return api.Run(ctx, pod, args...) }
	}
	return agents
}

func sample(agents map[string]Agent) map[string]Agent {
	some := map[string]Agent{}
	for node, agent := range agents { // in a random order
		if len(some) < maxAskedAgents {
			some[node] = agent
		}
	}
	return some
}

// Survey is what the agents of one cluster say.
type Survey struct {
	API      *kubeclient.Client
	Settings map[string]string // of one agent; nil: none has answered

	nodes     int
	unready   []string
	statuses  map[string]gen.Status
	answering map[string]Agent
}

// SurveyAgents asks some agents of a cluster. Those that cannot be found or asked count as not checked.
func SurveyAgents(ctx context.Context, api *kubeclient.Client) Survey {
	found, _ := api.Find(ctx, "")
	agents := AgentsOf(api, found)
	s := Survey{API: api, nodes: len(agents)}
	for _, node := range slices.Sorted(maps.Keys(agents)) {
		if !found.Agents[node].Ready {
			s.unready = append(s.unready, node)
			delete(agents, node)
		}
	}

	s.statuses, _ = askAgents[gen.Status](ctx, sample(agents), "status")
	maps.DeleteFunc(s.statuses, func(_ string, status gen.Status) bool { return !status.Ready })
	maps.DeleteFunc(agents, func(node string, _ Agent) bool { return !s.statuses[node].Ready })
	s.answering = agents
	if len(agents) == 0 {
		return s
	}

	first := slices.Min(slices.Collect(maps.Keys(agents)))
	settings, _ := askAgents[map[string]string](ctx, map[string]Agent{first: agents[first]}, "config", "list")
	s.Settings = settings[first]
	return s
}

// AddHealth adds the agents of a cluster that are down or out of date.
func (p *Peer) AddHealth(s Survey, cluster string) {
	next := "; run weir status --live --context " + s.API.Context
	if len(s.unready) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("in %s, no agent is ready on %s, so pods there may deny new pods of the mesh%s",
			cluster, spell.FirstFew(s.unready, 5), next))
	}

	for _, node := range slices.Sorted(maps.Keys(s.statuses)) {
		var codes []string
		for _, c := range s.statuses[node].Components {
			if slices.Contains(agentCodes, c.Name) && !slices.Contains(codes, c.Name) {
				codes = append(codes, c.Name)
			}
		}
		if len(codes) > 0 {
			p.Warnings = append(p.Warnings, fmt.Sprintf("in %s, the agent on %s reports %s, so its pods may lose connections across the mesh%s",
				cluster, node, strings.Join(codes, " and "), next))
		}
	}

	switch unasked := s.nodes - len(s.unready) - len(s.statuses); {
	case s.nodes == 0:
		p.Unchecked = append(p.Unchecked, "the agents of "+cluster+next)
	case unasked > 0:
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("%d of %d agents of %s%s", unasked, s.nodes, cluster, next))
	}
}
