package checks

import (
	"context"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// The kinds of the Admin and Baseline tiers.
const (
	adminKind    = "AdminNetworkPolicy"
	baselineKind = "BaselineAdminNetworkPolicy"
	clusterKind  = "ClusterNetworkPolicy"
)

var allTierKinds = []string{adminKind, baselineKind, clusterKind}

var releaseTag = regexp.MustCompile(`:v?(\d+\.\d+)[^/]*$`)

// tierKindsOfCalico goes by the image's tag, because a ClusterRole may grant more than the program reads.
func tierKindsOfCalico(pod corev1.PodSpec) (read []string, isKnown bool) {
	var tag []string
	if i := slices.IndexFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == "calico-node" }); i >= 0 {
		tag = releaseTag.FindStringSubmatch(pod.Containers[i].Image)
	}

	switch {
	case tag == nil:
		return nil, false
	case olderThan(tag[1], "3.29"):
		return nil, true
	case olderThan(tag[1], "3.30"):
		return []string{adminKind}, true
	case olderThan(tag[1], "3.32"):
		return []string{adminKind, baselineKind}, true
	}
	return []string{clusterKind}, true
}

// tierKindsOfReference is for kube-network-policies, which has an image for each version of the API.
func tierKindsOfReference(pod corev1.PodSpec) (read []string, isKnown bool) {
	hasImage := func(part string) bool {
		return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return strings.Contains(c.Image, part) })
	}

	switch {
	case hasImage("npa-v1alpha1"):
		return []string{adminKind, baselineKind}, true
	case hasImage("npa-v1alpha2"):
		return []string{clusterKind}, true
	}
	return nil, true
}

// knownTierKinds returns those that any engine is known to enforce.
func (c *cluster) knownTierKinds() (all []string) {
	for _, n := range c.engines() {
		read, _ := n.readTierKinds()
		all = append(all, read...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (c *cluster) engines() []neighbour {
	return slices.DeleteFunc(slices.Clone(c.neighbours), func(n neighbour) bool { return !n.isEngine() })
}

func (n neighbour) isEngine() bool { return n.enforces != nil && n.enforces(n.pod) }

func (n neighbour) readTierKinds() (read []string, isKnown bool) {
	if n.tierKinds == nil {
		return nil, true
	}
	return n.tierKinds(n.pod)
}

// addTierKinds gives the engine the kinds that all its pods enforce. If only some do, or an image does not tell, a kind
// that is in use gets a doubt.
func (c *cluster) addTierKinds(ctx context.Context, engine *otherengine.Engine) {
	for _, name := range allTierKinds {
		byAll, byAny := true, false
		for _, n := range c.engines() {
			read, isKnown := n.readTierKinds()
			byAll = byAll && slices.Contains(read, name)
			byAny = byAny || slices.Contains(read, name) || !isKnown
		}

		switch {
		case byAny && byAll:
			engine.Kinds = append(engine.Kinds, name)
		case byAny && c.mayHave(ctx, pathsOf(kinds.Named(name))...):
			engine.Doubts = append(engine.Doubts, engine.Name+" may enforce the kind "+name+" too, which Weir's verdicts leave out")
		}
	}
}

func pathsOf(kind kinds.Kind) (paths []string) {
	for _, version := range kind.Versions {
		paths = append(paths, kind.Path(version))
	}
	return paths
}
