package pernamespace

import (
	"fmt"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/types"
)

// OpenLabel, with the value "true", says that the pods of a Namespace may be open. It changes no verdict.
// For kube-system, which gets no suggested policy, that is the default.
const OpenLabel = "weir.dev/open"

// Exposure says why the pods of all namespaces may call a workload.
type Exposure struct {
	Namespace string
	Workload  string      // empty: the cause holds for the whole namespace
	Rule      *types.Rule // that admits them; nil: no policy isolates the workload
	IsLeftOut bool        // of the namespace's suggested policy
	OnPurpose bool        // see OpenLabel
}

// Subject returns the namespace, or namespace/workload.
func (e Exposure) Subject() string {
	if e.Workload == "" {
		return e.Namespace
	}
	return e.Namespace + "/" + e.Workload
}

// String returns the subject with its cause.
func (e Exposure) String() string {
	cause := "no policy"
	if e.Rule != nil {
		cause = e.Rule.Ref.Resource.String() + " " + Allows(*e.Rule, "everybody")
	}
	return fmt.Sprintf("%s (%s)", e.Subject(), cause)
}

// ExposureOf reports whether a pod of a workload is open: no policy isolates its ingress, or a rule admits the pods of all
// namespaces. n needs only the pod's namespace. nearby are addresses of the pod or of its neighbours.
//
// Such a rule does not count if it is in a suggested policy and has ports, because the user has then opened a Service.
// Nor do the emergency switch and learning, which have their own warnings.
func (n Namespaces) ExposureOf(workload string, pod labels.LabelArray, nearby []netip.Addr, policies []*types.Policy, mode types.Mode) (_ Exposure, isOpen bool) {
	namespace, _ := pod.Get(labels.SourceK8s, labels.KeyPodNamespace)
	if namespace == "" || mode == types.ModeNever {
		return Exposure{}, false
	}

	cluster, _ := pod.Get(labels.SourceK8s, labels.KeyCluster)
	outsider := OutsiderOf(cluster, nearby)

	e := Exposure{Namespace: namespace, Workload: workload, OnPurpose: n.isOpenOnPurpose(namespace)}
	isIsolated := mode == types.ModeAlways
	for _, p := range policies {
		if !p.Selects(pod) || !isLasting(p) {
			continue
		}
		isIsolated = isIsolated || outsider.isKeptOutBy(p)

		for i, r := range p.Rules {
			isChosen := isSuggested(p) && r.Ports != nil
			switch {
			case outsider.isDeniedBy(r) && r.Tier != types.TierBaseline:
				return Exposure{}, false
			case e.Rule == nil && !isChosen && r.Tier != types.TierBaseline && outsider.IsAdmittedBy(r):
				e.Rule = &p.Rules[i]
				if len(podRequirements(p.Subject)) == 0 {
					e.Workload = ""
				}
			}
		}
	}
	if isIsolated {
		return e, e.Rule != nil
	}

	// The selectors tell whether the whole namespace is open, because the caller may know only some of its pods.
	e.Rule, e.Workload = nil, ""
	own := Namespaces{namespace: n[namespace]}
	for _, p := range policies {
		mayApply := p.Resource.Namespace == "" || p.Resource.Namespace == namespace
		if mayApply && isLasting(p) && outsider.isKeptOutBy(p) && own.hasSubjectOf(p) {
			e.Workload = workload
			e.IsLeftOut = e.IsLeftOut || IsPolicy(p)
		}
	}
	return e, true
}

func (n Namespaces) isOpenOnPurpose(namespace string) bool {
	value := n[namespace][OpenLabel]
	return value == "true" || (namespace == metav1.NamespaceSystem && value != "false")
}

func isLasting(p *types.Policy) bool {
	return !p.Nodes && p.Expires.IsZero() && !allowall.Is(p.Resource)
}

// Outsider is a pod of a future namespace, so neither has a label that a rule could name.
type Outsider struct {
	identity labels.LabelArray
	nearby   []netip.Addr
}

// OutsiderOf returns that of a cluster, whose address is next to one of some pods.
func OutsiderOf(cluster string, nearby []netip.Addr) Outsider {
	return Outsider{labels.PodLabels(labels.Pod{Namespace: "a future namespace", Cluster: cluster}), nearby}
}

// IsAdmittedBy reports whether a rule lets it call, on whichever ports.
func (o Outsider) IsAdmittedBy(r types.Rule) bool {
	return r.Verdict == types.Allow && (r.Ports == nil || len(r.Ports) > 0) && o.isClientOf(r)
}

func (o Outsider) isDeniedBy(r types.Rule) bool {
	return r.Verdict == types.Deny && r.Ports == nil && o.isClientOf(r)
}

func (o Outsider) isKeptOutBy(p *types.Policy) bool {
	return p.IsolatesIngress || slices.ContainsFunc(p.Rules, o.isDeniedBy)
}

func (o Outsider) isClientOf(r types.Rule) bool {
	matches := func(p types.Peer) bool {
		switch {
		case p.CIDR != nil:
			return o.isInside(p.CIDR)
		case p.Labels != nil:
			return p.Labels.Matches(o.identity)
		}
		return p.Entity != ""
	}
	return r.Direction == types.Ingress && (r.Peers == nil || slices.ContainsFunc(r.Peers, matches))
}

// isInside reports whether a block has its address. An address belongs to no namespace, so a block around a pod
// admits whichever pod starts there next.
func (o Outsider) isInside(block *types.CIDRPeer) bool {
	if !block.Pods || block.Prefix.IsSingleIP() {
		return false
	}

	covers := func(addr netip.Addr) bool {
		isExcepted := slices.ContainsFunc(block.Except, func(except netip.Prefix) bool { return except.Contains(addr) })
		return block.Prefix.Contains(addr) && !isExcepted
	}
	coversAll := block.Prefix.Bits() == 0 && len(block.Except) == 0
	return coversAll || slices.ContainsFunc(o.nearby, covers)
}
