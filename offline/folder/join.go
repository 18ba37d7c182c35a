package folder

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/source"
)

// Peer is another cluster.
type Peer struct {
	Name   string // by which the own cluster knows it
	Folder *Folder
	// Calls holds the names that it is known to have for other peers, by their Name. The own cluster has the empty key.
	Calls map[string]string
}

// JoinPeers adds the peers to a folder. hint is a name that they may have for its cluster, such as that of its directory.
func JoinPeers(f *Folder, hint string, peers ...Peer) error {
	for _, p := range peers {
		if p.Name == f.Sketch.Cluster {
			return fmt.Errorf("the peer %s has the name of the cluster itself; give it the name of its WeirPeer, or correct --cluster-name", p.Name)
		}

		knownAs, err := p.nameFor(f, hint, peers)
		if err != nil {
			return err
		}
		names := map[string]string{}
		for _, other := range peers {
			if other.Name != p.Name {
				names[p.nameForPeer(other)] = other.Name
			}
		}
		names[knownAs] = f.Sketch.Cluster

		sketch := p.Folder.Sketch
		sketch.AnswerTo(p.Name)
		f.Sketch.AnswerTo(knownAs)
		usePodCIDRs(&sketch, weirPeer(f, p.Name))
		usePodCIDRs(&f.Sketch, weirPeer(p.Folder, knownAs))

		f.Sketch = f.Sketch.WithPeer(p.Name, sketch, names)
		f.Peers = append(f.Peers, p.Folder)
		f.Gaps = append(f.Gaps, p.Folder.Gaps...)
	}
	return nil
}

// weirPeer returns the zero value if the folder has no such object.
func weirPeer(f *Folder, name string) meshapi.PeerVerdicts {
	for _, l := range f.LeftOut {
		if meshapi.IsPeer(l.Document) && l.Document.Name == name {
			return meshapi.PeerOf(l.Document)
		}
	}
	return meshapi.PeerVerdicts{}
}

// usePodCIDRs gives a cluster without ranges of its own those that another one has for it.
func usePodCIDRs(s *simulate.Sketch, from meshapi.PeerVerdicts) {
	if len(s.PodRanges) > 0 {
		return
	}
	for _, prefix := range from.PodCIDRs {
		s.PodRanges = append(s.PodRanges, simulate.PodRange{Prefix: prefix})
	}
}

// AlignPeers prepares two sides for a comparison. If a cluster has WeirPeer objects on only one of them, it has joined
// nobody on the other. So the first of these objects shows as a join, and the loss of the last as a leave.
func AlignPeers(old, now *Folder) {
	align := func(a, b *simulate.Sketch) {
		if a.Joined != nil || b.Joined != nil {
			a.Joined = append([]string{}, a.Joined...)
			b.Joined = append([]string{}, b.Joined...)
		}
	}

	for i := range min(len(old.Sketch.Peers), len(now.Sketch.Peers)) {
		align(&old.Sketch, &now.Sketch)
		align(&old.Sketch.Peers[i], &now.Sketch.Peers[i])
	}
}

// HasPolicy reports whether a cluster or one of its peers has a policy.
func HasPolicy(s simulate.Sketch) bool {
	return len(s.Policies) > 0 || slices.ContainsFunc(s.Peers, HasPolicy)
}

// PeersNotGiven returns the names of a cluster's WeirPeers that are not among its sketch's peers.
func PeersNotGiven(s simulate.Sketch) []string {
	return slices.DeleteFunc(slices.Clone(s.Joined), func(name string) bool {
		return slices.ContainsFunc(s.Peers, func(p simulate.Sketch) bool { return p.Cluster == name })
	})
}

// PeerWarnings names each peer of PeersNotGiven.
func PeerWarnings(f *Folder) (out []source.Problem) {
	for _, name := range PeersNotGiven(f.Sketch) {
		text := fmt.Sprintf("connections with the peer %q are not judged; give --peer %[1]s=PATH", name)
		out = append(out, source.Problem{File: f.Path, Warning: true, Text: text})
	}
	return out
}
