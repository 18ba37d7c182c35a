package filesource

import (
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/workload"
)

// breaksServices returns, as errors, the tolerated mistakes that would replace a working Service
// or one of its slices, or a good egress policy. Their file then stays at its last good version.
func (l *look) breaksServices(c *manifest.Contents) (out []source.Problem) {
	for _, id := range c.Order {
		if p, wrong := c.Tolerated[id]; wrong && l.balanced()[id] {
			p.Warning, p.NotTaken = false, false
			out = append(out, p)
		}
	}
	return out
}

// balancedIDs returns the ids of the Services in force that have a cluster IP, and of their
// slices. Objects with a mistake are left out. Egress policies count like such Services.
func (s *Source) balancedIDs() map[string]bool {
	ids := map[string]bool{}
	var all []*workload.EndpointSlice
	for _, e := range s.entries(s.folders, nil) {
		c := ptr.Deref(e.contents, manifest.Contents{})
		all = append(all, c.Slices...)
		for id, p := range c.Policies {
			if _, closed := c.Tolerated[id]; p.Object.Kind == egress.Kind && !closed {
				ids[id] = true
			}
		}
		for _, v := range c.Services {
			if len(v.ClusterIPs) > 0 && v.Problem == "" && v.Invalid == "" {
				ids[manifest.ServiceID(v)] = true
			}
		}
	}
	for _, v := range all {
		if v.Problem == "" && ids[manifest.ServiceID(&workload.Service{Namespace: v.Namespace, Name: v.Service})] {
			ids[manifest.SliceID(v)] = true
		}
	}
	return ids
}
