package v1alpha1

import (
	"net/netip"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// Group and Version make the apiVersion of the kinds.
	Group, Version = "weir.net", "v1alpha1"
	// SchemaLabel marks a CRD as Weir's. Its value is a number that grows with every change.
	SchemaLabel = "weir.net/schema"
	// Schema is that number for the kinds of this package.
	Schema = 2
	// OldestSchema is the oldest one with which an agent works.
	OldestSchema = 1
	// SliceSize is the most endpoints or copies that a slice has.
	SliceSize = 16
)

// WeirIdentity gives a set of labels its number. Its name is a hash of the labels.
// +kubebuilder:resource:scope=Cluster,shortName=wid,categories=weir
// +kubebuilder:printcolumn:name=Number,type=integer,JSONPath=.spec.number
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
// +kubebuilder:printcolumn:name=Labels,type=string,JSONPath=.spec.labels
type WeirIdentity struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="an identity never changes its meaning"
	Spec IdentitySpec `json:"spec"`
}

// IdentitySpec is a number and its meaning.
type IdentitySpec struct {
	// +kubebuilder:validation:Minimum=256
	// +kubebuilder:validation:Maximum=16777215
	Number uint32 `json:"number"`
	// +kubebuilder:validation:MinItems=1
	Labels []string `json:"labels"`
}

// WeirClaim reserves the number or the prefix in its name: identity-300, podcidr-10.244.7.0-24.
// +kubebuilder:resource:scope=Cluster,shortName=wclaim,categories=weir
// +kubebuilder:printcolumn:name=Holder,type=string,JSONPath=.spec.holder
// +kubebuilder:printcolumn:name=Expiring,type=boolean,JSONPath=.expiring
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type WeirClaim struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="a claim never changes its holder"
	Spec ClaimSpec `json:"spec"`
	// Expiring means that the operator is about to delete the claim, so its holder may not begin to use it.
	Expiring bool `json:"expiring,omitempty"`
}

// ClaimSpec names the holder of a claim.
type ClaimSpec struct {
	// Holder is the name of a WeirIdentity or of a WeirNode.
	Holder string `json:"holder"`
}

// NumberClaim returns the name of the claim of an identity number.
func NumberClaim(number uint32) string { return "identity-" + strconv.FormatUint(uint64(number), 10) }

// PrefixClaim returns the name of the claim of a pod prefix.
func PrefixClaim(p netip.Prefix) string {
	return "podcidr-" + strings.ReplaceAll(p.Addr().StringExpanded(), ":", "-") + "-" + strconv.Itoa(p.Bits())
}

// Prefix returns the prefix that a claim reserves; false if it reserves something else.
func (c *WeirClaim) Prefix() (netip.Prefix, bool) {
	text, ok := strings.CutPrefix(c.Name, "podcidr-")
	i := strings.LastIndexByte(text, '-')
	if !ok || i < 0 {
		return netip.Prefix{}, false
	}
	p, err := netip.ParsePrefix(strings.ReplaceAll(text[:i], "-", ":") + "/" + text[i+1:])
	return p.Masked(), err == nil
}

// WeirEndpointSlice lists pods of one node. Its name is that of the node, a dash and a number.
// The slices without a node are the operator's, and have the pods that no node describes.
// +kubebuilder:resource:scope=Cluster,shortName=wes,categories=weir
// +kubebuilder:printcolumn:name=Node,type=string,JSONPath=.spec.node
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type WeirEndpointSlice struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              SliceSpec `json:"spec"`
}

// SliceSpec is written by the agent of the node, or without a node by the operator.
type SliceSpec struct {
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="a slice never changes its node"
	Node string `json:"node"`
	// +kubebuilder:validation:MaxItems=16
	Endpoints []Endpoint `json:"endpoints,omitempty"`
	// PodsRemain says that the last write has removed entries of pods that still run.
	PodsRemain bool `json:"podsRemain,omitempty"`

	// Pods count only in a slice without a node.
	// +kubebuilder:validation:MaxItems=16
	Pods []PodCopy `json:"pods,omitempty"`
	// Publisher counts only in the slice named pods.
	Publisher *Publisher `json:"publisher,omitempty"`
}

