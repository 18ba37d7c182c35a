package objects

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
)

// Namespace returns the row of a namespace.
func Namespace(d k8s.Document, n *corev1.Namespace) (*workload.Namespace, error) {
	row := &workload.Namespace{Name: n.Name, Labels: n.Labels}
	if n.Name == mesh.NamesNamespace {
		row.ClusterNames = mesh.ParseNames(n.Annotations[mesh.NamesAnnotation])
	}
	return row, checkNames(d, n.Name, n.Name)
}

// Contradiction warns if the label with a namespace's name has another value. The API server sets
// this label, and all pods get the true name (labels.PodLabels).
func Contradiction(n *workload.Namespace, at Place) []source.Problem {
	written, ok := n.Labels[labels.NamespaceName]
	if !ok || written == n.Name {
		return nil
	}
	cause := fmt.Sprintf("%s is %q but counts as %q, because the API server always sets this label to the name",
		labels.NamespaceName, written, n.Name)
	return []source.Problem{at.ignoredValue("metadata.labels", cause, "correct or remove the label (Namespace "+n.Name+")")}
}

// Node returns the row of a node, and its tolerated mistake or nil.
func Node(d k8s.Document, n *corev1.Node, o Options) (*workload.Node, *source.Problem, error) {
	if err := checkNames(d, metav1.NamespaceDefault, n.Name); err != nil {
		return nil, nil, err
	}
	row := &workload.Node{
		Name:     n.Name,
		Labels:   n.Labels,
		Local:    n.Name == o.NodeName,
		Draining: isDraining(n),
		Cordoned: IsCordoned(n),
		Silent:   IsSilent(n),
		Boot:     n.Status.NodeInfo.BootID,
	}

	// The address of such a Node is that of a pod, which must keep its labels. Nobody routes its prefixes.
	if ServerlessKind(n.Labels) != "" && !row.Local {
		return row, nil, nil
	}

	var external []netip.Addr
	for i, a := range n.Status.Addresses {
		if a.Type != corev1.NodeInternalIP && a.Type != corev1.NodeExternalIP {
			continue
		}
		addr, err := netip.ParseAddr(a.Address)
		if err != nil || addr.Zone() != "" {
			field := fmt.Sprintf("status.addresses[%d].address", i)
			return nil, nil, Mistake(d, field, fmt.Sprintf("%q is not an IP address", a.Address), "give one like 192.0.2.1")
		}

		if !slices.Contains(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.Address}) {
			row.External = append(row.External, addr.Unmap())
		}
		if a.Type == corev1.NodeExternalIP && o.ExternalLast {
			external = append(external, addr.Unmap())
		} else {
			row.Addresses = append(row.Addresses, addr.Unmap())
		}
	}
	row.Addresses = append(row.Addresses, external...)
	if o.Tunnels {
		row.Tunnels = tunnelAddresses(n.Annotations, row.Addresses)
	}

	var err error
	if row.PodCIDRs, err = podCIDRs(d, n.Spec); err != nil && !o.NoRouting {
		return nil, nil, err
	}
	tolerated, _ := Tolerate(d, err)
	return row, tolerated, nil
}

// podCIDRTexts returns spec.podCIDRs, or spec.podCIDR if the list is empty.
func podCIDRTexts(spec corev1.NodeSpec) []string {
	if len(spec.PodCIDRs) == 0 && spec.PodCIDR != "" {
		return []string{spec.PodCIDR}
	}
	return spec.PodCIDRs
}

func parsePodCIDR(text string) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(text)
	p = p.Masked()
	return p, err == nil && !p.Addr().Is4In6() && p.Addr().IsGlobalUnicast()
}

func podCIDRs(d k8s.Document, spec corev1.NodeSpec) (out []netip.Prefix, err error) {
	for i, text := range podCIDRTexts(spec) {
		p, ok := parsePodCIDR(text)
		if !ok {
			field := "spec.podCIDR"
			if len(spec.PodCIDRs) > 0 {
				field = fmt.Sprintf("spec.podCIDRs[%d]", i)
			}
			return nil, Mistake(d, field, fmt.Sprintf("%q is not a prefix that pods can have", text), "give one such as 10.244.1.0/24")
		}
		out = append(out, p)
	}
	return out, nil
}

// ServerlessKind names the kind of a Node that is no machine and so runs no agent, by its labels. It is empty for others.
// The chart's weir.onlyMachines must have the same labels.
func ServerlessKind(labels map[string]string) string {
	switch {
	case labels["eks.amazonaws.com/compute-type"] == "fargate":
		return "Fargate"
	case labels["type"] == "virtual-kubelet":
		return "virtual"
	}
	return ""
}

// KindWithoutAgent names the kind of a Node that cannot run an agent, by its labels. It is empty for others.
func KindWithoutAgent(labels map[string]string) string {
	if labels[corev1.LabelOSStable] == "windows" {
		return "Windows"
	}
	return ServerlessKind(labels)
}

func isDraining(n *corev1.Node) bool {
	return n.DeletionTimestamp != nil || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == workload.ScaleDownTaint })
}

// IsCordoned reports whether kubectl or an autoscaler has closed the node to new pods.
func IsCordoned(n *corev1.Node) bool {
	isOfKarpenter := func(t corev1.Taint) bool { return t.Key == "karpenter.sh/disrupted" }
	return n.Spec.Unschedulable || isDraining(n) || slices.ContainsFunc(n.Spec.Taints, isOfKarpenter)
}

// IsSilent reports whether the node's kubelet has stopped reporting. Ready=False does not count: a kubelet
// reports that itself, also while a new node waits for this agent.
func IsSilent(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
	})
}

// CompareNodes orders the Nodes that claim one address or prefix. The object of a replaced machine may
// stay beside that of its successor, so a live node comes first.
func CompareNodes(a, b *workload.Node) int {
	return cmp.Or(a.CompareLiveness(b), cmp.Compare(a.Name, b.Name))
}
