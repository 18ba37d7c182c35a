package service

import (
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

// entriesForPods returns all that a Service has in the maps of pods. Source ranges come before their
// frontend, which admits nobody without them.
func entriesForPods(s *loadbalancer.Service) []loadbalancer.Frontend {
	entries := withDraining(s.Frontends)
	for _, f := range s.Exposed {
		if !f.IsGuarded() {
			continue
		}

		key, run := lbmap.RangesOf(f.Frontend, f.Clients)
		ranges := loadbalancer.Frontend{Frontend: key}
		for _, boundary := range run {
			ranges.Backends = append(ranges.Backends, loadbalancer.Backend{Addr: boundary})
		}
		entries = append(entries, ranges)
	}

	for _, f := range withDraining(s.Exposed) {
		f.Frontend = lbmap.AsExposed(f.Frontend)
		entries = append(entries, f)
	}
	return entries
}
