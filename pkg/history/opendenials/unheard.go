package opendenials

import (
	"slices"

	"github.com/weirnet/weir/pkg/history"
)

// UnheardFunc judges the other end of a call that the row's end lets pass. The nodes are those that the reader has asked.
type UnheardFunc func(row *history.Row, nodes []history.Coverage, isCurrent bool) Verdict

// Unheard is an UnheardFunc. A silent node keeps the policies that it had when its agent stopped, so the present ones cannot clear a call there.
func (j Judge) Unheard(row *history.Row, nodes []history.Coverage, isCurrent bool) Verdict {
	allowed := Verdict{Review: history.ReviewAllowed}
	unheard := Verdict{Review: history.ReviewUnheard}

	end, name := row.To, row.Example.ToPod
	if row.Ingress {
		end, name = row.From, row.Example.FromPod
	}
	pod := j.podOrReplica(end, name)
	node := slices.IndexFunc(nodes, func(n history.Coverage) bool { return pod != nil && n.Node == pod.Node && !n.Gone })

	isHeard := node >= 0 && !nodes[node].IsSilent()
	hasArrived := row.Ingress && isCurrent
	if isHeard || hasArrived {
		return allowed
	}

	_, other, err := j.judgeEnds(row, row.Event())
	switch {
	case err != nil:
		return unheard
	case other.Endpoint != 0: // this node has it
		return allowed
	case other.denies() && (row.Ingress || pod == nil): // nothing shows that a call has failed there
		return unheard
	case other.deniesByRule():
		return Verdict{Review: history.ReviewDenyRule, OtherEndsRule: other.rule()}
	case other.denies():
		return Verdict{Review: history.ReviewOpen, OtherEndsRule: other.rule()}
	case node >= 0, other.judgement == nil && other.JudgedOn != "":
		return unheard
	}
	return allowed
}
