package folder

import (
	"cmp"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// addMesh gives a sketch the names of its WeirPeers, and the Services that it shares.
func addMesh(s *simulate.Sketch, leftOut []LeftOut) {
	for _, l := range leftOut {
		d := l.Document
		global, shared := meshapi.SharingOf(d)
		switch {
		case l.Refused:
		case meshapi.IsPeer(d):
			s.Joined = append(s.Joined, d.Name)
		case global || meshapi.IsExport(d):
			if s.Sharing == nil {
				s.Sharing = map[string]simulate.Sharing{}
			}
			key := cmp.Or(d.Namespace, d.DefaultNamespace, "default") + "/" + d.Name
			was := s.Sharing[key]
			s.Sharing[key] = simulate.Sharing{Global: was.Global || global, Shared: was.Shared || shared, Exported: was.Exported || !global}
		}
	}
}

// member returns the i-th cluster of a mesh, which begins with the folder's own, and its part of the folder's sketch.
func (f *Folder) member(i int) (*Folder, *simulate.Sketch) {
	if i == 0 {
		return f, &f.Sketch
	}
	return f.Peers[i-1], &f.Sketch.Peers[i-1]
}

// inEachCluster joins what a comparison finds in the folders and in each of their peers.
func inEachCluster[T any](old, now *Folder, compare func(old, now *Folder) []T) []T {
	found := compare(old, now)
	for i := range min(len(old.Peers), len(now.Peers)) {
		found = append(found, compare(old.Peers[i], now.Peers[i])...)
	}
	return found
}
