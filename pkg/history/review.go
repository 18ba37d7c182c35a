package history

import (
	"slices"
	"time"
)

// DenialLifetime is how long a denial stays open after its last attempt.
const DenialLifetime = time.Hour

// SameAttempt is how far apart the rows of two ends may be that have seen the same call.
const SameAttempt = 2 * time.Second

// Review is what an agent says about a denied row when it judges it again. Empty: no agent has done so.
type Review string

// The results of a review, which is about both ends. All but the last close the denial.
const (
	ReviewGone       Review = "gone"        // an end's namespace or node has left, or a later run has a row of its own
	ReviewUnknownPod Review = "unknown-pod" // an end had the address of a pod, but no known pod had it
	ReviewAllowed    Review = "allowed"     // the next attempt passes; if the other end denies it, that end has an open row
	ReviewUnheard    Review = "unheard"     // this end lets it pass, and the other one is neither heard nor can be judged
	ReviewDenyRule   Review = "deny-rule"   // somebody has written a rule that denies it
	ReviewOpen       Review = "open"
)

// Merge returns the review that counts if two nodes, or two rows of a connection, disagree.
func (r Review) Merge(o Review) Review {
	order := []Review{ReviewGone, ReviewUnknownPod, ReviewAllowed, ReviewUnheard, ReviewDenyRule, ReviewOpen}
	if o != "" && slices.Index(order, o) > slices.Index(order, r) {
		return o
	}
	return r
}

// StillDenied reports whether the row is a denial that nothing is known to have closed, however old it is.
func (r *Row) StillDenied() bool {
	if r.Outcome != Denied || r.From.IsUnknownPod() || r.To.IsUnknownPod() {
		return false
	}
	return r.Review == "" || r.Review == ReviewOpen
}

// DeniedAtOtherEnd returns the row that the other end would record if it denied the call.
func (r Row) DeniedAtOtherEnd(rule string, review Review) Row {
	r.Ingress = !r.Ingress
	r.Outcome = Denied
	r.Review = review
	r.Example.Rule = rule
	r.Open, r.OpenDirect = false, false
	return r
}

// IsSilent reports whether a node is still in the cluster, although its rows are missing or out of date.
func (n Coverage) IsSilent() bool { return n.Problem != "" && !n.Gone }

// MayLackAnEnd reports whether a pod of the cluster may run on a node whose rows the record lacks.
func (r *Record) MayLackAnEnd() bool {
	isLost := func(n Coverage) bool { // a node that has only lost its agent's pod counts as departed too
		return n.IsSilent() || (n.Problem != "" && r.Until.Sub(n.Left) <= DenialLifetime)
	}
	return len(r.Nodes) == 1 || slices.ContainsFunc(r.Nodes, isLost)
}

// UnreviewedDenials returns the newest denials without a review, and the later calls that their clients' namespaces have
// made to the same ports. Each of the two takes up to maxBytes, as Set.Bytes measures it.
func (r *Record) UnreviewedDenials(maxBytes int) *Record {
	type use struct {
		namespace string
		port      uint16
	}
	rows := slices.Clone(r.Rows())
	slices.SortFunc(rows, func(a, b *Row) int { return b.Last.Compare(a.Last) })

	part := &Record{Until: r.Until}
	denied := map[use]time.Time{} // the oldest
	for _, row := range rows {
		if row.Review == "" && row.StillDenied() && part.Bytes() < maxBytes {
			part.Add(*row)
			denied[use{row.From.Namespace(), row.Port}] = row.Last
		}
	}

	for _, row := range rows {
		oldest, isAsked := denied[use{row.From.Namespace(), row.Port}]
		if isAsked && row.Outcome != Denied && row.Last.After(oldest) && part.Bytes() < 2*maxBytes {
			part.Add(*row)
		}
	}
	return part
}
