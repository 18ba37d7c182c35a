// +kubebuilder:object:generate=true
// +groupName=cilium.io
// +versionName=v2

package api

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// The names under which objects of this package are written.
const (
	APIVersion      = "cilium.io/v2"
	APIVersionAlpha = "cilium.io/v2alpha1" // of KindCIDRGroup only, which has the other too
	KindNamespaced  = "CiliumNetworkPolicy"
	KindClusterwide = "CiliumClusterwideNetworkPolicy"
	KindCIDRGroup   = "CiliumCIDRGroup"
)

// CiliumNetworkPolicy governs pods of its namespace.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:shortName=cnp;ciliumnp,categories=cilium;ciliumpolicy
// +kubebuilder:validation:XValidation:rule="has(self.spec) || has(self.specs)",message="has neither spec nor specs; give one of them"
type CiliumNetworkPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec  *Rule  `json:"spec,omitempty"`
	Specs []Rule `json:"specs,omitzero"` // more rules, each with its own subjects
}

// CiliumClusterwideNetworkPolicy governs pods of every namespace, or nodes.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster,shortName=ccnp,categories=cilium;ciliumpolicy
// +kubebuilder:validation:XValidation:rule="has(self.spec) || has(self.specs)",message="has neither spec nor specs; give one of them"
type CiliumClusterwideNetworkPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec  *Rule  `json:"spec,omitempty"`
	Specs []Rule `json:"specs,omitzero"`
}

// Rule lists the connections that are allowed or denied for the pods that its selector
// matches. It has no effect on a direction whose lists are missing or empty.
//
// +kubebuilder:validation:XValidation:rule="has(self.endpointSelector) || has(self.nodeSelector)",message="endpointSelector is missing; give {} to select every pod in scope"
// +kubebuilder:validation:XValidation:rule="!has(self.endpointSelector) || !has(self.nodeSelector)",message="nodeSelector cannot be combined with endpointSelector; write two members of specs"
// +kubebuilder:validation:XValidation:rule="has(self.ingress) || has(self.ingressDeny) || has(self.egress) || has(self.egressDeny)",message="has no rule, so it would do nothing; add a rule to ingress, ingressDeny, egress or egressDeny"
type Rule struct {
	// EndpointSelector selects the subjects; an empty one selects every pod in scope.
	EndpointSelector *metav1.LabelSelector `json:"endpointSelector,omitempty"`
	// NodeSelector selects nodes instead of pods. Only the clusterwide kind may have it.
	NodeSelector *metav1.LabelSelector `json:"nodeSelector,omitempty"`

	Ingress     []IngressRule     `json:"ingress,omitzero"`
	IngressDeny []IngressDenyRule `json:"ingressDeny,omitzero"`
	Egress      []EgressRule      `json:"egress,omitzero"`
	EgressDeny  []EgressDenyRule  `json:"egressDeny,omitzero"`

	EnableDefaultDeny DefaultDeny `json:"enableDefaultDeny,omitzero"`

	Log Log `json:"log,omitzero"`

	// Labels and Description are for people; they change nothing.
	Labels      []RuleLabel `json:"labels,omitzero"`
	Description string      `json:"description,omitempty"`
}

// DefaultDeny says for each direction whether everything is denied that no rule allows.
// nil means yes if the rule has an allow or deny element for that direction.
type DefaultDeny struct {
	Ingress *bool `json:"ingress,omitempty"`
	Egress  *bool `json:"egress,omitempty"`
}

// Log sets a text that the events of the rule show.
type Log struct {
	// Value is up to MaxLogValue printable characters.
	Value string `json:"value,omitempty"`
}

// MaxLogValue is the most characters of a Log's value.
const MaxLogValue = 32

// RuleLabel is a label on a rule, for tools outside of Weir.
type RuleLabel struct {
	Key    string `json:"key"`
	Value  string `json:"value,omitempty"`
	Source string `json:"source,omitempty"`
}

// IngressPeers selects sources. At most one list may have members. If all lists are nil,
// everybody is selected; an empty list selects nobody.
type IngressPeers struct {
	FromEndpoints []metav1.LabelSelector `json:"fromEndpoints,omitzero"`
	FromCIDR      []string               `json:"fromCIDR,omitzero"`
	FromCIDRSet   []CIDRRule             `json:"fromCIDRSet,omitzero"`
	FromEntities  []string               `json:"fromEntities,omitzero"`
	FromNodes     []metav1.LabelSelector `json:"fromNodes,omitzero"` // by labels of Node objects
}

// EgressPeers selects destinations, in the same way as IngressPeers selects sources.
type EgressPeers struct {
	ToEndpoints []metav1.LabelSelector `json:"toEndpoints,omitzero"`
	ToCIDR      []string               `json:"toCIDR,omitzero"`
	ToCIDRSet   []CIDRRule             `json:"toCIDRSet,omitzero"`
	ToEntities  []string               `json:"toEntities,omitzero"`
	ToNodes     []metav1.LabelSelector `json:"toNodes,omitzero"`
	ToServices  []Service              `json:"toServices,omitzero"`
	ToFQDNs     []FQDNSelector         `json:"toFQDNs,omitzero"` // only in allow rules
}

