package folder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (p Peer) nameForPeer(other Peer) string { return cmp.Or(p.Calls[other.Name], other.Name) }

// nameFor returns what the peer calls the folder's cluster; "" if it names no cluster that this could be.
func (p Peer) nameFor(f *Folder, hint string, peers []Peer) (string, error) {
	object := weirPeer(f, p.Name)
	if name := cmp.Or(p.Calls[""], object.KnownAs, object.JoinedAs); name != "" {
		return name, nil
	}

	theirs := p.Folder.Sketch
	isAnother := func(name string) bool {
		return name == theirs.Cluster || name == p.Name || slices.Contains(f.Sketch.Joined, name) ||
			slices.ContainsFunc(peers, func(other Peer) bool { return name == p.nameForPeer(other) })
	}

	// Its WeirPeers are all that it has joined, so the only one that is left must be this cluster.
	candidates := slices.Clone(theirs.Joined)
	if candidates == nil {
		candidates = namedClusters(theirs.Policies)
	}
	candidates = slices.DeleteFunc(candidates, isAnother)

	for _, name := range []string{f.Sketch.Cluster, hint} {
		if slices.Contains(candidates, name) {
			return name, nil
		}
	}
	if len(candidates) == 0 || (len(candidates) == 1 && theirs.Joined != nil) {
		return cmp.Or(candidates...), nil
	}
	return "", fmt.Errorf("the peer %s names %s, and nothing says whether that is this cluster; give its name for this cluster with --known-as",
		p.Name, spell.Printable(strings.Join(candidates, " and ")))
}

// namedClusters returns the clusters that the rules of policies name, sorted.
func namedClusters(policies []*types.Policy) (names []string) {
	for _, p := range policies {
		for _, r := range p.Rules {
			for _, peer := range r.Peers {
				if peer.Labels == nil {
					continue
				}
				for requirement := range peer.Labels.All() {
					if requirement.Key == labels.KeyCluster {
						names = append(names, requirement.Values...)
					}
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
