package folder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Inferred ends the name of a pod or namespace that was made from a selector.
const Inferred = "~"

// InferPods adds a pod for each selector of the policies that matches no known pod, if the
// folders may lack that pod. All folders get the same ones, so that they can be compared, but the second
// of two gets none in a namespace that it has retired. It returns their number.
func InferPods(folders ...*Folder) (n int) {
	if len(folders) == 0 {
		return 0
	}

	for i := range 1 + len(folders[0].Peers) {
		var members []*Folder
		var sketches []*simulate.Sketch
		partial := false
		for _, f := range folders {
			read, s := f.member(i)
			members = append(members, read)
			sketches = append(sketches, s)
			partial = partial || read.Partial
		}
		if !partial {
			continue
		}

		selectors := selectorsFor(sketches[0].Cluster, folders)
		n += inferPods(sketches, slices.DeleteFunc(selectors, func(s labels.Selector) bool { return isForKnownPods(s, members) }))
		if len(members) == 2 {
			retired := retiredNamespaces(members[0], members[1])
			sketches[1].Pods = slices.DeleteFunc(sketches[1].Pods, func(p simulate.SketchedPod) bool { return retired[p.Namespace] })
		}
	}
	return n
}

// isForKnownPods reports whether the versions of a cluster have the pods that a selector is meant for.
// If it matches none of them it is broken, and a made-up pod would hide that.
func isForKnownPods(s labels.Selector, versions []*Folder) bool {
	wanted, _ := example(s)
	misses := func(f *Folder) bool {
		pod, _ := f.missedPod(s)
		return pod != ""
	}
	mayLack := func(f *Folder) bool { return !f.HasAllPodsOf(wanted.Namespace) }
	return !slices.ContainsFunc(versions, mayLack) || slices.ContainsFunc(versions, misses)
}

// selectorsFor returns the selectors that may match the pods of a cluster.
func selectorsFor(cluster string, folders []*Folder) []labels.Selector {
	isMesh := len(folders[0].Peers) > 0

	var policies []*types.Policy
	for _, f := range folders {
		if isMesh {
			policies = append(policies, f.Sketch.MeshPolicies()...)
		} else {
			policies = append(policies, f.Sketch.Policies...)
		}
	}

	excludes := func(r labels.Requirement) bool {
		return isMesh && r.Key == labels.KeyCluster && !r.Accepts(cluster, true)
	}
	return slices.DeleteFunc(podSelectors(policies), func(s labels.Selector) bool { return slices.ContainsFunc(s.Requirements(), excludes) })
}

// inferPods is InferPods for the versions of one cluster.
func inferPods(sketches []*simulate.Sketch, selectors []labels.Selector) int {
	in := inference{
		sketch: simulate.Sketch{Cluster: sketches[0].Cluster, Namespaces: map[string]map[string]string{}},
		names:  map[string]int{},
	}
	for _, s := range sketches {
		maps.Copy(in.sketch.Namespaces, s.Namespaces)
	}

	// The labels of a pod include those of its namespace, so this needs the namespaces of all folders.
	for _, s := range sketches {
		for _, p := range s.Pods {
			in.known = append(in.known, in.labelsOf(p))
		}
		for _, p := range s.HostPods {
			in.known = append(in.known, in.labelsOf(p.SketchedPod))
		}
	}

	index := labels.NewSelectorIndex(selectors)
	hasPod := make([]bool, len(selectors))
	matched := 0 // of in.known, which grows
	for i, s := range selectors {
		for _, pod := range in.known[matched:] {
			for j := range index.UnsortedCandidates(pod) {
				hasPod[j] = hasPod[j] || selectors[j].Matches(pod)
			}
		}
		matched = len(in.known)

		if !hasPod[i] {
			in.add(s)
		}
	}
	slices.SortFunc(in.sketch.Pods, func(a, b simulate.SketchedPod) int { return strings.Compare(a.Key(), b.Key()) })

	for _, s := range sketches {
		s.Pods = slices.Concat(s.Pods, in.sketch.Pods)
		s.Partial = true
		for name, l := range in.sketch.Namespaces {
			if strings.HasSuffix(name, Inferred) {
				s.Namespaces[name] = l
			}
		}
	}
	return len(in.sketch.Pods)
}

// podSelectors returns each selector once. Those that name both a namespace and labels come
// first, because their pods often satisfy the others; subjects come before peers.
func podSelectors(policies []*types.Policy) []labels.Selector {
	var subjects, peers []labels.Selector
	for _, p := range policies {
		subjects = append(subjects, p.Subject)
		for _, r := range p.Rules {
			for _, peer := range r.Peers {
				if peer.Labels != nil && peer.Name == "" && peer.Entity == "" {
					peers = append(peers, *peer.Labels)
				}
			}
		}
	}
	slices.SortStableFunc(subjects, func(a, b labels.Selector) int { return len(a.Requirements()) - len(b.Requirements()) })

	var byVagueness [4][]labels.Selector
	seen := map[string]bool{}
	for _, s := range slices.Concat(subjects, peers) {
		for _, one := range alternatives(s) {
			if seen[one.Key()] {
				continue
			}
			seen[one.Key()] = true
			rank := vagueness(one)
			byVagueness[rank] = append(byVagueness[rank], one)
		}
	}
	return slices.Concat(byVagueness[:]...)
}

