package announce

import (
	"reflect"

	"github.com/weirnet/weir/pkg/service/speaker"
)

// KeepEgress makes the egress groups of the former agent last until OfferEgress, as their rules in the kernel do.
// Without this call, the speaker drops them. A nil Speaker does nothing.
func (s *Speaker) KeepEgress() {
	if s == nil {
		return
	}
	former := speaker.OpenFile[speaker.Served](s.dir, speaker.ServedFile)
	_, _ = former.Read() // a damaged file has no groups

	s.mu.Lock()
	defer s.mu.Unlock()
	s.served.Egress = former.Content.Egress
}

// OfferEgress takes the groups whose rules were just written. A nil Speaker does nothing.
func (s *Speaker) OfferEgress(groups []speaker.EgressGroup) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = s.changed || !reflect.DeepEqual(groups, s.served.Egress)
	s.served.Egress = groups
}

// Gateways returns the gateways that the speaker has named last, and whether it still runs. The caller must not change the map.
func (s *Speaker) Gateways() (_ map[string]string, running bool) {
	if s == nil {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.status.Read() // Run warns of an error, and the file ages meanwhile
	return s.status.Content.Gateways, s.status.Fresh() && !s.status.Content.Stopped
}
