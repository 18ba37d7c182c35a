package folder

import (
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// Outside reads a file of outside hosts; a missing file means that there are none.
func Outside(path string) (hosts []simulate.SketchedHost, err error) {
	read, err := manifest.Outside(path)
	for _, h := range read {
		host := simulate.SketchedHost{Host: simulate.Host{Name: h.Name, Addrs: h.Addrs}}
		for _, p := range h.Ports {
			host.Ports = append(host.Ports, simulate.Port(p))
		}
		hosts = append(hosts, host)
	}
	return hosts, err
}