// vagueness ranks a selector from 0 to 3. A lack of labels counts more than a lack of a namespace.
func vagueness(s labels.Selector) int {
	p, _ := example(s)

	rank := 0
	if len(p.Labels) == 0 && p.ServiceAccount == "" {
		rank += 2
	}
	if p.Namespace == "" {
		rank++
	}
	return rank
}

// alternatives returns a selector for each value of the first requirement that lists several.
func alternatives(s labels.Selector) (out []labels.Selector) {
	all := s.Requirements()
	i := slices.IndexFunc(all, func(r labels.Requirement) bool { return r.Operator == labels.In && len(r.Values) > 1 })
	if i < 0 {
		return []labels.Selector{s}
	}

	for _, value := range all[i].Values {
		one := slices.Clone(all)
		one[i].Values = []string{value}
		out = append(out, labels.NewSelector(one...))
	}
	return out
}

// example returns a pod and labels of its namespace that have just what a selector asks for.
func example(s labels.Selector) (p simulate.SketchedPod, namespace map[string]string) {
	p.Labels = map[string]string{}
	namespace = map[string]string{}

	for _, r := range s.Requirements() {
		key, ofNamespace := strings.CutPrefix(r.Key, labels.KeyNamespaceLabels+".")
		asksForLabel := r.Operator.Demands()
		if !asksForLabel || key == labels.KeyCluster {
			continue
		}

		value := cmp.Or(r.Values...)
		switch {
		case r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName:
			p.Namespace = cmp.Or(p.Namespace, value)
		case ofNamespace:
			namespace[key] = cmp.Or(namespace[key], value)
		case key == labels.KeyServiceAccount:
			p.ServiceAccount = value
		default:
			p.Labels[key] = cmp.Or(p.Labels[key], value)
		}
	}
	return p, namespace
}

type inference struct {
	sketch simulate.Sketch // with only the new pods
	known  []labels.LabelArray
	names  map[string]int // how often each was wanted
}

func (in *inference) labelsOf(p simulate.SketchedPod) labels.LabelArray {
	return labels.PodLabels(labels.Pod{
		Namespace:       p.Namespace,
		ServiceAccount:  p.ServiceAccount,
		Cluster:         in.sketch.Cluster,
		Labels:          p.Labels,
		NamespaceLabels: in.sketch.Namespaces[p.Namespace],
	})
}

// add makes a pod for a selector, unless none can match, as for a selector of nodes.
func (in *inference) add(s labels.Selector) {
	p, wanted := example(s)
	fits := func(namespace string) bool {
		p.Namespace = namespace
		return s.Matches(in.labelsOf(p))
	}

	// The search for a known namespace leaves the one that fits in p.
	switch {
	case p.Namespace != "":
	case len(wanted) == 0:
		p.Namespace = "any" + Inferred
	case !slices.ContainsFunc(slices.Sorted(maps.Keys(in.sketch.Namespaces)), fits):
		p.Namespace = in.unique("", nameFrom(wanted))
		in.sketch.Namespaces[p.Namespace] = wanted
	}
	if !fits(p.Namespace) {
		return
	}

	p.Name = in.unique(p.Namespace, cmp.Or(nameFrom(p.Labels), p.ServiceAccount, "any"))
	p.Replicas = true
	in.sketch.Pods = append(in.sketch.Pods, p)
	in.known = append(in.known, in.labelsOf(p))
}

func (in *inference) unique(namespace, name string) string {
	key := namespace + "/" + name
	in.names[key]++
	if in.names[key] > 1 {
		return in.unique(namespace, fmt.Sprint(name, "-", in.names[key]))
	}
	return name + Inferred
}

// nameFrom joins the values of labels, the application's name first. A switch is named by its key.
func nameFrom(l map[string]string) string {
	var parts []string
	for _, key := range slices.Concat([]string{"app.kubernetes.io/name", "app", "k8s-app"}, slices.Sorted(maps.Keys(l))) {
		value, ok := l[key]
		if slices.Contains([]string{"", "true", "allow", "enabled"}, value) {
			value = key[strings.LastIndex(key, "/")+1:]
		}
		if ok && !slices.Contains(parts, value) {
			parts = append(parts, value)
		}
	}
	return strings.Join(parts, "-")
}
