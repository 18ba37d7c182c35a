package lbmap

import (
	"errors"
	"fmt"

	"github.com/weirnet/weir/pkg/bpf"
)

// Repair reverts changes by other programs. It returns the numbers of entries that it has read
// and of differences. A frontend with damaged backends loses them until its next Set.
func (m *Maps) Repair() (read, damaged int, err error) {
	services, backends := map[addr]service{}, map[backendKey]addr{}
	err = bpf.Each(m.services, func(k addr, v service) { services[k] = v })
	if err == nil && len(m.written) > 0 {
		err = bpf.Each(m.backends, func(k backendKey, v addr) { backends[k] = v })
	}
	if err != nil {
		return 0, 0, err
	}
	repaired := func(failure error) { damaged, err, m.dirty = damaged+1, errors.Join(err, failure), true }
	for k := range services {
		if _, ours := m.written[k]; !ours {
			repaired(m.services.Delete(&k))
		}
	}
	for k, want := range m.written {
		var run []backendKey
		var found []addr
		for i := range want.Count {
			run = append(run, backendKey{want.Run, i, k})
			found = append(found, backends[run[i]])
		}
		switch {
		case want.Run == 0: // it waits for Set
		case numberOf(found) != want.Run:
			m.written[k] = service{Owner: want.Owner}
			repaired(bpf.Delete(m.backends, run))
		case services[k] != want:
			repaired(m.services.Put(&k, &want))
		}
	}
	var id uint32
	if m.hasTable && (m.flows.Lookup(uint32(0), &id) != nil || m.hairpins.Lookup(uint32(0), &id) != nil) {
		m.hasTable = false
		repaired(m.makeTables())
	}
	if err != nil {
		err = fmt.Errorf("repair the maps of Services: %w", err)
	}
	return len(services) + len(backends), damaged, err
}