// IngressRule allows sources to reach ports of the subject. Only one of ToPorts and ICMPs
// may have members; if both are nil or empty, every port is allowed. An element without
// peers, ports and ICMPs allows nothing.
type IngressRule struct {
	IngressPeers `json:",inline"`
	ToPorts      []PortRule `json:"toPorts,omitzero"`
	ICMPs        []ICMPRule `json:"icmps,omitzero"`
}

// IngressDenyRule denies what an IngressRule would allow.
type IngressDenyRule struct {
	IngressPeers `json:",inline"`
	ToPorts      []PortRule `json:"toPorts,omitzero"`
	ICMPs        []ICMPRule `json:"icmps,omitzero"`
}

// EgressRule allows the subject to reach ports of destinations.
type EgressRule struct {
	EgressPeers `json:",inline"`
	ToPorts     []PortRule `json:"toPorts,omitzero"`
	ICMPs       []ICMPRule `json:"icmps,omitzero"`
}

// EgressDenyRule denies what an EgressRule would allow.
type EgressDenyRule struct {
	EgressPeers `json:",inline"`
	ToPorts     []PortRule `json:"toPorts,omitzero"`
	ICMPs       []ICMPRule `json:"icmps,omitzero"`
}

// CIDRRule selects the addresses outside the cluster that are in CIDR, or in a block of
// the groups, and in no Except. Exactly one of the first three fields must be set.
type CIDRRule struct {
	CIDR              string                `json:"cidr,omitempty"`
	CIDRGroupRef      string                `json:"cidrGroupRef,omitempty"`      // name of a CiliumCIDRGroup
	CIDRGroupSelector *metav1.LabelSelector `json:"cidrGroupSelector,omitempty"` // by labels of CiliumCIDRGroups
	Except            []string              `json:"except,omitzero"`
}

// Service selects the backends of services: the pods of a service with a selector, or the
// addresses in the endpoint slices of a service without one. If both fields are set, only
// the selector counts.
type Service struct {
	K8sService         *ServiceName     `json:"k8sService,omitempty"`
	K8sServiceSelector *ServiceSelector `json:"k8sServiceSelector,omitempty"`
}

// ServiceName names a service; without a namespace, the services with this name in all
// namespaces.
type ServiceName struct {
	ServiceName string `json:"serviceName,omitempty"`
	Namespace   string `json:"namespace,omitempty"`
}

// ServiceSelector selects services by their labels, in one namespace or in all.
type ServiceSelector struct {
	Selector  *metav1.LabelSelector `json:"selector,omitempty"`
	Namespace string                `json:"namespace,omitempty"`
}

// ICMPRule is a list of up to MaxICMPFields types of ICMP messages.
type ICMPRule struct {
	Fields []ICMPField `json:"fields,omitzero"`
}

// MaxICMPFields is the most fields that one ICMPRule may list.
const MaxICMPFields = 40

// ICMPField is one type of message of one family.
type ICMPField struct {
	// Family is FamilyIPv4 or FamilyIPv6; empty means IPv4.
	Family string `json:"family,omitempty"`
	// Type is a number from 0 to 255 or the name of a type. ICMP errors pass with the
	// flow that they quote, whatever rules say about their type.
	Type *intstr.IntOrString `json:"type,omitempty"`
}

// Families of an ICMPField.
const (
	FamilyIPv4 = "IPv4"
	FamilyIPv6 = "IPv6"
)

// PortRule is a list of up to MaxPorts ports.
type PortRule struct {
	Ports []PortProtocol `json:"ports,omitzero"`
	// Rules limits an allow rule to some requests on these ports.
	Rules *L7Rules `json:"rules,omitempty"`
	// ServerNames limits an allow rule to TLS connections that ask for one of these names or patterns.
	ServerNames []string `json:"serverNames,omitzero"`
}

// MaxPorts is the most ports that one PortRule may list.
const MaxPorts = 40

// PortProtocol is a port, a range of ports or a named port of one protocol.
type PortProtocol struct {
	// Port is a number from 0 to 65535 or a port's name; "0" is every port.
	Port string `json:"port,omitempty"`
	// EndPort is the last port of a range that starts at Port; 0: Port alone.
	EndPort int32 `json:"endPort,omitempty"`
	// Protocol is TCP, UDP, SCTP or ANY; empty means ANY, which is all three.
	Protocol string `json:"protocol,omitempty"`
}

// CiliumCIDRGroup is a list of blocks outside the cluster to which policies can refer.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster,shortName=ccg,categories=cilium
type CiliumCIDRGroup struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec CIDRGroupSpec `json:"spec"`
}

// CIDRGroupSpec holds the blocks of a group.
type CIDRGroupSpec struct {
	ExternalCIDRs []string `json:"externalCIDRs,omitzero"`
}
