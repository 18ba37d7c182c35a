package lint

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// peerCluster is a cluster whose pods the linted one imports.
type peerCluster struct {
	name    string
	given   bool
	partial bool
	pods    podSet
}

// peerClustersOf returns nil for a world without a mesh.
func peerClustersOf(mesh *simulate.Sketch) (out []peerCluster) {
	if mesh == nil {
		return nil
	}

	for _, s := range mesh.Peers {
		if !mesh.Imports(s.Cluster) {
			continue
		}
		s.Filter = s.IdentityFilter()
		var pods []simulate.Pod
		for _, p := range s.Pods {
			pods = append(pods, s.Pod(p))
		}
		out = append(out, peerCluster{name: s.Cluster, given: true, partial: s.Partial || len(pods) == 0, pods: newPodSet(pods)})
	}

	for _, name := range mesh.Joined {
		if !slices.ContainsFunc(out, func(c peerCluster) bool { return c.name == name }) {
			out = append(out, peerCluster{name: name})
		}
	}
	return out
}

func clusterPart(s labels.Selector) []labels.Requirement {
	return slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool { return r.Key != labels.KeyCluster })
}

// maySelectIn reports whether a selector admits the name of a cluster.
func maySelectIn(cluster string, s labels.Selector) bool {
	return !slices.ContainsFunc(clusterPart(s), func(r labels.Requirement) bool { return !r.Accepts(cluster, true) })
}

// peerInMesh checks a selector against the other clusters. It reports false if only the own cluster's pods can satisfy it.
func (l *linter) peerInMesh(p part, r *types.Rule, i int, s labels.Selector) bool {
	if l.world.Mesh == nil {
		return false
	}
	path := p.peerPath(r, i)
	l.unknownClusters(p, path, s)

	var asked []string
	partial := false
	for _, c := range l.peers {
		if !maySelectIn(c.name, s) {
			continue
		}
		if !c.given || len(podPart(s)) == 0 || c.pods.any(s) {
			l.unseen[r.Ref.Key()] = true
			l.selectsPeers[s.Key()] = true
			return true
		}
		asked = append(asked, c.name)
		partial = partial || c.partial
	}
	if maySelectIn(l.cluster, s) {
		return false
	}

	l.dead[r.Ref.Key()] = true
	if asked != nil {
		reason := "no pod of " + strings.Join(asked, " or ") + " has " + describe(append(podPart(s), namespacePart(s)...)) + ", so the peer matches nobody"
		l.outside[reason] = partial
		l.report(p, NoPeer, path, "correct the labels, or add a Pod with them to that cluster's folder", "%s", reason)
	}
	return true
}

func (l *linter) unknownClusters(p part, path string, s labels.Selector) {
	known := []string{l.cluster}
	for _, c := range l.peers {
		known = append(known, c.name)
	}

	for _, r := range clusterPart(s) {
		for _, name := range r.Values {
			if !r.Operator.ComparesPart() && !slices.Contains(known, name) {
				l.report(p, unknownCluster, path, "correct the name"+l.meant(name, known)+", add its WeirPeer, or give it with --peer or --cluster-name",
					"the cluster %q is neither this one, which is called %s, nor a peer that it has joined", name, l.cluster)
			}
		}
	}
}

// mesh runs the checks that need the verdicts of all clusters.
func (l *linter) mesh(opts k8s.Options) {
	if l.world.Mesh == nil || len(l.world.Mesh.Peers) == 0 {
		return
	}

	l.world.Mesh = new(withoutSwitch(*l.world.Mesh))

	// Where two ends have one address, the commands that judge say so.
	if joined, err := clusterOf(*l.world.Mesh); err == nil {
		l.unevenServices(joined)
		l.deniesBeforeJoin(joined)
		l.deniesOfOwnCluster(joined, opts)
	} else {
		l.leftOut = append(l.leftOut, "the clusters were not judged together (WL305, WL306): "+err.Error())
	}
}

// withoutSwitch leaves out the emergency switch of each cluster.
func withoutSwitch(s simulate.Sketch) simulate.Sketch {
	s.Policies = allowall.Without(s.Policies)
	s.Peers = slices.Clone(s.Peers)
	for i, peer := range s.Peers {
		s.Peers[i] = withoutSwitch(peer)
	}
	return s
}

func clusterOf(s simulate.Sketch) (*simulate.Cluster, error) {
	w, err := s.World()
	if err != nil {
		return nil, err
	}
	return simulate.New(w, nil)
}

// deniesBeforeJoin finds the denies that stopped a peer's pods as outside addresses.
func (l *linter) deniesBeforeJoin(joined *simulate.Cluster) {
	apart := *l.world.Mesh
	apart.Joined = []string{}
	l.reportLapsed(apart, joined, "it matches outside addresses, which a peer's pods are not")
}

// deniesOfOwnCluster finds the denies that would stop a peer's pods if their selectors did not mean the own cluster.
func (l *linter) deniesOfOwnCluster(joined *simulate.Cluster, opts k8s.Options) {
	opts.ClusterName = ""
	unlimited := map[string][]types.Peer{}
	for _, p := range l.parts {
		translated, _ := k8s.Translate(*p.object, opts) // it has been translated before
		for _, policy := range translated.Policies {
			for _, r := range policy.Rules {
				unlimited[r.Ref.Key()] = r.Peers
			}
		}
	}

	wide := *l.world.Mesh
	wide.Policies = slices.Clone(wide.Policies)
	for i, p := range wide.Policies {
		widened := *p
		widened.Rules = slices.Clone(p.Rules)
		for j, r := range widened.Rules {
			if peers, ok := unlimited[r.Ref.Key()]; ok && r.Verdict == types.Deny {
				widened.Rules[j].Peers = peers
			}
		}
		wide.Policies[i] = &widened
	}
	l.reportLapsed(wide, joined, "a selector that names no cluster means only this one")
}

// reportLapsed reports each deny that stops a connection in a variant of the mesh, but not in the real one.
func (l *linter) reportLapsed(variant simulate.Sketch, joined *simulate.Cluster, why string) {
	if !l.anyRule(func(r *types.Rule) bool { return r.Verdict == types.Deny }) {
		return
	}
	stricter, err := clusterOf(variant)
	if err != nil {
		return // it has the ends of joined
	}
	d, _ := simulate.Diff(stricter, joined, simulate.Query{}) // only a query can fail

	const fix = "to cover them, deny the entity cluster-mesh or a selector with " + labels.KeyCluster
	for _, p := range l.parts {
		for _, r := range p.rules {
			i := slices.IndexFunc(d.Changes, func(c simulate.Change) bool {
				return r.Verdict == types.Deny && c.Risk != simulate.Closed && slices.Contains(c.Old.Rules, r.Ref.String())
			})
			if i >= 0 && !l.reported(p, p.rulePath(r)) {
				c := d.Changes[i]
				l.report(p, denyMissesPeer, p.rulePath(r), fix, "the rule does not stop %s from reaching %s on %s, because %s",
					spell.FirstFew(c.From, 2), spell.FirstFew(c.To, 2), c.Ports, why)
			}
		}
	}
}
