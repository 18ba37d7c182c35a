package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	npapi "sigs.k8s.io/network-policy-api/apis/v1beta1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// apiServerService is in every cluster, written down or not.
const apiServerService = "default/kubernetes"

// selects checks what a policy selects among what is known.
func (l *linter) selects(p part) {
	if contradiction(p.policy.Subject) != "" {
		return
	}
	if ns := p.object.Namespace; ns != "" && len(l.world.Namespaces) > 0 && !l.namespaceExists(ns) {
		for _, r := range p.rules {
			l.dead[r.Ref.Key()] = true
		}
		l.report(p, NoNamespace, "metadata.namespace", "create the namespace or correct the name"+l.meant(ns, l.namespaceNames()),
			"the policy is in the namespace %q, which does not exist", ns)
		return
	}
	for _, m := range p.missing {
		if m.Parts.Service == apiServerService {
			continue
		}
		l.report(p, NoReference, m.Path, m.Parts.Fix, "%s: %s", m.Path, m.Parts.Cause)
	}
	if !p.misses(p.subjectPath()) {
		l.subject(p)
	}
	for _, r := range p.rules {
		for i, peer := range r.Peers {
			if peer.Labels != nil && p.misses(p.peerPath(r, i)) {
				l.dead[r.Ref.Key()] = true
			} else if peer.Labels != nil && peer.Name == "" && !namesReserved(*peer.Labels) && contradiction(*peer.Labels) == "" {
				l.peer(p, r, i, *peer.Labels)
			}
		}
	}
}

// namespaces finds those that have pods and no object, where others have one: then
// it is not that nobody wrote objects down.
func (l *linter) namespaces() {
	if !slices.ContainsFunc(l.world.Namespaces, func(n Namespace) bool { return !n.Implied }) {
		return
	}
	for _, n := range l.world.Namespaces {
		if n.Implied {
			l.found = append(l.found, Finding{Code: NoNamespaceObject, File: n.File, Line: n.Line,
				Reason: fmt.Sprintf("the namespace %s has pods but no Namespace object, so only selectors by its name (label kubernetes.io/metadata.name) match it", n.Name),
				Fix:    "add the Namespace object with its labels to the folder"})
		}
	}
}

func (l *linter) subject(p part) {
	s := p.policy.Subject
	if len(l.world.Pods)+len(l.world.HostPods) == 0 || namesReserved(s) || len(podPart(s)) == 0 || l.known.pods.any(s) || l.known.mayBeSystem(s) {
		return
	}
	field := p.subjectPath()
	for _, r := range p.rules {
		l.dead[r.Ref.Key()] = true
	}
	if l.known.hostPods.any(s) {
		for _, r := range p.rules {
			l.idle[r] = true
		}
		l.report(p, HostNetworkOnly, field, "run the pods without the host network, or remove the policy",
			"the selected pods use the network of their node, so the policy does not apply to them")
		return
	}
	const effect = "the policy selects no pod"
	if !l.reportFinished(p, NoSubject, field, s, effect) {
		l.reportUnmatched(p, NoSubject, field, s, effect)
	}
}

// peer reports a label selector that nothing known matches.
func (l *linter) peer(p part, r *types.Rule, i int, s labels.Selector) {
	if l.peerInMesh(p, r, i, s) {
		return
	}
	if len(l.world.Namespaces) > 0 && !l.known.namespace(s) {
		l.dead[r.Ref.Key()] = true
		l.unknownNamespace(p, p.peerPath(r, i), s)
		return
	}
	if l.known.pods.any(s) || (len(podPart(s)) == 0 && !l.known.hostPods.any(s)) {
		return
	}
	if l.known.mayBeSystem(s) {
		l.unseen[r.Ref.Key()] = true
		return
	}
	if l.known.hostPods.any(s) {
		l.dead[r.Ref.Key()] = true
		l.report(p, HostNetworkPeer, p.peerPath(r, i), l.instead(p, r), "the peer selects only pods that use the network of their node (%s); "+
			"their packets have the identity of the node, host or remote-node, so the peer does not match them", l.hostPodOf(s))
		return
	}
	if len(l.world.Pods) == 0 {
		return
	}
	l.dead[r.Ref.Key()] = true
	if l.reportFinished(p, NoPeer, p.peerPath(r, i), s, "the peer matches nobody") {
		return
	}
	own := labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.In, Values: []string{p.object.Namespace}}
	if rs := namespacePart(s); len(rs) == 1 && labels.NewSelector(rs...).Key() == labels.NewSelector(own).Key() {
		if where := l.namespacesOf(labels.NewSelector(podPart(s)...)); len(where) > 0 {
			fix := "add k8s:" + labels.KeyPodNamespace + ": " + where[0] + " to the labels"
			if p.object.HasField("spec.podSelector") {
				fix = "put a namespaceSelector into the same peer, not into a separate one"
			}
			l.report(p, OtherNamespace, p.peerPath(r, i), fix, "the peer is limited to the namespace %s, but only pods of %s match %s",
				p.object.Namespace, strings.Join(where, ", "), describe(podPart(s)))
			return
		}
	}
	l.reportUnmatched(p, NoPeer, p.peerPath(r, i), s, "the peer matches nobody")
}

