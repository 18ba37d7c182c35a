package ui

import (
	"cmp"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/traffic"
	"github.com/weirnet/weir/pkg/hubble/wire"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// pastDenial is what the rows of an edge say about its denials.
type pastDenial struct {
	review history.Review
	isOpen bool // weir flows denied lists it
}

// closedNotes say why a denied edge needs no action.
var closedNotes = map[history.Review]string{
	history.ReviewGone:       "was denied; a workload is gone",
	history.ReviewUnknownPod: "was denied; no known pod or node",
	history.ReviewDenyRule:   "by a deny rule",
	history.ReviewOpen:       "denied over an hour ago",
}

// anyPort returns the key under which the ranges of a pair are listed. The rings have their ports one by one.
func anyPort(key edgeKey) edgeKey {
	key[4] = ""
	return key
}

// noteDenial enters a row under the key of an edge.
func (s *snapshot) noteDenial(key edgeKey, r *history.Row) {
	if r.Outcome != history.Denied {
		return
	}

	review := cmp.Or(r.Review, history.ReviewUnknownPod)
	if r.StillDenied() {
		review = history.ReviewOpen
	}

	// A time from the menu acts like --since of weir flows denied.
	isRecent := s.span != "" || s.Until.Sub(r.Last) <= history.DenialLifetime
	isOpen := r.StillDenied() && isRecent

	keys := []edgeKey{key}
	if r.LastPort != 0 {
		keys = append(keys, anyPort(key))
	}
	for _, key := range keys {
		known := s.denials[key]
		s.denials[key] = pastDenial{known.review.Merge(review), known.isOpen || isOpen}
	}
}

// closeDenials counts the denials of connections that work by now as allowed. For the other denied edges that need no
// action, it returns the reasons by their field Flow.
func (s *snapshot) closeDenials(edges wire.Map) map[string]string {
	notes := map[string]string{}
	for key, e := range edges {
		d := cmp.Or(s.denials[key], s.denials[anyPort(key)])
		if e.Denied > 0 && d.review == "" && s.hasRenamed(e) {
			notes[e.Flow] = "was denied before its pod had a name"
		}
		if e.Denied == 0 || d.review == "" || d.isOpen {
			continue
		}

		lacksPeer := d.review == history.ReviewGone || d.review == history.ReviewUnknownPod
		deniedAgain := e.Time.AsTime().After(s.Until)

		// A denial after the record outdates its review. Only a missing peer or a deny rule explains that one too.
		if deniedAgain && !lacksPeer && d.review != history.ReviewDenyRule {
			continue
		}

		works := d.review == history.ReviewAllowed || (lacksPeer && s.working[key] != "")
		if works {
			e.Allowed += e.Denied
			e.Denied = 0
			e.Flow = cmp.Or(s.working[key], e.Flow)
		} else {
			notes[e.Flow] = closedNotes[d.review]
		}
	}
	return notes
}

// hasRenamed reports whether the history has a pod of a ring's edge under another name. A flow is named only once,
// while a row gets its workload when the node learns it.
func (s *snapshot) hasRenamed(e *flowv1.Edge) bool {
	key := keyOf(e)
	isRenamed := func(c card) bool { return c.namespace != "" && !s.hasRows[c] }
	isInRecord := s.isWhole && !e.Time.AsTime().After(s.Until)
	return isInRecord && (isRenamed(clientOf(key)) || isRenamed(serverOf(key)))
}

// findWorking returns the name of an allowed row for each denied edge whose connection has also passed both ends.
func (s *snapshot) findWorking(connections []*traffic.Connection) map[edgeKey]string {
	if len(s.denials) == 0 {
		return nil
	}

	working := map[edgeKey]string{}
	for _, c := range connections {
		key := keyOf(s.edgeOf(&c.Row))
		if !c.Passed() || s.denials[key].review == "" {
			continue
		}
		row := rowAt(c, c.Outcomes[policytypes.Egress] == "")
		if name := s.nameOf(&row); s.rows[name] != nil {
			working[key] = name
		}
	}
	return working
}
