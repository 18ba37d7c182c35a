package checks

import (
	"context"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// The products that need special treatment.
const (
	aws     = "AWS VPC CNI"
	azure   = "Azure CNI"
	calico  = "Calico"
	cilium  = "Cilium"
	flannel = "flannel"
)

// product is a network plugin, a policy engine, or both.
type product struct {
	name       string
	marks      []string // names of its DaemonSet or of a container
	onlyEngine bool
	enforces   func(corev1.PodSpec) bool                           // nil: never
	tierKinds  func(corev1.PodSpec) (kinds []string, isKnown bool) // nil: it enforces none
	refusal    string                                              // why the agent would not start beside it
}

// neighbour is a product that the cluster runs.
type neighbour struct {
	product
	pod corev1.PodSpec
}

const openVSwitch = "Open vSwitch forwards its packets past the node's stack"

var products = []product{
	{name: aws, marks: []string{"aws-node"}, enforces: awsEnforces},
	{name: azure, marks: []string{"azure-cns"}},
	{name: "Azure NPM", marks: []string{"azure-npm"}, onlyEngine: true, enforces: always},
	{name: calico, marks: []string{"calico-node"}, enforces: always, tierKinds: tierKindsOfCalico},
	{name: flannel, marks: []string{"kube-flannel"}},
	{name: "GKE netd", marks: []string{"netd"}},
	{name: "kindnet", marks: []string{"kindnet", "kindnet-cni"}, enforces: kindnetEnforces},
	{name: "kube-network-policies", marks: []string{"kube-network-policies"}, onlyEngine: true, enforces: always, tierKinds: tierKindsOfReference},
	{name: "kube-router", marks: []string{"kube-router"}, enforces: kubeRouterEnforces},
	{name: "Antrea", marks: []string{"antrea-agent"}, enforces: always, refusal: openVSwitch},
	{name: cilium, marks: []string{"cilium", "cilium-agent", "anetd"}, enforces: always, refusal: "it redirects packets by BPF"},
	{name: "Kube-OVN", marks: []string{"kube-ovn-cni"}, enforces: always, refusal: openVSwitch},
	{name: "Multus", marks: []string{"multus", "kube-multus", "rke2-multus"}, refusal: "it hides which plugin connects the pods"},
	{name: "OVN-Kubernetes", marks: []string{"ovnkube-node"}, enforces: always, refusal: openVSwitch},
}

func always(corev1.PodSpec) bool { return true }

func awsEnforces(pod corev1.PodSpec) bool { return argumentsOf(pod).isOn("enable-network-policy") }

func kubeRouterEnforces(pod corev1.PodSpec) bool { return !argumentsOf(pod).isOff("run-firewall") }

var datedTag = regexp.MustCompile(`:v(\d{8})-`)

// kindnetEnforces reports whether a pod of kindnet enforces NetworkPolicies. The images of kind before 0.24 do not.
func kindnetEnforces(pod corev1.PodSpec) bool {
	return !argumentsOf(pod).isOff("network-policy") && !slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool {
		date := datedTag.FindStringSubmatch(c.Image)
		return date != nil && date[1] < "20240700"
	})
}

func (c *cluster) findNeighbours() {
	for _, p := range products {
		for _, d := range c.daemonSets {
			if pod := d.Spec.Template.Spec; pod.HostNetwork && (slices.Contains(p.marks, d.Name) || hasContainer(pod, p.marks...)) {
				c.neighbours = append(c.neighbours, neighbour{p, pod})
			}
		}
	}

	if c.hasFlannelOfK3s() {
		c.neighbours = append(c.neighbours, neighbour{product: product{name: flannel}})
	}
	if c.Platform == k3s && !c.k3sArgs().isOn("disable-network-policy") {
		controller := product{name: "the policy controller of k3s", onlyEngine: true, enforces: always}
		c.neighbours = append(c.neighbours, neighbour{product: controller})
	}

	for _, n := range c.neighbours {
		if !n.onlyEngine && !slices.Contains(c.Plugins, n.name) {
			c.Plugins = append(c.Plugins, n.name)
		}
		if n.isEngine() && !slices.Contains(c.Engines, n.name) {
			c.Engines = append(c.Engines, n.name)
		}
	}
}

