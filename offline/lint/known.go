package lint

import (
	"iter"
	"net/netip"
	"slices"
	"sort"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
)

// known is the world in a form that thousands of policies can be asked of.
type known struct {
	pods, hostPods podSet
	spaces         []labels.LabelArray   // of the namespaces, as their pods have them
	spaceMatches   map[string]bool       // by the key of a selector's namespace part
	values         map[string][]string   // of a label's key, each once, as pods come
	around         map[bool]netip.Prefix // the smallest prefix around all pods' addresses, by whether they are IPv4
	addrs          []podAddr             // sorted
	filter         *labels.Filter        // the default one
	costs          map[string]string     // results of cost, by key
	nodes          map[netip.Addr]string
	system         []labels.LabelArray // pods that every cluster has, where nothing of their namespace is known
}

// alwaysThere are the namespaces that every cluster has, written down or not.
var alwaysThere = []string{"default", "kube-node-lease", "kube-public", kubeSystem}

const kubeSystem = "kube-system"

// systemPod is the labels of a pod of kube-system that has these.
func systemPod(own map[string]string) labels.LabelArray {
	return labels.PodLabels(labels.Pod{Namespace: kubeSystem, Labels: own})
}

// podAddr is an address and the place of its pod in the world.
type podAddr struct {
	netip.Addr
	pod int
}

func newKnown(w World) *known {
	k := &known{
		pods: newPodSet(w.Pods), hostPods: newPodSet(w.HostPods), spaceMatches: map[string]bool{}, values: map[string][]string{},
		around: map[bool]netip.Prefix{}, nodes: map[netip.Addr]string{}, filter: labels.DefaultFilter(), costs: map[string]string{},
	}
	for _, n := range w.Namespaces {
		k.spaces = append(k.spaces, labels.PodLabels(labels.Pod{Namespace: n.Name, NamespaceLabels: n.Labels}))
	}
	for _, name := range alwaysThere {
		if !slices.ContainsFunc(w.Namespaces, func(n Namespace) bool { return n.Name == name }) {
			k.spaces = append(k.spaces, labels.PodLabels(labels.Pod{Namespace: name}))
		}
	}
	in := labels.NewSelector(labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.In, Values: []string{kubeSystem}})
	if !k.pods.any(in) && !k.hostPods.any(in) {
		k.system = []labels.LabelArray{systemPod(map[string]string{"k8s-app": "kube-dns"})}
	}
	for i, p := range w.Pods {
		for _, a := range p.Addrs {
			k.addrs = append(k.addrs, podAddr{a, i})
			k.around[a.Is4()] = widen(k.around[a.Is4()], a)
		}
	}
	slices.SortFunc(k.addrs, func(a, b podAddr) int { return a.Compare(b.Addr) })
	for _, n := range w.Nodes {
		for _, a := range n.Addrs {
			if _, taken := k.nodes[a]; !taken {
				k.nodes[a] = n.Name
			}
		}
	}
	return k
}

// namespace reports whether a namespace that is known matches a selector's part
// about namespaces.
func (k *known) namespace(s labels.Selector) bool {
	part := labels.NewSelector(namespacePart(s)...)
	found, ok := k.spaceMatches[part.Key()]
	if !ok {
		found = slices.ContainsFunc(k.spaces, part.Matches)
		k.spaceMatches[part.Key()] = found
	}
	return found
}

// mayBeSystem reports whether a selector matches pods of kube-system that every
// cluster has, or speaks of that namespace alone, and nothing of it is known.
func (k *known) mayBeSystem(s labels.Selector) bool {
	if len(k.system) == 0 {
		return false
	}
	rest := labels.NewSelector(slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool { return r.Key == labels.KeyCluster })...)
	if slices.ContainsFunc(k.system, rest.Matches) {
		return true
	}
	part := labels.NewSelector(namespacePart(s)...)
	return part.Matches(systemPod(nil)) && slices.ContainsFunc(namespacePart(s), func(r labels.Requirement) bool {
		return r.Operator == labels.In && len(r.Values) == 1 && r.Values[0] == kubeSystem
	})
}

// inside returns the place of the last pod with an address in the prefix, and how
// many of the addresses lie there.
func (k *known) inside(p netip.Prefix) (pod, n int) {
	for _, a := range k.addrsIn(p) {
		pod, n = max(pod, a.pod), n+1
	}
	return pod, n
}

// addrsIn returns the addresses of pods in a prefix.
func (k *known) addrsIn(p netip.Prefix) []podAddr {
	p = p.Masked()
	first, _ := slices.BinarySearchFunc(k.addrs, p.Addr(), func(a podAddr, b netip.Addr) int { return a.Compare(b) })
	rest := k.addrs[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return !p.Contains(rest[i].Addr) })]
}

// podSet finds pods by their labels.
type podSet struct {
	pods    []simulate.Pod
	all     []int               // the places of the pods
	byLabel map[[2]string][]int // by key and value
	answers map[string]bool     // of any, by the key of the selector
}

func newPodSet(pods []simulate.Pod) podSet {
	s := podSet{pods: pods, byLabel: map[[2]string][]int{}, answers: map[string]bool{}}
	for i, p := range pods {
		s.all = append(s.all, i)
		for _, l := range p.Labels {
			at := [2]string{l.Key, l.Value}
			s.byLabel[at] = append(s.byLabel[at], i)
		}
	}
	return s
}

// any reports whether the selector matches one of the pods.
func (s podSet) any(sel labels.Selector) bool {
	found, ok := s.answers[sel.Key()]
	if !ok {
		found = slices.ContainsFunc(s.candidates(sel), func(i int) bool { return sel.Matches(s.pods[i].Labels) })
		s.answers[sel.Key()] = found
	}
	return found
}

// candidates returns the places of the pods that have the rarest label of a selector.
func (s podSet) candidates(sel labels.Selector) []int {
	few := s.all
	for _, r := range sel.Requirements() {
		if r.Operator != labels.In || len(r.Values) != 1 {
			continue
		}
		if have := s.byLabel[[2]string{r.Key, r.Values[0]}]; len(have) < len(few) {
			few = have
		}
	}
	return few
}

// matching yields the pods that a selector matches.
func (s podSet) matching(sel labels.Selector) iter.Seq[simulate.Pod] {
	return func(yield func(simulate.Pod) bool) {
		for _, i := range s.candidates(sel) {
			if sel.Matches(s.pods[i].Labels) && !yield(s.pods[i]) {
				return
			}
		}
	}
}
