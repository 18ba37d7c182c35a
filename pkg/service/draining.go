package service

import (
	"slices"

	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/types"
)

// withDraining adds the lists in which the programs find the terminating backends of UDP frontends.
// They come first, so that no flow misses its backend in both lists.
func withDraining(frontends []loadbalancer.Frontend) []loadbalancer.Frontend {
	var lists []loadbalancer.Frontend
	for _, f := range frontends {
		if f.Proto != types.ProtoUDP {
			continue
		}

		f.Proto = lbmap.ProtoDraining
		f.Backends = f.Backends.Draining()
		if len(f.Backends) == 0 {
			continue
		}
		if f.Outside != nil {
			f.Outside = &loadbalancer.Outside{Backends: f.Outside.Backends.Draining()}
		}
		lists = append(lists, f)
	}
	return slices.Concat(lists, frontends)
}