func (c *cluster) hasFlannelOfK3s() bool {
	return c.Platform == k3s && c.k3sArgs().value("flannel-backend") != "none"
}

func (c *cluster) runs(plugin string) bool { return slices.Contains(c.Plugins, plugin) }

// runsWith reports whether a product has a variable set to true.
func (c *cluster) runsWith(name, variable string) bool {
	return slices.ContainsFunc(c.neighbours, func(n neighbour) bool { return n.name == name && envIs(n.pod, variable, "true") })
}

const strictMode = "in its strict mode, the AWS VPC CNI also blocks all pods that no NetworkPolicy selects, which Weir's verdicts leave out"

func (c *cluster) awsIsStrict() bool {
	return slices.ContainsFunc(c.neighbours, func(n neighbour) bool {
		return n.name == aws && awsEnforces(n.pod) && envIs(n.pod, "NETWORK_POLICY_ENFORCING_MODE", "strict")
	})
}

func (c *cluster) checkNeighbours(ctx context.Context) {
	c.findNeighbours()
	for _, d := range c.daemonSets {
		if isWeir(d) {
			c.block("installed", "Weir is installed already, in the namespace "+d.Namespace, "ask its agents: weir status --live")
		}
	}

	const offline = "the commands without an agent still work, such as: weir policy lint --live"
	for _, p := range products {
		if p.refusal != "" && c.runs(p.name) {
			c.block("refused-plugin", "chained mode does not support "+p.name+": "+p.refusal, offline)
		}
	}
	if c.runs(calico) && c.calicoUsesBPF(ctx) {
		c.block("refused-plugin", "chained mode does not support Calico's eBPF data plane", offline)
	}

	if len(c.Plugins) == 0 {
		c.Unseen = append(c.Unseen, "the network plugin, and whether it enforces policies; each agent checks the plugin at its start")
	}
	if len(c.Engines) > 0 {
		kinds := strings.Join(append([]string{"NetworkPolicy"}, c.knownTierKinds()...), " or ")
		c.warn("other-engine",
			"each "+kinds+" that you apply is enforced at once, also while Weir audits, by "+strings.Join(c.Engines, " and "),
			"check a policy before you apply it: weir policy diff --live DIR")
	}
	if c.awsIsStrict() {
		c.warn("strict-mode", strictMode, "keep a NetworkPolicy for each pod, or set NETWORK_POLICY_ENFORCING_MODE=standard")
	}
	c.checkCalicoPolicies(ctx)
	if names := c.nodesWithKernel(lacksTCX); names != "" && slices.Contains(c.Engines, aws) {
		c.warn("audit-only", "beside the policy agent of EKS, Weir can audit but not enforce before Linux 6.6: "+names,
			"before you enforce, choose a newer node image, or turn the network policies of the VPC CNI off")
	}
	if c.runsWith(aws, "ENABLE_IPv6") || c.runsWith(aws, "ENABLE_V6_EGRESS") || c.runsWith(aws, "ENABLE_MULTI_NIC") {
		c.warn("second-interface", "the VPC CNI may give pods a second interface, whose traffic Weir neither sees nor stops",
			"limit that traffic by security groups")
	}
}

func (c *cluster) calicoUsesBPF(ctx context.Context) bool {
	if c.runsWith(calico, "FELIX_BPFENABLED") {
		return true
	}

	type felix struct{ Spec struct{ BPFEnabled bool } }
	configs := listOfCalico[felix](ctx, c, "/felixconfigurations", "Calico's FelixConfigurations")
	return slices.ContainsFunc(configs, func(f felix) bool { return f.Spec.BPFEnabled })
}
