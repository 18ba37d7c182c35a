package clauses

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxNamed is the number of workloads that a line names.
const maxNamed = 6

// Workload is one form of a workload's pods.
type Workload struct {
	Name   string // for people
	Labels labels.LabelArray
}

// Change is two versions of a cluster's policies.
type Change struct {
	Before, After []*types.Policy
	Mode          types.Mode
	Workloads     []Workload // all of the cluster, also the idle ones; nil: they are not known
}

// Withdrawn describes what the change stops allowing. A new policy isolates its
// pods on purpose, so only the isolation that a replaced one gains is listed.
// A namespace limits the list to the policies that may select its pods.
func (change Change) Withdrawn(namespace string) []string {
	old, now := Of(change.Before...), Of(change.After...)
	oldIndex, nowIndex := newIndex(old), newIndex(now)
	workloadsOf := change.workloadsByPolicy()
	isHere := func(c Clause) bool {
		own := Namespace(c.Policy.Subject)
		return namespace == "" || own == "" || own == namespace
	}

	lost := losses{}
	isolating := where(now, Clause.deniesByDefault)
	allows := where(old, func(c Clause) bool { return c.Allows() && isHere(c) })
	for _, c := range (Set{Clauses: now}).Uncovered(allows) {
		needsNoIsolation := change.Mode == types.ModeAlways || c.Rule.Tier.Ordered()
		mayLose := func(pod labels.LabelArray) bool { return needsNoIsolation || nowIndex.isolates(pod, c.Direction) }
		if needsNoIsolation || mayBeIsolated(c, isolating) {
			subject := affected(c, workloadsOf[c.Policy], nowIndex, mayLose)
			lost.add(c, subject, fmt.Sprintf("which %s allows at %s today", c.Policy.Resource, c.Direction))
		}
	}

	isReplaced := map[string]bool{}
	for _, p := range change.Before {
		isReplaced[p.Resource.ID()] = true
	}
	restrictions := where(now, func(c Clause) bool {
		if c.Rule == nil {
			return isReplaced[c.Policy.Resource.ID()] && isHere(c)
		}
		return c.Rule.Verdict == types.Deny && isHere(c)
	})

	var lines []string
	anyPod := func(labels.LabelArray) bool { return true }
	for _, c := range (Set{Clauses: old}).Uncovered(restrictions) {
		switch subject := affected(c, workloadsOf[c.Policy], oldIndex, anyPod); {
		case c.Rule != nil:
			lost.add(c, subject, fmt.Sprintf("which %s would deny at %s", c.Policy.Resource, c.Direction))
		case subject != "":
			lines = append(lines, fmt.Sprintf("any other %s of %s, which %s would isolate", c.Direction, subject, c.Policy.Resource))
		}
	}

	return slices.Sorted(slices.Values(append(lines, lost.lines()...)))
}

func where(all []Clause, meets func(Clause) bool) []Clause {
	return slices.DeleteFunc(slices.Clone(all), func(c Clause) bool { return !meets(c) })
}

// workloadsByPolicy returns those that each policy of both versions selects.
func (change Change) workloadsByPolicy() map[*types.Policy][]Workload {
	selected := map[*types.Policy][]Workload{}
	for _, version := range [][]*types.Policy{change.Before, change.After} {
		// The versions may share policies.
		unseen := slices.DeleteFunc(slices.Clone(version), func(p *types.Policy) bool { return selected[p] != nil })
		x := types.NewSubjectIndex(unseen)
		for _, w := range change.Workloads {
			for _, p := range x.Candidates(w.Labels) {
				if p.Selects(w.Labels) {
					selected[p] = append(selected[p], w)
				}
			}
		}
	}
	return selected
}

// affected names the selected workloads of a clause that pass a test, and for which the other version has nothing like it.
// It returns "" if there are none. It keeps a plain selector whose workloads are all affected, and any whose
// workloads are not known, because they may still come.
func affected(c Clause, selected []Workload, otherVersion index, matters func(pod labels.LabelArray) bool) string {
	selector := c.Policy.Subject
	if len(selected) == 0 {
		return Describe(selector)
	}

	var names []string
	for _, w := range selected {
		if matters(w.Labels) && !otherVersion.coversFor(w.Labels, c) {
			names = append(names, w.Name)
		}
	}

	isPlain := !slices.ContainsFunc(selector.Requirements(), func(r labels.Requirement) bool { return !isEquality(r) })
	if isPlain && len(names) == len(selected) {
		return Describe(selector)
	}
	return spell.FirstFew(distinct(names), maxNamed)
}

// loss is what the entries of a line have in common.
type loss struct {
	direction      types.Direction
	subject, cause string
}

// losses has the ports that each peer loses.
type losses map[loss]map[string][]string

// add ignores a clause whose subject is "".
func (l losses) add(c Clause, subject, cause string) {
	if subject == "" {
		return
	}

	key, peer := loss{c.Direction, subject, cause}, describePeer(c.Peer)
	if l[key] == nil {
		l[key] = map[string][]string{}
	}
	l[key][peer] = append(l[key][peer], c.portAndRequest())
}

// lines gives the peers that lose the same ports one line.
func (l losses) lines() (lines []string) {
	for key, portsByPeer := range l {
		peersByPorts := map[string][]string{}
		for peer, ports := range portsByPeer {
			text := strings.Join(distinct(ports), ", ")
			peersByPorts[text] = append(peersByPorts[text], peer)
		}

		for ports, peers := range peersByPorts {
			lines = append(lines, fmt.Sprintf("%s on %s, %s", ends(key.direction, key.subject, strings.Join(distinct(peers), ", ")), ports, key.cause))
		}
	}
	return lines
}

func distinct(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }

// isolates reports whether a clause may deny the calls of a pod that no ordinary rule allows.
func (x index) isolates(pod labels.LabelArray, direction types.Direction) bool {
	return x.has(x.Candidates(pod), func(c Clause) bool {
		return c.Direction == direction && c.deniesByDefault() && c.Policy.Selects(pod)
	})
}

// deniesByDefault reports whether the clause may deny what no ordinary rule allows.
func (c Clause) deniesByDefault() bool {
	return c.Rule == nil || (c.Rule.Tier == types.TierBaseline && c.Rule.Verdict == types.Deny)
}

// mayBeIsolated reports whether a clause may isolate the pods of a lost rule. If none does, they are open anyway.
func mayBeIsolated(lost Clause, isolating []Clause) bool {
	return slices.ContainsFunc(isolating, func(c Clause) bool {
		return c.Direction == lost.Direction && c.Policy.Nodes == lost.Policy.Nodes && MayOverlap(c.Policy.Subject, lost.Policy.Subject)
	})
}
