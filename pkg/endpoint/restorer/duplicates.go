package restorer

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/endpoint"
)

// setDuplicatesAside leaves each link one record: that of the endpoint which the kernel has on it.
func (s *Survey) setDuplicatesAside(k *kernel) {
	for _, h := range k.links {
		var numbers []uint16
		for i := range s.Records {
			if describes(&s.Records[i], h) {
				numbers = append(numbers, s.Records[i].ID)
			}
		}
		if len(numbers) < 2 {
			continue
		}

		running, _ := k.record(h)
		keep := numbers[max(0, slices.Index(numbers, running.ID))]
		s.Records = slices.DeleteFunc(s.Records, func(r endpoint.Record) bool {
			if r.ID == keep || !describes(&r, h) {
				return false
			}
			cause := fmt.Errorf("its link %s belongs to endpoint %d", h.Name, keep)
			s.Bad = append(s.Bad, endpoint.SetRecordAside(k.cfg.StateDir, r.ID, cause))
			return true
		})
	}
}

func describes(r *endpoint.Record, h link.Host) bool {
	return r.IfIndex == h.Index || r.HostInterface == h.Name
}
