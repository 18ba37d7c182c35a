package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/types"
)

// Codes of warnings.
const (
	codeUnreachable = "node-unreachable"
	codePrefix      = "node-prefix"
)

// firstAnswer is the longest wait for the MAC of a new node. The next check finds a later answer.
const firstAnswer = 200 * time.Millisecond

// neighbourStep learns the MACs of the nodes on this node's links, and publishes the state
// of all nodes.
func (c *Cluster) neighbourStep() upkeep.Step {
	return upkeep.Step{Name: "Other nodes", Codes: []string{codeUnreachable, codePrefix}, Ensure: func(context.Context) (r upkeep.Result, err error) {
		answering, err := c.resolve()
		if err != nil {
			return r, err
		}
		nodes := slices.Clone(c.nodes)
		for i := range nodes {
			nodes[i].Paths = slices.Clone(nodes[i].Paths)
		}
		for _, p := range paths(nodes) {
			if n, ok := p.neighbour(); ok && p.Problem == "" && answering[n].IsZero() {
				p.State, p.Problem = Unreachable, fmt.Sprintf("%s does not answer on device %s", n.Addr, p.device.Name)
			}
		}
		c.shown.Store(&nodes)
		return upkeep.Result{Warnings: append(unreachable(nodes), c.cfg.wrongPrefixes(nodes)...)}, nil
	}}
}

// resolve updates c.macs, and returns the MACs of the neighbours that answer.
func (c *Cluster) resolve() (answering map[link.Neighbour]types.MAC, err error) {
	var all []link.Neighbour
	for _, p := range paths(c.nodes) {
		if n, ok := p.neighbour(); ok {
			all = append(all, n)
		}
	}
	awaited := func(n link.Neighbour) bool {
		_, asked := c.macs[n]
		return !asked && answering[n].IsZero()
	}
	for end := time.Now().Add(firstAnswer); ; time.Sleep(firstAnswer / 20) {
		late := time.Now().After(end)
		if answering, err = link.ResolveNeighbours(all); err != nil {
			return nil, err
		}
		if late || !slices.ContainsFunc(all, awaited) {
			break
		}
	}
	macs := map[link.Neighbour]types.MAC{}
	for _, n := range all {
		macs[n] = cmp.Or(answering[n], c.macs[n])
	}
	c.macs = macs
	return answering, nil
}

// unreachable returns one warning for all unreachable nodes, or none.
func unreachable(nodes []Node) []health.Warning {
	const named = 3
	var list []string
	for _, n := range nodes {
		if i := slices.IndexFunc(n.Paths, func(p Path) bool { return p.State == Unreachable }); i >= 0 {
			list = append(list, fmt.Sprintf("%s (%s: %s)", n.Name, n.Paths[i].Prefix, n.Paths[i].Problem))
		}
	}
	if len(list) == 0 {
		return nil
	}
	text := fmt.Sprintf("the pods of %d of %d nodes are unreachable: %s", len(list), len(nodes), strings.Join(list[:min(named, len(list))], ", "))
	if len(list) > named {
		text += fmt.Sprintf(" and %d more", len(list)-named)
	}
	return []health.Warning{{Code: codeUnreachable, Breaks: health.BreaksPods, Text: text, Next: "weir node list"}}
}

// wrongPrefixes warns of prefixes that get no route, and of pools that other nodes cannot know.
func (s Settings) wrongPrefixes(nodes []Node) (out []health.Warning) {
	all := paths(nodes)
	for _, p := range all {
		if p.State == Overlapping || p.State == Refused {
			out = append(out, health.Warning{Code: codePrefix, Subject: p.node + " " + p.Prefix.String(), Breaks: health.BreaksPods,
				Text: fmt.Sprintf("the pod prefix %s of node %s gets no route: %s", p.Prefix, p.node, p.Problem), Next: "correct spec.podCIDRs of Node " + p.node})
		}
	}
	for _, pool := range s.Pools {
		if s.MultiNode && len(nodes) > 0 && !slices.ContainsFunc(all, func(p *Path) bool { return p.State == Local && covers(p.Prefix, pool) }) {
			out = append(out, health.Warning{Code: codePrefix, Subject: pool.String(), Breaks: health.BreaksPods,
				Text: fmt.Sprintf("other nodes do not know this node's pool %s", pool), Next: "add the pool to spec.podCIDRs of the Node object with the name in --node-name"})
		}
	}
	return out
}

func covers(wide, p netip.Prefix) bool { return wide.Bits() <= p.Bits() && wide.Contains(p.Addr()) }
