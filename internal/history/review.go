package history

import (
	"slices"
	"time"
)

// DenialLifetime is how long a denial stays open after its last attempt.
const DenialLifetime = time.Hour

// Review is what an agent says about a denied row when it judges it again. Empty: no agent has done so.
type Review string

// The results of a review. All but the last close the denial.
const (
	ReviewGone       Review = "gone"        // no further such call is expected, because an end has left
	ReviewUnknownPod Review = "unknown-pod" // an end had the address of a pod, but no known pod had it
	ReviewAllowed    Review = "allowed"     // the next attempt passes this end
	ReviewDenyRule   Review = "deny-rule"   // somebody has written a rule that denies it
	ReviewOpen       Review = "open"
)

// Merge returns the review that counts if two nodes, or two rows of a connection, disagree.
func (r Review) Merge(o Review) Review {
	order := []Review{ReviewGone, ReviewUnknownPod, ReviewAllowed, ReviewDenyRule, ReviewOpen}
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
