package router

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codeFailover = "egress-failover"
	pollEvery    = 50 * time.Millisecond // a poll is one stat of a file
	grace        = 5 * time.Second       // for a speaker to restart, or to learn of a new policy
)

// Speaker is the agent's side of weir-speaker; see announce.Speaker.
type Speaker interface {
	KeepEgress()
	OfferEgress([]speaker.EgressGroup)
	Gateways() (_ map[string]string, running bool)
}

// Follower follows the speaker's choice of gateways. It is safe for concurrent use.
type Follower struct {
	node     string
	speaker  Speaker
	warnings *health.Registry

	mu       sync.Mutex
	groups   []speaker.EgressGroup // of the last Choose
	disjoint []string              // see merge
	chosen   map[string]string     // by the name of the group

	unnamedSince map[string]time.Time // of the groups for which the speaker names no gateway
	warned       []health.Warning
}

// NewFollower must be called before the speaker's side runs.
func NewFollower(node string, speaker Speaker, warnings *health.Registry) *Follower {
	speaker.KeepEgress()
	return &Follower{node: node, speaker: speaker, warnings: warnings}
}

// Offer tells the speaker of all groups. Call it after their rules were written, or have failed.
func (f *Follower) Offer(groups []FailoverGroup) {
	merged, _ := merge(groups)
	f.speaker.OfferEgress(merged)
}

// Choose returns the gateway for the key of each group; empty: its packets must be dropped.
func (f *Follower) Choose(groups []FailoverGroup) map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.groups, f.disjoint = merge(groups)
	f.chosen = f.choose(f.speaker.Gateways())

	byKey := map[string]string{}
	for _, g := range groups {
		if gateway := f.chosen[g.name()]; slices.Contains(g.Candidates, gateway) {
			byKey[g.Key] = gateway
		}
	}
	return byKey
}

func (f *Follower) choose(named map[string]string, running bool) map[string]string {
	chosen := map[string]string{}
	for _, g := range f.groups {
		others := slices.DeleteFunc(slices.Clone(g.Candidates), func(node string) bool { return node == f.node })
		switch name := g.Name; {
		case running && slices.Contains(g.Candidates, named[name]):
			chosen[name] = named[name]
		case slices.Contains(others, f.chosen[name]):
			chosen[name] = f.chosen[name]
		case slices.Contains(others, named[name]): // the agent has restarted beside a stopped speaker
			chosen[name] = named[name]
		case len(others) > 0:
			chosen[name] = speaker.UsualGateway(name, others)
		case len(g.Candidates) > 0:
			chosen[name] = f.node
		}
	}
	return chosen
}

// Run calls changed when Choose would give another result, and keeps the warnings, until ctx ends.
func (f *Follower) Run(ctx context.Context, changed func()) {
	for wait.Sleep(ctx, pollEvery) {
		if f.poll(time.Now()) {
			changed()
		}
	}
}

// poll reports a change once.
func (f *Follower) poll(now time.Time) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.groups)+len(f.warned) == 0 {
		return false
	}

	named, running := f.speaker.Gateways()
	chosen := f.choose(named, running)
	changed = !maps.Equal(chosen, f.chosen)
	f.chosen = chosen

	warnings := f.check(now, named, running)
	if !slices.EqualFunc(warnings, f.warned, func(a, b health.Warning) bool { return a.Text == b.Text }) {
		f.warnings.Replace(codeFailover, warnings...)
		f.warned = warnings
	}
	return changed
}

func (f *Follower) check(now time.Time, named map[string]string, running bool) (all []health.Warning) {
	for _, policy := range f.disjoint {
		all = append(all, health.Warning{
			Code:    codeFailover,
			Subject: policy,
			Breaks:  health.BreaksPods,
			Text:    fmt.Sprintf("the packets of the egress policy %s are dropped, because another policy moves its address among other nodes", policy),
			Next:    "give both policies the same nodeSelector, or different addresses",
		})
	}

	unnamedSince := map[string]time.Time{}
	for _, g := range f.groups {
		gateway, known := named[g.Name]
		if len(g.Candidates) == 0 || (running && gateway != "") {
			continue
		}

		since, before := f.unnamedSince[g.Name]
		if !before {
			since = now
		}
		unnamedSince[g.Name] = since
		if now.Sub(since) < grace {
			continue
		}

		cause, next := explain(running, known)
		breaks := health.BreaksNothing
		if g.Address.IsValid() && !running && !known { // probably no node has a speaker, and so none announces the address
			breaks = health.BreaksPods
		}
		all = append(all, health.Warning{
			Code:    codeFailover,
			Subject: g.Name,
			Breaks:  breaks,
			Text:    fmt.Sprintf("this node follows no failover of the egress policy %s, and sends to %s, because %s", g.Policy, f.chosen[g.Name], cause),
			Next:    next,
		})
	}
	f.unnamedSince = unnamedSince
	return all
}

// explain says why the speaker names no gateway for a group.
func explain(running, known bool) (cause, next string) {
	switch {
	case !running:
		return "no speaker runs here", "set the value loadBalancer.enabled, and see the pods of the DaemonSet weir-speaker"
	case !known:
		return "its speaker does not know the policy", "run the same version of agent and speaker, and see the speaker's log"
	}
	return "its speaker hears from no gateway", "run weir status on the gateways, and see " + speaker.EgressManual
}