// Endpoint says who is at the addresses of a pod.
type Endpoint struct {
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=2
	Addresses []string `json:"addresses"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=16777215
	Identity uint32 `json:"identity"`
	// Set is the hash of its labels, as in the name of its WeirIdentity.
	Set string `json:"set"`
	// Pod is NAMESPACE/NAME.
	Pod string `json:"pod,omitempty"`
	// UID is that of the Pod object.
	UID   string `json:"uid,omitempty"`
	Ports []Port `json:"ports,omitempty"`

	Description `json:",inline"`
}

// Port is a named port of a pod.
type Port struct {
	Name  string `json:"name"`
	Proto string `json:"proto"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=65535
	Port uint16 `json:"port"`
}

// WeirNode describes the agent of the Node with the same name.
// +kubebuilder:resource:scope=Cluster,shortName=wn,categories=weir
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Pool,type=string,JSONPath=.spec.pool
// +kubebuilder:printcolumn:name=PodCIDRs,type=string,JSONPath=.status.podCIDRs
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
// +kubebuilder:printcolumn:name=Problem,type=string,JSONPath=.status.problem
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.status) || !has(oldSelf.status.podCIDRs) || has(self.status) && has(self.status.podCIDRs) && self.status.podCIDRs == oldSelf.status.podCIDRs",message="status.podCIDRs never changes; delete the WeirNode instead"
type WeirNode struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              NodeSpec `json:"spec"`
	// +optional
	Status NodeStatus `json:"status,omitzero"`
}

// NodeSpec is written by the agent.
type NodeSpec struct {
	// Pool is the WeirPool from which the node wants its pod prefixes; empty: it wants none.
	Pool string `json:"pool,omitempty"`
	// PodCIDRs are the prefixes that the node uses. It gets them again if they are free and in its pool.
	// +kubebuilder:validation:MaxItems=2
	PodCIDRs []string `json:"podCIDRs,omitempty"`
	// Policies has, by kind, the resource version up to which the node enforces all policies.
	Policies map[string]string `json:"policies,omitempty"`
}

// NodeStatus is written by the operator.
type NodeStatus struct {
	// PodCIDRs are the prefixes that belong to the node, one of each family of its pool.
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:MaxLength=43
	PodCIDRs []string `json:"podCIDRs,omitempty"`
	// Problem says why the node has no prefixes.
	Problem string `json:"problem,omitempty"`
}

// WeirPool has the addresses from which nodes get their pod prefixes.
// +kubebuilder:resource:scope=Cluster,shortName=wpool,categories=weir
// +kubebuilder:printcolumn:name=IPv4,type=string,JSONPath=.spec.ipv4.cidrs
// +kubebuilder:printcolumn:name=IPv6,type=string,JSONPath=.spec.ipv6.cidrs
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
type WeirPool struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              PoolSpec `json:"spec"`
}

// PoolSpec has the addresses by family.
// +kubebuilder:validation:XValidation:rule="has(self.ipv4) || has(self.ipv6)",message="give ipv4, ipv6 or both"
type PoolSpec struct {
	// +kubebuilder:validation:XValidation:rule="self.maskSize <= 30 && self.cidrs.all(c, cidr(c).ip().family() == 4)",message="give IPv4 prefixes, and a maskSize of at most 30"
	IPv4 *Range `json:"ipv4,omitempty"`
	// +kubebuilder:validation:XValidation:rule="self.maskSize <= 126 && self.cidrs.all(c, cidr(c).ip().family() == 6)",message="give IPv6 prefixes, and a maskSize of at most 126"
	IPv6 *Range `json:"ipv6,omitempty"`
}

// Range has the addresses of one family.
// +kubebuilder:validation:XValidation:rule="self.cidrs.all(c, cidr(c).prefixLength() <= self.maskSize)",message="maskSize must be at least the length of each prefix in cidrs"
// +kubebuilder:validation:XValidation:rule="self.cidrs.all(a, self.cidrs.exists_one(b, cidr(b).containsCIDR(a)))",message="the prefixes in cidrs may not overlap"
type Range struct {
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=43
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self) == cidr(self).masked()",message="give a prefix without host bits, such as 10.244.0.0/16"
	CIDRs []string `json:"cidrs"`
	// MaskSize is the length of a node's prefix.
	MaskSize int32 `json:"maskSize"`
}

// Prefixes parses texts, and leaves out those that are not prefixes.
func Prefixes(texts []string) (out []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			out = append(out, p.Masked())
		}
	}
	return out
}

// Texts prints prefixes.
func Texts(prefixes []netip.Prefix) (out []string) {
	for _, p := range prefixes {
		out = append(out, p.String())
	}
	return out
}

// HostPolicies is a key of NodeSpec.Policies. It has the version of the clusterwide policies while
// the node enforces host policies, and is missing while it is off, audits or fails.
const HostPolicies = "HostPolicies"
