package sharing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// urgentSet is a set of this node without a number, for whose address the store has had other labels.
type urgentSet struct {
	set labels.LabelArray
	due time.Time // then the node withdraws the former entry
}

// noteUrgent finds the urgent sets among the rows, and returns the names of the overdue ones. s.mu is held.
func (s *Sharing) noteUrgent(rows []*endpoint.Row) (overdue map[string]bool) {
	overdue = map[string]bool{}
	urgent := map[string]urgentSet{}
	for _, r := range rows {
		e, ok := s.entry(r)
		u, known := s.urgent[e.Set]
		if !ok || s.numberOf(e.Set) != 0 || (!known && !s.hasOtherLabels(e)) {
			continue
		}

		if !known {
			u = urgentSet{set: r.Labels, due: time.Now().Add(numberWait)}
			s.urgent[e.Set] = u
			time.AfterFunc(numberWait, s.wakeWriters)
		}
		urgent[e.Set] = u
		if !time.Now().Before(u.due) {
			overdue[e.Set] = true
		}
	}
	s.urgent = urgent
	return overdue
}

// hasOtherLabels reports whether the store may have other labels for an address of an endpoint. s.mu is held.
func (s *Sharing) hasOtherLabels(e store.Endpoint) bool {
	return slices.ContainsFunc(e.Addresses, func(a netip.Addr) bool {
		return slices.ContainsFunc(s.visible[a], func(set string) bool { return set != e.Set })
	})
}
