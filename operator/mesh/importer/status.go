package importer

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
)

// failureTicks is how long a write must have failed before the status says so. Most fail only
// because an event was still on its way.
const failureTicks = 5

// report keeps the status of the WeirPeer until ctx ends. Each write goes to all agents, so a
// change of only the time and the counts waits.
func (p *peer) report(ctx context.Context) {
	var written time.Time
	var failure repeats
	for wait.Sleep(ctx, p.cfg.tick) {
		var probe meshapi.Probe
		var refused []meshapi.Refusal
		if p.services != nil {
			probe, refused = p.services.Status(p.name)
		}

		p.mu.Lock()
		object := *p.object
		last := object.Status
		object.Status = p.status(time.Now(), probe, refused)
		p.mu.Unlock()

		now := object.Status
		due := time.Since(written) >= p.cfg.contactEvery-p.cfg.tick
		if reflect.DeepEqual(now, last) || (!due && reflect.DeepEqual(essence(now), essence(last))) {
			continue
		}

		_, err := k8s.At[meshapi.WeirPeer](p.cfg.Client, meshapi.PeersPath).UpdateStatus(ctx, object)
		if err == nil {
			written = time.Now()
			p.logChange(last, now)
		}
		failure.log(ctx, p.cfg.Log, "the status of the peer "+p.name+" is not written", k8s.IgnoreRace(err))
	}
}

func essence(s meshapi.PeerStatus) meshapi.PeerStatus {
	s.LastContact = nil
	s.Pods, s.LabelSets = 0, 0
	return s
}

func (p *peer) logChange(last, now meshapi.PeerStatus) {
	switch {
	case now.State == last.State && (now.Problem == "") == (last.Problem == ""):
	case now.Problem != "":
		p.cfg.Log.Warn("peer is not up to date", "peer", p.name, "state", now.State, "error", now.Problem)
	default:
		p.cfg.Log.Info("peer changed its state", "peer", p.name, "state", now.State)
	}
}

// status adds the results of the controller of Services to the importer's own. Call it with the lock.
func (p *peer) status(now time.Time, probe meshapi.Probe, refused []meshapi.Refusal) meshapi.PeerStatus {
	last := p.object.Status
	s := meshapi.PeerStatus{
		ObservedGeneration: p.object.Generation,
		State:              p.state(now),
		Problem:            p.describeProblem(now),
		LastContact:        last.LastContact,
		KnownAs:            p.knownAs(),
		Nodes:              len(p.copiedNodes()),
		LabelSets:          p.countLabelSets(),
		Probe:              probe,
	}
	s.RefusedByPeer = p.refusedByPeer(s.KnownAs)
	if probe.State == "" {
		s.Probe = last.Probe
	}
	if p.reached {
		s.LastContact = &metav1.Time{Time: p.since.Truncate(time.Second).Local()} // as it is decoded
	}
	for _, slice := range p.sliceCopies.values() {
		if slice.Labels[meshapi.PeerLabel] == p.name {
			s.Pods += len(slice.Spec.Endpoints)
		}
	}

	if !p.listed() {
		s.Refused, s.RefusedCount = last.Refused, last.RefusedCount
		return s
	}
	t := &p.theirs
	refused = slices.Concat(refused, t.nodes.unreadable(), t.agents.unreadable(), t.slices.unreadable(), t.services.unreadable(), t.backends.unreadable())
	for _, some := range p.refused {
		refused = append(refused, some...)
	}
	s.Refused, s.RefusedCount = firstRefusals(refused), len(refused)
	return s
}

// firstRefusals sorts refusals, and returns those that a status names.
func firstRefusals(refused []meshapi.Refusal) (first []meshapi.Refusal) {
	slices.SortFunc(refused, func(a, b meshapi.Refusal) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})

	for _, r := range refused[:min(len(refused), meshapi.MaxRefusals)] {
		first = append(first, meshapi.Refusal{Kind: printable(r.Kind), Name: printable(r.Name), Reason: printable(r.Reason)})
	}
	return first
}

func (p *peer) state(now time.Time) meshapi.State {
	last := p.object.Status
	switch {
	case p.namesake:
		return meshapi.Refused
	case !p.reached && last.LastContact == nil:
		return meshapi.Connecting
	case p.expired:
		return meshapi.Expired
	case p.stale(now):
		return meshapi.Stale
	case p.imported && p.reached, last.State == meshapi.Connected:
		return meshapi.Connected
	}
	return cmp.Or(last.State, meshapi.Connecting)
}

// stale stays true under a new leader until that has reached the peer.
func (p *peer) stale(now time.Time) bool {
	was := p.object.Status.State
	return now.Sub(p.since) > p.cfg.staleAfter || (!p.reached && (was == meshapi.Stale || was == meshapi.Expired))
}

func (p *peer) describeProblem(now time.Time) string {
	switch {
	case p.namesake:
		return fmt.Sprintf("this cluster is called %s too, so the peer's pods would pass for local ones; give the WeirPeer another name", p.name)
	case p.problem != "":
		return p.problem
	case !p.reached:
		return p.object.Status.Problem
	}

	if err := p.localFailure(); err != nil {
		return printable(fmt.Sprintf("the own API server cannot be read: %v", err))
	}
	lasts := func(f failure) bool { return f.err != nil && now.Sub(f.since) > failureTicks*p.cfg.tick }
	for _, key := range sortedKeys(p.failed) {
		if f := p.failed[key]; lasts(f) {
			return printable(fmt.Sprintf("a copy cannot be written: %v", f.err))
		}
	}
	if lasts(p.servicesFailure) {
		return printable(fmt.Sprintf("the Services are not up to date: %v", p.servicesFailure.err))
	}
	return ""
}

// copiedNodes returns the peer's WeirPeerNodes by name.
func (p *peer) copiedNodes() []*meshapi.WeirPeerNode {
	nodes := slices.DeleteFunc(p.nodeCopies.values(), func(n *meshapi.WeirPeerNode) bool { return n.Spec.Peer != p.name })
	slices.SortFunc(nodes, func(a, b *meshapi.WeirPeerNode) int { return cmp.Compare(a.Name, b.Name) })
	return nodes
}

// view returns the peer for the controller of Services. Call it with the lock.
func (p *peer) view(now time.Time) meshapi.View {
	t := &p.theirs
	v := meshapi.View{
		Peer:         p.object,
		Listed:       (t.services.listed && t.backends.listed) || p.namesake,
		Stale:        p.stale(now),
		Expired:      p.expired,
		Nodes:        p.copiedNodes(),
		Revision:     p.revision,
		CheckAddress: p.ranges.checkBackend,
	}
	if v.Listed && !p.namesake {
		v.Services, v.EndpointSlices = t.services.values(), t.backends.values()
	}
	return v
}
