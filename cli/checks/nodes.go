package checks

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubeversion "k8s.io/apimachinery/pkg/util/version"

	converted "github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/version"
)

// The platforms that need special treatment.
const (
	autopilot = "GKE Autopilot"
	gke       = "GKE"
	k3s       = "k3s"
	microK8s  = "MicroK8s"
)

const (
	eksComputeType = "eks.amazonaws.com/compute-type"
	leaveNodesOut  = "keep the agents off these nodes by the chart's agent.nodeSelector"
)

func (c *cluster) findPlatform() string {
	inVersion := func(mark string) bool { return strings.Contains(c.Kubernetes, mark) }
	anyNode := func(matches func(corev1.Node) bool) bool { return slices.ContainsFunc(c.nodes, matches) }

	switch {
	case inVersion("-gke") && anyNode(func(n corev1.Node) bool { return strings.HasPrefix(n.Name, "gk3-") }):
		return autopilot
	case inVersion("-gke"):
		return gke
	case inVersion("-eks"):
		return "EKS"
	case inVersion("+k3s"):
		return k3s
	case inVersion("+rke2"):
		return "RKE2"
	case c.nodeLabel("kubernetes.azure.com/cluster") != "":
		return "AKS"
	case c.nodeLabel("microk8s.io/cluster") != "":
		return microK8s
	case c.nodeLabel("minikube.k8s.io/name") != "":
		return "minikube"
	case c.nodeLabel("node.openshift.io/os_id") != "":
		return "OpenShift"
	case anyNode(func(n corev1.Node) bool { return strings.HasPrefix(n.Spec.ProviderID, "kind://") }):
		return "kind"
	case anyNode(func(n corev1.Node) bool { return strings.HasPrefix(n.Status.NodeInfo.OSImage, "Talos") }):
		return "Talos"
	}
	return ""
}

// nodeLabel returns the value of the first node that has a label.
func (c *cluster) nodeLabel(key string) (value string) {
	for _, n := range c.nodes {
		value = cmp.Or(value, n.Labels[key])
	}
	return value
}

// k3sArgs returns the arguments of all nodes of k3s, which include those of its configuration file.
func (c *cluster) k3sArgs() (all arguments) {
	for _, n := range c.nodes {
		var args arguments
		_ = json.Unmarshal([]byte(n.Annotations["k3s.io/node-args"]), &args) // other nodes have none
		all = append(all, args...)
	}
	return all
}

// kindWithoutAgent names the kind of a node that cannot run an agent; empty: it can.
func kindWithoutAgent(n corev1.Node) string {
	if n.Status.NodeInfo.OperatingSystem == "windows" {
		return "Windows"
	}
	return converted.KindWithoutAgent(n.Labels)
}

func (c *cluster) checkNodes() {
	without := map[string][]string{}
	for _, n := range c.nodes {
		if kind := kindWithoutAgent(n); kind != "" {
			without[kind] = append(without[kind], n.Name)
			continue
		}
		c.agentNodes = append(c.agentNodes, n)
		c.Kernels[cmp.Or(n.Status.NodeInfo.KernelVersion, "unknown")]++
		c.Runtimes[cmp.Or(n.Status.NodeInfo.ContainerRuntimeVersion, "unknown")]++
	}

	for _, kind := range slices.Sorted(maps.Keys(without)) {
		c.warn("no-agent",
			kind+" nodes run no agent, so their pods are neither watched nor protected: "+spell.FirstFew(without[kind], 3),
			"run the pods that need policies on other nodes")
	}

	if len(c.nodes) > 0 && len(c.agentNodes) == 0 {
		c.block("no-nodes", "no node can run an agent", "add ordinary Linux nodes")
	}
	if c.Platform == autopilot {
		c.block("autopilot", "GKE Autopilot refuses privileged pods such as the agents", "use a Standard cluster without Dataplane V2")
	}
	if c.hasAutoMode() {
		c.warn("auto-mode", "in EKS Auto Mode, the plugin, its policy engine and kube-proxy are parts of the node, and were not checked",
			"try Weir on one node first, by the chart's agent.nodeSelector")
	}

	c.checkKernels()
}

func (c *cluster) hasAutoMode() bool {
	return slices.ContainsFunc(c.nodes, func(n corev1.Node) bool { return n.Labels[eksComputeType] == "auto" })
}

func (c *cluster) checkKernels() {
	oldest := version.OldestKernel()
	hasBackports := func(kernel string) bool { return strings.Contains(kernel, ".el9") }

	if names := c.nodesWithKernel(func(k string) bool { return olderThan(k, oldest) && !hasBackports(k) }); names != "" {
		c.block("old-kernel", "Weir needs Linux "+oldest+" or later, which these nodes lack: "+names,
			"choose a newer node image, or "+leaveNodesOut)
	}
	if names := c.nodesWithKernel(func(k string) bool { return olderThan(k, oldest) && hasBackports(k) }); names != "" {
		c.warn("backported-kernel", "these nodes have the features of Linux "+oldest+" only if their vendor added them: "+names,
			"run on one of them: weir-agent preflight")
	}

	if names := c.nodesWithKernel(func(k string) bool { return lacksTCX(k) && !olderThan(k, oldest) }); names != "" {
		c.warn("no-tcx", "before Linux 6.6, pods briefly lose packets when Weir comes and goes: "+names,
			"install at a quiet time, or choose a newer node image")
	}
	if names := c.nodesWithKernel(lacksVersion); names != "" {
		c.Unread = append(c.Unread, "kernels: no version is reported by "+names)
	}
}

func lacksTCX(kernel string) bool { return olderThan(kernel, "6.6") }

func lacksVersion(kernel string) bool {
	_, err := kubeversion.ParseGeneric(kernel)
	return err != nil
}

// nodesWithKernel names some of the agents' nodes whose kernel matches; empty: none does.
func (c *cluster) nodesWithKernel(matches func(string) bool) string {
	var names []string
	for _, n := range c.agentNodes {
		if matches(n.Status.NodeInfo.KernelVersion) {
			names = append(names, n.Name)
		}
	}
	return spell.FirstFew(names, 3)
}
