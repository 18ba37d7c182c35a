package calico

import (
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Calico serves each object in both API groups. It stores them in the second.
const (
	Group            = "projectcalico.org"
	StoredGroup      = "crd.projectcalico.org"
	APIVersion       = Group + "/v3"
	StoredAPIVersion = StoredGroup + "/v1"
)

// The kinds, as they are written.
const (
	KindPolicy       = "NetworkPolicy"
	KindGlobalPolicy = "GlobalNetworkPolicy"
	KindSet          = "NetworkSet"
	KindGlobalSet    = "GlobalNetworkSet"
	KindTier         = "Tier"
	KindHostEndpoint = "HostEndpoint"

	// ShownKindPolicy tells a NetworkPolicy of Calico from one of Kubernetes, which may have the same name.
	ShownKindPolicy = "CalicoNetworkPolicy"
)

// Kinds returns those that are judged.
func Kinds() []string {
	return []string{KindPolicy, KindGlobalPolicy, KindSet, KindGlobalSet, KindTier}
}

// NotSupported begins the problem of a form that is valid in Calico, and that Weir cannot judge.
const NotSupported = "is not supported"

// The actions of rules.
const (
	Allow = "Allow"
	Deny  = "Deny"
	Pass  = "Pass"
	Log   = "Log"
)

// Policy is a NetworkPolicy or a GlobalNetworkPolicy.
type Policy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              PolicySpec `json:"spec"`
}

// PolicySpec says which endpoints a policy governs, and by which rules.
type PolicySpec struct {
	Tier                   string   `json:"tier"`
	Order                  *float64 `json:"order"`
	Selector               string   `json:"selector"`
	NamespaceSelector      string   `json:"namespaceSelector"`
	ServiceAccountSelector string   `json:"serviceAccountSelector"`
	Types                  []string `json:"types"`
	Ingress                []Rule   `json:"ingress"`
	Egress                 []Rule   `json:"egress"`
	PerformanceHints       []string `json:"performanceHints"`

	// These concern only host endpoints.
	PreDNAT        bool `json:"preDNAT"`
	DoNotTrack     bool `json:"doNotTrack"`
	ApplyOnForward bool `json:"applyOnForward"`
}

// Rules returns those of a direction.
func (s *PolicySpec) Rules(dir types.Direction) []Rule {
	if dir == types.Ingress {
		return s.Ingress
	}
	return s.Egress
}

// Rule is an action for the packets that meet all its conditions.
type Rule struct {
	Action      string              `json:"action"`
	IPVersion   int                 `json:"ipVersion"`
	Protocol    *intstr.IntOrString `json:"protocol"`
	ICMP        *ICMP               `json:"icmp"`
	Source      Entity              `json:"source"`
	Destination Entity              `json:"destination"`
	Metadata    *RuleMetadata       `json:"metadata"`

	// These are read only to be refused as not supported.
	NotProtocol any `json:"notProtocol"`
	NotICMP     any `json:"notICMP"`
	HTTP        any `json:"http"`
}

// RuleMetadata decides nothing.
type RuleMetadata struct {
	Annotations map[string]string `json:"annotations"`
}

// ICMP selects messages.
type ICMP struct {
	Type *uint8 `json:"type"`
	Code *uint8 `json:"code"`
}

// Entity holds the conditions on one end of a connection.
type Entity struct {
	Selector          string               `json:"selector"`
	NotSelector       string               `json:"notSelector"`
	NamespaceSelector string               `json:"namespaceSelector"`
	ServiceAccounts   *ServiceAccounts     `json:"serviceAccounts"`
	Services          *Service             `json:"services"`
	Nets              []string             `json:"nets"`
	NotNets           []string             `json:"notNets"`
	Ports             []intstr.IntOrString `json:"ports"`
	NotPorts          []intstr.IntOrString `json:"notPorts"`
	Domains           []string             `json:"domains"` // of the paid editions
}

// HasSelector reports whether the end is chosen by labels.
func (e *Entity) HasSelector() bool {
	accounts := e.ServiceAccounts != nil && (e.ServiceAccounts.Selector != "" || len(e.ServiceAccounts.Names) > 0)
	return accounts || e.Selector != "" || e.NotSelector != "" || e.NamespaceSelector != ""
}

// HasNets reports whether the end is chosen by addresses.
func (e *Entity) HasNets() bool { return len(e.Nets)+len(e.NotNets) > 0 }

// ServiceAccounts selects the pods that run under one of them.
type ServiceAccounts struct {
	Names    []string `json:"names"`
	Selector string   `json:"selector"`
}

// Service selects its backends.
type Service struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
}

// Set is a NetworkSet or a GlobalNetworkSet.
type Set struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Nets    []string `json:"nets"`
		Domains []string `json:"allowedEgressDomains"` // of the paid editions
	} `json:"spec"`

	Blocks []netip.Prefix `json:"-"` // the parsed Nets
}

// Tier is a group of policies.
type Tier struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Order         *float64 `json:"order"`
		DefaultAction string   `json:"defaultAction"`
	} `json:"spec"`
}