// hostPodOf names the first pod of the host network that the selector matches.
func (l *linter) hostPodOf(s labels.Selector) string {
	for _, p := range l.world.HostPods {
		if s.Matches(p.Labels) {
			return p.Name
		}
	}
	return ""
}

// instead says how a rule of the dialect selects nodes.
func (l *linter) instead(p part, r *types.Rule) string {
	word := "from"
	if r.Direction == types.Egress {
		word = "to"
	}
	switch p.object.Value.(type) {
	case *networkingv1.NetworkPolicy:
		return "run the pods without the host network, or give the addresses of their nodes as ipBlock"
	case *npapi.ClusterNetworkPolicy, *k8s.AdminPolicy:
		if r.Direction == types.Egress {
			return "run the pods without the host network, or select their nodes with nodes or networks"
		}
		return "run the pods without the host network, or write a policy whose peers can be nodes"
	}
	return "run the pods without the host network, or write " + word + "Entities [host, remote-node] in a separate element"
}

func ofNamespace(r labels.Requirement) bool {
	return r.Key == labels.KeyPodNamespace || strings.HasPrefix(r.Key, labels.KeyNamespaceLabels+".")
}

// namespacePart is what a selector asks of the namespace, podPart of the pod itself.
func namespacePart(s labels.Selector) []labels.Requirement {
	return slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool { return !ofNamespace(r) })
}

func podPart(s labels.Selector) []labels.Requirement {
	return slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool {
		return ofNamespace(r) || r.Key == labels.KeyCluster
	})
}

func (l *linter) namespaceExists(name string) bool {
	return slices.ContainsFunc(l.world.Namespaces, func(n Namespace) bool { return n.Name == name }) || slices.Contains(alwaysThere, name)
}

func (l *linter) namespaceNames() []string {
	var out []string
	for _, n := range l.world.Namespaces {
		out = append(out, n.Name)
	}
	return out
}

// namespacesOf lists the namespaces with pods that the selector matches.
func (l *linter) namespacesOf(s labels.Selector) []string {
	var out []string
	for _, i := range l.known.pods.candidates(s) {
		if p := l.world.Pods[i]; s.Matches(p.Labels) {
			ns, _ := p.Labels.Get(labels.SourceK8s, labels.KeyPodNamespace)
			out = append(out, ns)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// lacking says which requirement no pod fulfils, or that no pod fulfils all.
func (l *linter) lacking(s labels.Selector) string {
	if r, ok := l.unmet(s); ok {
		return "no pod has " + describe([]labels.Requirement{r})
	}
	return "no pod has all of " + describe(podPart(s)) + " in " + describe(namespacePart(s))
}

func (l *linter) unmet(s labels.Selector) (labels.Requirement, bool) {
	for _, r := range podPart(s) {
		if one := labels.NewSelector(r); !l.known.pods.any(one) && !l.known.hostPods.any(one) {
			return r, true
		}
	}
	return labels.Requirement{}, false
}

// relabel is the fix for a selector that matches no known pod.
func (l *linter) relabel(s labels.Selector) string {
	if !maySelectIn(l.cluster, s) {
		return "it is for another cluster, so give that with --peer, or correct --cluster-name"
	}
	return "correct the labels" + cmp.Or(l.hint(s), ", or add a Pod with them if an operator or another folder creates the pods")
}

// hint names the nearest value that a pod has for an unmet requirement.
func (l *linter) hint(s labels.Selector) string {
	r, ok := l.unmet(s)
	if !ok || len(r.Values) != 1 {
		return ""
	}
	return l.meant(r.Values[0], l.valuesOf(r.Key))
}

// valuesOf lists what the pods have for a label, each value once.
func (l *linter) valuesOf(key string) []string {
	values, ok := l.known.values[key]
	if ok {
		return values
	}
	seen := map[string]bool{}
	for _, p := range slices.Concat(l.world.Pods, l.world.HostPods) {
		for _, a := range p.Labels {
			if a.Key == key && !seen[a.Value] {
				seen[a.Value] = true
				values = append(values, a.Value)
			}
		}
	}
	l.known.values[key] = values
	return values
}

// meant is ", did you mean X" for the nearest of the words, if one is near and the word itself is not known.
func (l *linter) meant(word string, known []string) string {
	if slices.Contains(known, word) {
		return ""
	}
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }

	best, distance := "", 3
	for _, k := range known {
		// Two edits turn one short name into another, such as web into db.
		d := spell.Distance(word, k)
		if d < distance && (2*d < max(len(word), len(k)) || letters(word) == letters(k)) {
			best, distance = k, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s?)", best)
}

func (l *linter) meantNamespace(s labels.Selector) string {
	for _, r := range namespacePart(s) {
		if len(r.Values) == 1 {
			if m := l.meant(r.Values[0], l.namespaceNames()); m != "" {
				return m
			}
		}
	}
	return ""
}

// describe prints requirements as authors write them.
func describe(rs []labels.Requirement) string {
	if len(rs) > 1 { // the translation adds "is in some namespace", which the author did not write
		rs = slices.DeleteFunc(slices.Clone(rs), func(r labels.Requirement) bool {
			return r.Key == labels.KeyPodNamespace && r.Operator == labels.Exists
		})
	}
	out := make([]string, len(rs))
	for i, r := range rs {
		out[i] = r.Text(r.WrittenKey())
	}
	return strings.Join(out, ", ")
}
